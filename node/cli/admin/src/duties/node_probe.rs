//! Implements `ollin node probe`, which the folder's commands run in a node's place. It reads the same variables and files as the
//! node. It signs nothing, prints no key, and sends no statement by which a replica would take it for a node.

use std::collections::BTreeSet;
use std::io::{ErrorKind, Read, stdin};
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use alloy_primitives::{Address, B256};
use anyhow::{Context, Result, anyhow, bail};
use futures::future::try_join_all;
use ollin_console::{outln, secret};
use ollin_folder::source::env_file::EnvVariables;
use ollin_folder::source::{AccountList, NodeKeys, NodeVariables};
use ollin_hosts::probe::{OwnKeys, ProbeReply, ProbeRequest, SignerView, TableView};
use ollin_http::Verification;
use ollin_keystore::document::{KeystoreFolder, TableAccount};
use ollin_keystore::{KeystoreError, check_signer_as_node};
use ollin_node_table::{DatabaseSession, is_locked, sees_mark};
use serde::Deserialize;
use serde_json::{Value, json};
use url::Url;

const MAX_REQUEST_BYTES: u64 = 1 << 16;
const TIMEOUT: Duration = Duration::from_secs(40);
/// The time in which the old database must answer. It may be switched off for good, and `ollin cluster apply` waits meanwhile.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// Answers the request on standard input.
pub(crate) async fn run() -> Result<ExitCode> {
    let request =
        serde_json::from_reader(stdin().take(MAX_REQUEST_BYTES)).ok().context("this release does not know the request")?;
    let reply = match tokio::time::timeout(TIMEOUT, answer(request)).await {
        Ok(Ok(seen)) => ProbeReply::Seen(seen),
        Ok(Err(error)) => ProbeReply::Fault(secret::hide_keys(&format!("{error:#}"))),
        Err(_) => ProbeReply::Fault(format!("no answer within {} s", TIMEOUT.as_secs())),
    };
    outln!("{}", json!(reply));
    Ok(ExitCode::SUCCESS)
}

async fn answer(request: ProbeRequest) -> Result<Value> {
    let environment = environment();
    let variables = NodeVariables(&environment);
    let database_url = || variables.database_url().context("VALIDATOR_HA_DATABASE_URL is not set");
    Ok(match request {
        ProbeRequest::Keys { signer_url } => json!(read_keys(signer_url.as_deref(), variables)?),
        ProbeRequest::OwnKeys { signer_url } => json!(read_own_keys(signer_url.as_deref(), variables)?),
        ProbeRequest::RemoteSigners { signer_url } => json!(check_signers(signer_url.as_deref(), variables).await?),
        ProbeRequest::Table(mark) => {
            let url = database_url()?;
            let mut database = DatabaseSession::open(url).await?;
            // Behind a pooler, only a transaction keeps a prepared statement on one connection.
            let transaction = database.client.transaction().await?;
            let role = transaction.query_one("SELECT current_user::text", &[]).await?.try_get(0)?;
            json!(TableView { is_marked: sees_mark(&transaction, mark).await?, role, url: url.to_owned() })
        }
        ProbeRequest::Lock => {
            let read = async {
                let mut database = DatabaseSession::open(database_url()?).await?;
                anyhow::Ok(is_locked(&database.client.transaction().await?).await?)
            };
            json!(tokio::time::timeout(LOCK_TIMEOUT, read).await.ok().context("the database does not answer")??)
        }
        ProbeRequest::Login { signer_url } => {
            DatabaseSession::open(database_url()?).await.context("the database port")?.close().await;
            match signer_url {
                Some(url) => json!(list_accounts(&url).await.context("the signer port")?),
                None => json!([]),
            }
        }
    })
}

fn environment() -> EnvVariables {
    std::env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?))).collect()
}

fn read_keys(signer_url: Option<&str>, variables: NodeVariables<'_>) -> Result<NodeKeys> {
    let mut keys = keys_in_variables(variables)?;
    let Some(directory) = variables.keystore_path() else { return Ok(keys) };
    let keystores = KeystoreFolder::read(Path::new(directory))?;
    if let Some(path) = keystores.missing_files().first() {
        bail!("a keystore refers to {}, which cannot be read", secret::hide(path));
    }
    let table = keystores.table()?;
    let accounts = table.attesters().map(|(key, _)| key).chain(table.publishers()).chain(table.funders());
    keys.at_companion = accounts.filter(|key| is_at_signer(key, signer_url)).map(|key| key.address).collect();
    keys.coinbases.extend(table.attesters().map(|(key, entry)| (key.address, entry.coinbase_of(key))));
    keys.publishers = table.publishers().map(|key| key.address).collect();
    Ok(keys)
}

/// Checks each remote signer of the node's keystore as the node does at its start, except for the companion at `signer_url`.
async fn check_signers(signer_url: Option<&str>, variables: NodeVariables<'_>) -> Result<Vec<SignerView>> {
    let Some(directory) = variables.keystore_path() else { return Ok(Vec::new()) };
    let table = KeystoreFolder::read(Path::new(directory))?.table()?;
    let verification =
        if variables.get("NODE_TLS_REJECT_UNAUTHORIZED") == Some("0") { Verification::None } else { Verification::Full };
    let signers = table.remote_accounts().into_iter().filter(|(url, _)| Some(*url) != signer_url);
    try_join_all(signers.map(|(url, accounts)| async move {
        let url = Url::parse(url).context("a remote signer of the keystore has no valid URL")?;
        let fault = check_signer_as_node(&url, &accounts, verification).await.err().map(|error| error.to_string());
        anyhow::Ok(SignerView { origin: url.origin().ascii_serialization(), fault })
    }))
    .await
}

fn is_at_signer(key: &TableAccount, signer_url: Option<&str>) -> bool {
    let origin = |url: &str| Url::parse(url).ok().map(|url| url.origin());
    let wanted = signer_url.and_then(origin);
    wanted.is_some() && key.account.signer().and_then(|signer| origin(&signer.remote_signer_url)) == wanted
}

fn read_own_keys(signer_url: Option<&str>, variables: NodeVariables<'_>) -> Result<OwnKeys> {
    let mut keys = OwnKeys { has_database: variables.database_in_use().is_some(), ..OwnKeys::default() };
    if keys.has_database && variables.names_a_cluster() {
        return Ok(keys);
    }
    let asks_companion = variables.remote_signer().is_some() && variables.remote_signer() == signer_url;
    for list in variables.all_attesters().filter(|_| !asks_companion) {
        keys.sources.insert(list.variable.to_owned(), addresses_in(&list)?.into_iter().collect());
    }
    let Some(directory) = variables.keystore_path() else { return Ok(keys) };
    let directory = std::path::absolute(directory)?;
    let keystores = match KeystoreFolder::read(&directory) {
        // The operator has moved the keystores offline.
        Err(KeystoreError::Empty { .. }) => return Ok(keys),
        Err(KeystoreError::Unreadable { path, source }) if source.kind() == ErrorKind::NotFound && path == directory => {
            return Ok(keys);
        }
        read => read?,
    };
    for (key, entry) in keystores.table()?.attesters().filter(|(key, _)| !is_at_signer(key, signer_url)) {
        keys.sources.entry(entry.file.display().to_string()).or_default().insert(key.address);
    }
    Ok(keys)
}

/// Reads the attesters in a node's variables. Those that the node does not use now count too, so that the move names them.
fn keys_in_variables(variables: NodeVariables<'_>) -> Result<NodeKeys> {
    let mut attesters = Vec::new();
    // The first attester in use is the default coinbase.
    for list in variables.attesters().into_iter().chain(variables.all_attesters()) {
        attesters.extend(addresses_in(&list)?);
    }
    let named = variables.coinbase().map(|text| text.parse::<Address>().ok().context("COINBASE is no address")).transpose()?;
    let coinbases = attesters.iter().map(|attester| (*attester, named.unwrap_or(attesters[0]))).collect();
    Ok(NodeKeys { coinbases, ..NodeKeys::default() })
}

fn addresses_in(list: &AccountList<'_>) -> Result<Vec<Address>> {
    let address_of = |item: &&str| match item.parse::<B256>() {
        Ok(key) => TableAccount::of_private_key(&key).map(|key| key.address),
        Err(_) => item.parse::<Address>().ok(),
    };
    let addresses: Option<_> = list.items.iter().map(address_of).collect();
    addresses.with_context(|| format!("{} has an item that is neither a key nor an address", list.variable))
}

async fn list_accounts(url: &str) -> Result<BTreeSet<Address>> {
    let call = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_accounts", "params": []});
    let ask = async { ollin_http::direct_client().build()?.post(url).json(&call).send().await?.error_for_status()?.json().await };
    // The URL has the node's token.
    let response: Value = ask.await.map_err(reqwest::Error::without_url)?;
    BTreeSet::deserialize(&response["result"]).map_err(|_| anyhow!("it lists no accounts: {}", response["error"]["message"]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(variables: &[(&str, &str)]) -> Result<NodeKeys> {
        let environment = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        read_keys(None, NodeVariables(&environment))
    }

    #[test]
    fn the_attesters_in_variables_count_with_their_coinbase() {
        let of_key_one: Address = "0x7E5F4552091A69125d5DfCb7b8C2659029395Bdf".parse().unwrap();
        let remote = Address::repeat_byte(2);
        let keys = [("VALIDATOR_PRIVATE_KEYS", &*format!("{:#066x}, ", 1)), ("VALIDATOR_ADDRESSES", &*format!("{remote}"))];
        assert_eq!(read(&keys).unwrap().coinbases, [(of_key_one, of_key_one), (remote, of_key_one)].into());
        assert_eq!(read(&[keys[0], ("COINBASE", keys[1].1)]).unwrap().coinbases, [(of_key_one, remote)].into());
    }

    #[test]
    fn a_nodes_own_keys_are_named_by_file_and_variable_unless_the_cluster_guards_them() {
        let directory = tempfile::tempdir().unwrap();
        let sources = |further: &str| {
            let environment =
                ollin_folder::source::env_file::parse(&format!("KEY_STORE_DIRECTORY={}\n{further}", directory.path().display()));
            let keys = read_own_keys(Some("http://companion:9000/token"), NodeVariables(&environment)).unwrap();
            Vec::from_iter(keys.sources.into_keys().map(|source| source.rsplit('/').next().unwrap().to_owned()))
        };
        assert!(sources("").is_empty(), "an emptied folder");
        assert!(sources("KEY_STORE_DIRECTORY=/no/such/folder").is_empty(), "a removed folder");
        for (name, byte, signer) in
            [("own.json", 1, "http://web3signer:9000"), ("guarded.json", 2, "http://companion:9000/token")]
        {
            let entry = json!({ "attester": Address::repeat_byte(byte), "remoteSigner": signer, "feeRecipient": B256::ZERO });
            std::fs::write(directory.path().join(name), json!({ "schemaVersion": 1, "validators": [entry] }).to_string())
                .unwrap();
        }
        assert_eq!(sources(&format!("VALIDATOR_PRIVATE_KEY={:#066x}", 1)), ["own.json", "VALIDATOR_PRIVATE_KEY"]);
        let on_ollin = "VALIDATOR_HA_DATABASE_URL=postgresql://companion/ollin-0123abcd\nVALIDATOR_HA_SIGNING_ENABLED=";
        assert!(sources(&format!("{on_ollin}true")).is_empty());
        assert_eq!(sources(&format!("{on_ollin}false")), ["own.json"]);
    }

    #[test]
    fn a_damaged_key_is_named_by_its_variable_and_not_shown() {
        let message = read(&[("VALIDATOR_PRIVATE_KEY", "0xsecret")]).unwrap_err().to_string();
        assert!(message.contains("VALIDATOR_PRIVATE_KEY") && !message.contains("secret"), "{message}");
    }
}
