//! A remote signer that holds the development L1's attester keys, and can be made to refuse some of them.

use std::net::Ipv4Addr;

use alloy::dyn_abi::TypedData;
use alloy::primitives::{Address, Bytes};
use alloy::signers::SignerSync;
use alloy::signers::local::PrivateKeySigner;
use anyhow::Result;
use axum::http::StatusCode;
use axum::routing::post;
use axum::{Json, Router};
use ollin_dev_l1::DevAccount;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// A server with the methods of Web3Signer that list accounts and sign duties. It runs until it is dropped.
pub(crate) struct TestRemoteSigner {
    pub(crate) url: String,
    refused: watch::Sender<Vec<Address>>,
    _task: JoinSet<std::io::Result<()>>,
}

impl TestRemoteSigner {
    pub(crate) async fn start(accounts: &[DevAccount]) -> Result<Self> {
        let keys =
            accounts.iter().map(|account| PrivateKeySigner::from_bytes(&account.private_key)).collect::<Result<Vec<_>, _>>()?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let url = format!("http://{}", listener.local_addr()?);
        let (refused, current) = watch::channel(Vec::new());
        let handle = move |Json(call): Json<Value>| {
            let result = respond(&keys, &current.borrow(), &call).ok_or(StatusCode::FORBIDDEN);
            std::future::ready(result.map(|result| Json(json!({"jsonrpc": "2.0", "id": call["id"], "result": result}))))
        };
        let mut task = JoinSet::new();
        task.spawn(async move { axum::serve(listener, Router::new().route("/", post(handle))).await });
        Ok(Self { url, refused, _task: task })
    }

    /// Makes the signer respond with HTTP 403 to every request to sign for exactly these accounts. It keeps listing them, so that
    /// the replicas' health checks of the signer still pass.
    pub(crate) fn refuse(&self, accounts: &[DevAccount]) {
        self.refused.send_replace(accounts.iter().map(|account| account.address).collect());
    }
}

fn respond(keys: &[PrivateKeySigner], refused: &[Address], call: &Value) -> Option<Value> {
    if call["method"] == "eth_accounts" {
        return Some(json!(keys.iter().map(PrivateKeySigner::address).collect::<Vec<_>>()));
    }
    let (address, message): (Address, String) = serde_json::from_value(call["params"].clone()).ok()?;
    let key = keys.iter().find(|key| key.address() == address && !refused.contains(&address))?;
    let signature = if call["method"] == "eth_signTypedData" {
        key.sign_hash_sync(&serde_json::from_str::<TypedData>(&message).ok()?.eip712_signing_hash().ok()?)
    } else {
        key.sign_message_sync(&message.parse::<Bytes>().ok()?)
    };
    Some(json!(alloy::hex::encode_prefixed(signature.ok()?.as_bytes())))
}
