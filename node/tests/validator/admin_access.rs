//! Tests which port the operator's commands ask, and which ports get the admin key.

use std::sync::mpsc;

use ollin_schema::view::ClusterStatus;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use crate::host::OperatorShell;

const KEY: &str = "3f1c9a7be2d84056a1b2c3d4e5f60718293a4b5c6d7e8f9012345678abcdef01";

/// Serves an empty status. Returns the URL, and a receiver that learns for each request whether it had the key.
async fn recording_port(demands_key: bool) -> (String, mpsc::Receiver<bool>) {
    let (listener, (sender, receiver)) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), mpsc::channel());
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        loop {
            let (mut stream, mut head) = (BufReader::new(listener.accept().await.unwrap().0), String::new());
            while stream.read_line(&mut head).await.unwrap() > 2 {}
            sender.send(head.contains(KEY)).unwrap();
            let code = if demands_key && !head.contains(KEY) { 401 } else { 200 };
            let body = serde_json::to_string(&ClusterStatus::default()).unwrap();
            let response = format!("HTTP/1.1 {code} -\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len());
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    });
    (url, receiver)
}

#[tokio::test]
async fn the_key_from_the_variable_goes_to_an_admin_port_and_never_to_a_public_port() {
    let shell = OperatorShell::new().with("OLLIN_ADMIN_KEY_FILE", "\"admin.key\"");
    shell.write("admin.key", KEY);
    for is_admin_port in [true, false] {
        let (url, had_key) = recording_port(is_admin_port).await;
        for command in ["status", "duties next", "cluster transfer"] {
            shell.with("OLLIN_ADMIN_URL", &url).run(command).await;
            shell.with("OLLIN_ADMIN_URL", "the flag wins").run(&format!("{command} --url {url}")).await;
            shell.with("OLLIN_ADMIN_URL", &url).run(&format!("{command} --api-key-file admin.key")).await;
            assert_eq!(Vec::from_iter(had_key.try_iter()), [false, is_admin_port].repeat(3), "{command}");
        }
    }
}

#[tokio::test]
async fn a_key_that_was_pasted_into_a_variable_is_refused_without_being_shown() {
    let (url, _requests) = recording_port(true).await;
    let shell = OperatorShell::new().with("OLLIN_ADMIN_KEY_FILE", KEY);
    shell.with("OLLIN_ADMIN_URL", url).run("status").await.assert_exit(1).assert_contains("admin key in").assert_omits(KEY);
    shell.with("OLLIN_ADMIN_URL", KEY).run("status").await.assert_exit(1).assert_contains("OLLIN_ADMIN_URL").assert_omits(KEY);
}

#[tokio::test]
async fn the_wait_for_a_replica_ends_at_its_timeout_with_the_obstacle() {
    let said = OperatorShell::new().run("status --wait --timeout 1 --url http://127.0.0.1:1").await.assert_exit(1);
    said.assert_contains("do not stop another host").assert_contains("no replica answers");
}

#[tokio::test]
async fn a_key_on_standard_input_goes_with_every_request_of_a_command() {
    let (url, had_key) = recording_port(true).await;
    let command = format!("status --wait --timeout 3 --url {url} --api-key-file /dev/stdin");
    OperatorShell::new().run_with_input(&command, KEY).await.assert_exit(1);
    assert_eq!(had_key.try_iter().last(), Some(true));
}
