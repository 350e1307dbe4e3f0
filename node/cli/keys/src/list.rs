//! The `ollin keys list` command, which shows the attesters of a keystore and the addresses in a token. It can also write the
//! attesters' staker output.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use alloy::primitives::Address;
use ollin_console::path::{PathArgument, sought_in};
use ollin_console::secret;
use ollin_keystore::{AttesterEntry, BareAddresses, BlsSource, Keystore, KeystorePurpose, UnboundKeystore};
use ollin_text::limit;
use serde_json::{Value, json};

use crate::bls::BlsKey;
use crate::error::KeysError;
use crate::new_files::NewFiles;
use crate::registration::Registration;
use crate::token::{self, TokenArgs};
use crate::{input, key_file};

const DEFAULT_KEYSTORE: &str = "keys";
/// The length up to which a shared list of publishers is repeated under each attester.
const MAX_REPEATED_PUBLISHERS: usize = 8;

#[derive(Debug, clap::Args)]
pub(crate) struct KeysListArgs {
    /// Keystore file, or directory of keystore files
    #[arg(env = "KEY_STORE_DIRECTORY", hide_env_values = true, default_value = DEFAULT_KEYSTORE, value_parser = PathArgument::input())]
    keystore: PathArgument,
    /// Write the public keys needed for registration to this file as well (staker_output.json if no name is given)
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = Registration::FILE)]
    staker_output: Option<PathArgument>,
    #[command(flatten)]
    token: TokenArgs,
}

pub(crate) fn run(arguments: &KeysListArgs, json: bool) -> Result<(), KeysError> {
    let (module, path): (_, &Path) = (arguments.token.settings(), &arguments.keystore);
    // The token's addresses are needed to write the first keystore, so they can be listed without one.
    let is_token_alone =
        module.is_some() && path == Path::new(DEFAULT_KEYSTORE) && !path.exists() && arguments.staker_output.is_none();
    let keystore = match is_token_alone {
        true => Keystore::without_keys(),
        false => Keystore::load_for(path, KeystorePurpose::Listing, BareAddresses::for_module(module.as_ref()))?,
    };
    let (in_token, in_module) = (module.map(token::addresses).transpose()?, keystore.module_accounts());
    let mut files = NewFiles::default();
    if let Some(path) = &arguments.staker_output {
        let all = keystore.attesters().map(|entry| Ok(Registration::of(entry.address, &bls_key(&keystore, entry.address)?)));
        Registration::write_all(&all.collect::<Result<Vec<_>, KeysError>>()?, path, &arguments.keystore, &mut files)?;
    }
    let written = arguments.staker_output.as_ref().map(|path| path.to_string_lossy());
    if json {
        let attesters: Vec<_> = keystore.attesters().map(|entry| as_json(&keystore, entry, &in_module)).collect();
        return files.print_and_keep(&json!({"attesters": attesters, "token": in_token, "staker_output": written}).to_string());
    }
    let mut first_with_list = BTreeMap::new();
    let attesters = keystore.attesters().map(|entry| {
        let first = *first_with_list.entry(entry.publishers.as_ptr()).or_insert(entry.address);
        as_text(&keystore, entry, &in_module, first)
    });
    let parts = attesters
        .chain(in_token.map(|in_token| token_as_text(&in_token, &in_module)))
        .chain(written.map(|path| format!("wrote {path}")));
    files.print_and_keep(&parts.collect::<Vec<_>>().join("\n\n"))
}

fn bls_key(keystore: &UnboundKeystore, attester: Address) -> Result<BlsKey, KeysError> {
    let fault = |found: &str| KeysError::Bls { attester, found: found.to_owned() };
    match keystore.bls(&attester).ok_or_else(|| fault("is not in the keystore"))? {
        BlsSource::Key(bytes) => BlsKey::from_bytes(bytes).ok_or_else(|| fault("is zero, or not below the order of BN254")),
        BlsSource::File { path, password } => {
            let fault = |what: &str| fault(&format!("is in {}, which {what}", secret::hide(&path.to_string_lossy())));
            let password = password.as_ref().ok_or_else(|| fault("has no password in the keystore"))?;
            let text = ollin_text::read_bytes(path, limit::KEYSTORE)
                .and_then(input::secret_text)
                .map_err(|error| fault(&format!("cannot be read ({error}){}", sought_in(path))))?;
            key_file::decrypt_bls(&text, password, key_file::ROUNDS_MAX).map_err(|error| fault(&error.to_string()))
        }
    }
}

fn as_json(keystore: &UnboundKeystore, entry: &AttesterEntry, in_module: &BTreeSet<Address>) -> Value {
    json!({
        "address": entry.address,
        "remote": keystore.is_remote(&entry.address),
        "in_module": in_module.contains(&entry.address),
        "bls": keystore.bls(&entry.address).is_some(),
        "publishers": &entry.publishers[..],
        "coinbase": entry.coinbase,
        "fee_recipient": entry.fee_recipient,
    })
}

/// Describes an attester. `first` is the first attester that shares its list of publishers.
fn as_text(keystore: &UnboundKeystore, entry: &AttesterEntry, in_module: &BTreeSet<Address>, first: Address) -> String {
    let place = match (keystore.is_remote(&entry.address), in_module.contains(&entry.address)) {
        (true, _) => "at a remote signer",
        (false, true) => "in the hardware module",
        (false, false) => "on this host",
    };
    let bls = if keystore.bls(&entry.address).is_some() { "with" } else { "without" };
    let mut lines = vec![format!("attester       {} ({place}, {bls} a BLS key)", entry.address)];
    if first == entry.address || entry.publishers.len() <= MAX_REPEATED_PUBLISHERS {
        lines.extend(entry.publishers.iter().map(|publisher| format!("publisher      {publisher}")));
    } else {
        lines.push(format!("publishers     the {} of attester {first}", entry.publishers.len()));
    }
    lines.extend([format!("coinbase       {}", entry.coinbase), format!("fee recipient  {}", entry.fee_recipient)]);
    lines.join("\n")
}

/// Lists the addresses `in_token`, and those that the keystore `expects` there in vain.
fn token_as_text(in_token: &BTreeSet<Address>, expects: &BTreeSet<Address>) -> String {
    let line = |address| match (in_token.contains(address), expects.contains(address)) {
        (true, true) => format!("in the token   {address}"),
        (true, false) => format!("in the token   {address} (not used by the keystore)"),
        (false, _) => format!("NOT in token   {address} (the keystore expects its key there)"),
    };
    let lines: Vec<_> = in_token.union(expects).map(line).collect();
    if lines.is_empty() { "the token has no pair of secp256k1 keys".to_owned() } else { lines.join("\n") }
}
