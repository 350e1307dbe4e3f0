//! The `ollin keys new` command, which derives keys from a mnemonic and writes them as a keystore.

use alloy::primitives::{Address, hex};
use ollin_console::address::AddressArgument;
use ollin_console::path::PathArgument;
use ollin_protocol::field::Fr;
use serde_json::{Value, json};

use crate::account_key::AccountKey;
use crate::bls::BlsKey;
use crate::error::KeysError;
use crate::input;
use crate::key_file::{self, Password};
use crate::mnemonic::{self, Mnemonic};
use crate::new_files::NewFiles;
use crate::registration::Registration;

const KEYSTORE_FILE: &str = "keystore.json";
/// The subdirectory for encrypted key files. They cannot be next to the keystore, because an official node loads every `*.json`
/// file there as a keystore.
const ENCRYPTED_DIRECTORY: &str = "encrypted";

#[derive(Debug, clap::Args)]
pub(crate) struct NewArgs {
    /// Your Aztec account, which receives the fees
    #[arg(long, value_name = "AZTEC_ADDRESS", value_parser = aztec_address)]
    fee_recipient: Fr,
    /// Address that receives the rewards on L1; defaults to each attester's own address
    #[arg(long, value_name = "ADDRESS", value_parser = AddressArgument::non_zero)]
    coinbase: Option<AddressArgument>,
    /// Directory to write keystore.json to
    #[arg(long, value_name = "DIRECTORY", default_value = "keys")]
    out: PathArgument,
    /// Number of attesters to create; each gets its own publisher
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1000))]
    count: u32,
    /// Derive the keys from the mnemonic in this file (- for standard input) instead of generating one. Use the same --count as
    /// before, or some keys switch between the attester and publisher roles
    #[arg(long, value_name = "FILE", requires = "count", value_parser = PathArgument::input())]
    from_mnemonic: Option<PathArgument>,
    /// Store the keys in encrypted files; keystore.json then holds their paths and the password
    #[arg(long)]
    encrypted: bool,
    /// File that holds the password for --encrypted; by default a random password is generated
    #[arg(long, value_name = "FILE", requires = "encrypted", value_parser = PathArgument::input())]
    password_file: Option<PathArgument>,
    /// Path at which the node will see the --out directory, such as /var/lib/keystore in a container
    #[arg(long, value_name = "DIRECTORY", requires = "encrypted")]
    mounted_at: Option<PathArgument>,
    /// Derive BLS keys as well, and write the public keys needed for registration to this file (staker_output.json if no name is
    /// given)
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = Registration::FILE)]
    staker_output: Option<PathArgument>,
}

pub(crate) fn run(arguments: &NewArgs, json: bool) -> Result<(), KeysError> {
    let mnemonic = match &arguments.from_mnemonic {
        Some(file) => Mnemonic::parse(&input::text(mnemonic::FLAG, file)?)?,
        None => Mnemonic::generate(),
    };
    let password = match &arguments.password_file {
        Some(file) => Some(Password::from_operator(&input::text(key_file::FLAG, file)?)?),
        None => arguments.encrypted.then(Password::random),
    };
    // Derive all attesters first and then their publishers, in the same order as the official tool.
    let accounts = mnemonic.accounts(2 * arguments.count)?;
    let (attesters, publishers) = accounts.split_at(accounts.len() / 2);
    let mut writer = KeyEntryWriter { arguments, password, files: NewFiles::default() };
    let (mut validators, mut registrations, mut made) = (Vec::new(), Vec::new(), Vec::new());
    for (index, (attester, publisher)) in (0..).zip(attesters.iter().zip(publishers)) {
        let mut identity = writer.account(attester)?;
        if arguments.staker_output.is_some() {
            let key = mnemonic.bls_key(index)?;
            identity = json!({"eth": identity, "bls": writer.bls(attester.address(), &key, index)?});
            registrations.push(Registration::of(attester.address(), &key));
        }
        validators.push(json!({
            "attester": [identity],
            "publisher": [writer.account(publisher)?],
            "coinbase": arguments.coinbase.map_or(attester.address(), AddressArgument::get).to_string(),
            "feeRecipient": arguments.fee_recipient,
        }));
        made.push((attester.address(), publisher.address()));
    }
    writer.files.write(&arguments.out.join(KEYSTORE_FILE), &json!({"schemaVersion": 1, "validators": validators}))?;
    if let Some(path) = &arguments.staker_output {
        Registration::write_all(&registrations, path, &arguments.out, &mut writer.files)?;
    }
    let fresh = arguments.from_mnemonic.is_none().then(|| mnemonic.phrase());
    let answer = if json { as_json } else { as_text };
    let answer = answer(arguments, &made, fresh.as_deref().map(String::as_str));
    if fresh.is_some() { writer.files.print_mnemonic_and_keep(&answer) } else { writer.files.print_and_keep(&answer) }
}

/// A writer of the keystore's key entries. An entry is the key in hex or, if a password is set, a reference to an encrypted key
/// file that this type writes.
struct KeyEntryWriter<'a> {
    arguments: &'a NewArgs,
    password: Option<Password>,
    files: NewFiles,
}

impl KeyEntryWriter<'_> {
    fn account(&mut self, account: &AccountKey) -> Result<Value, KeysError> {
        self.key(&account.to_bytes(), &format!("{}.json", account.address()), |password| password.account_file(account))
    }

    fn bls(&mut self, attester: Address, key: &BlsKey, index: u32) -> Result<Value, KeysError> {
        self.key(&key.to_bytes(), &format!("{attester}-bls.json"), |password| password.bls_file(key, index))
    }

    fn key(&mut self, key: &[u8; 32], name: &str, file: impl Fn(&Password) -> Value) -> Result<Value, KeysError> {
        let Some(password) = &self.password else { return Ok(hex::encode_prefixed(key).into()) };
        let NewArgs { out, mounted_at, .. } = self.arguments;
        self.files.write(&out.join(ENCRYPTED_DIRECTORY).join(name), &file(password))?;
        // Store an absolute path, because a node resolves a relative path against its working directory and not against the
        // keystore.
        let seen = std::path::absolute(mounted_at.as_ref().unwrap_or(out).join(ENCRYPTED_DIRECTORY).join(name));
        let seen =
            seen.and_then(|path| Ok(serde_json::to_value(path)?)).map_err(|error| KeysError::Write(out.to_path_buf(), error))?;
        Ok(json!({"path": seen, "password": password.text.as_str()}))
    }
}

fn as_json(arguments: &NewArgs, made: &[(Address, Address)], fresh: Option<&str>) -> String {
    let made: Vec<_> = made.iter().map(|(attester, publisher)| json!({"address": attester, "publishers": [publisher]})).collect();
    let staker_output = arguments.staker_output.as_ref().map(|path| path.to_string_lossy());
    let keystore = arguments.out.join(KEYSTORE_FILE);
    json!({"keystore": keystore.to_string_lossy(), "staker_output": staker_output, "attesters": made, "mnemonic": fresh})
        .to_string()
}

fn as_text(arguments: &NewArgs, made: &[(Address, Address)], fresh: Option<&str>) -> String {
    let count = arguments.count;
    let once = format!(
        "Write these words down, with `--count {count}`. You need both to recreate the keys; the words are shown only now:"
    );
    let mut lines = Vec::from_iter(fresh.map(|phrase| format!("{once}\n\n{phrase}\n")));
    lines.extend(made.iter().map(|(attester, publisher)| format!("attester {attester}  publisher {publisher}")));
    lines.push(format!("wrote {}: copy it to every replica", arguments.out.join(KEYSTORE_FILE).display()));
    lines.extend(
        arguments
            .encrypted
            .then(|| format!("wrote {}: copy it together with the keystore", arguments.out.join(ENCRYPTED_DIRECTORY).display())),
    );
    lines.extend(arguments.staker_output.iter().map(|path| format!("wrote {}, for `ollin sequencer register`", path.display())));
    lines.push("send each publisher at least 0.1 ETH".to_owned());
    lines.join("\n")
}

fn aztec_address(text: &str) -> Result<Fr, &'static str> {
    text.parse().map_err(|_| "expected an Aztec address: 0x and 64 hex digits, below the order of BN254")
}
