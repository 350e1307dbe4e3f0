//! Tests the commands with mistyped addresses, and with pasted lists of addresses.

use axum::Router;
use axum::http::StatusCode;
use axum::routing::post;
use serde_json::json;
use tokio::net::TcpListener;

use super::replica_shell;
use crate::host::OperatorShell;

const ONE: &str = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266";
const TWO: &str = "0x70997970C51812dc3A010C7d01b50e0d17dc79C8";
const MISTYPED: &str = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92626";

/// Starts a server that refuses each request, and repeats the request in its message. Returns the server's URL.
async fn repeating_admin_port() -> String {
    let repeat = async |body: String| (StatusCode::CONFLICT, json!({ "code": "repeated", "message": body }).to_string());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let routes = Router::new().route("/cluster/create", post(repeat)).route("/duties", post(repeat));
    tokio::spawn(axum::serve(listener, routes).into_future());
    url
}

#[tokio::test]
async fn a_mistyped_address_is_refused_and_named() {
    let (host, url) = (replica_shell(), repeating_admin_port().await);
    for line in [
        format!("attester add {ONE},{MISTYPED} --url {url}"),
        format!("cluster create --drop-in {ONE} {MISTYPED} --url {url}"),
        format!("rollup add {MISTYPED} --url {url}"),
        format!("sequencer exit {ONE} --recipient {MISTYPED}"),
    ] {
        host.run(&line).await.assert_exit(2).assert_contains(&format!("checksum (EIP-55) of {MISTYPED}"));
    }
    let flag = format!("--registry-address {MISTYPED}");
    host.refused(&format!("sequencer status {ONE} {flag}"), "setting").await.assert_contains("checksum");
    host.run(&format!("start {flag} --print-config")).await.assert_exit(1).assert_contains("checksum");
    let key = "1f".repeat(32);
    host.run(&format!("attester add {ONE},0x{key} --url {url}"))
        .await
        .assert_exit(2)
        .assert_contains("entry 2")
        .assert_omits(&key);
}

#[tokio::test]
async fn every_address_of_a_pasted_list_is_sent_and_an_empty_list_is_refused() {
    let (host, url) = (OperatorShell::new(), repeating_admin_port().await);
    let export = format!("duties export --rollup 0x{:040} --attester", 1);
    for command in ["attester add", "attester release", "cluster create --drop-in", &export] {
        for list in [format!("{ONE}, {TWO}"), format!("{ONE}\r\n{TWO}\r\n"), format!("[ \"{ONE}\", \"{TWO}\" ]")] {
            let sent = host.refused(&format!("{command} {list} --url {url}"), "repeated").await;
            sent.assert_contains(&ONE.to_lowercase()).assert_contains(&TWO.to_lowercase());
        }
        host.run(&format!("{command} [] --admin-url {url}")).await.assert_exit(2).assert_contains("no address");
        host.refused(&format!("{command} [ ] --admin-url {url}"), "address").await;
    }
}

#[tokio::test]
async fn a_port_without_the_admin_routes_is_named_as_the_likely_mistake() {
    let line = format!("attester release {ONE} --url {}/public", repeating_admin_port().await);
    OperatorShell::new().run(&line).await.assert_exit(1).assert_contains("check that this is the admin port");
}
