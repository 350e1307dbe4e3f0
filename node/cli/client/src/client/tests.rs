//! Tests the client against sequences of answers that a real cluster gives only by chance.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ollin_schema::{AddAttestersRequest, NodeDrainAction, RefusalCode};
use serde_json::json;
use tokio::net::TcpListener;

use super::*;

type Answer = (StatusCode, String);

/// Returns a client whose server gives `answers` in turn.
async fn client_of<const N: usize>(answers: [Answer; N]) -> AdminClient {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = AdminClient::at_address(listener.local_addr().unwrap()).unwrap();
    let count = Arc::new(AtomicUsize::new(0));
    let respond = move |_body: String| std::future::ready(answers[count.fetch_add(1, Ordering::Relaxed)].clone());
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(respond)).into_future());
    client
}

fn refusal(code: &str) -> Answer {
    (StatusCode::CONFLICT, json!({"code": code, "message": "any text"}).to_string())
}

fn drain(drained: bool, busy_for_s: Option<u64>) -> Answer {
    (StatusCode::OK, json!({"node": "a", "drained": drained, "busy_for_s": busy_for_s}).to_string())
}

fn code_of<T: std::fmt::Debug>(outcome: Result<T, AdminError>) -> RefusalCode {
    let Err(AdminError::Refused(refusal)) = outcome else { panic!("{outcome:?} is no refusal") };
    refusal.code
}

#[tokio::test]
async fn a_command_outlasts_an_election() {
    let raised = (StatusCode::OK, json!({"version": 2, "already": false}).to_string());
    assert_eq!(client_of([refusal("not_leader"), raised]).await.raise_rules().await.unwrap().version, 2);
}

#[tokio::test]
async fn only_a_harmless_command_is_repeated_after_an_unknown_outcome() {
    let client = || client_of([refusal("unknown"), drain(true, None)]);
    let add = DutiesRequest::AddAttesters(AddAttestersRequest::default());
    assert_eq!(code_of(client().await.duties(&add).await), RefusalCode::Unknown);
    assert_eq!(code_of(client().await.raise_rules().await), RefusalCode::Unknown);
    assert_eq!(code_of(client().await.create(&CreateRequest::default()).await), RefusalCode::Unknown);
    assert_eq!(code_of(client().await.change_leadership(LeadershipRequest::Transfer { to: None }).await), RefusalCode::Unknown);
    assert_eq!(code_of(client().await.set_drain("a", NodeDrainAction::Undo).await), RefusalCode::Unknown);
    assert!(client().await.set_drain("a", NodeDrainAction::Show).await.unwrap().drained);
}

#[tokio::test]
async fn a_drain_succeeds_only_if_it_still_holds_when_the_slots_have_ended() {
    let busy = || drain(true, Some(0));
    client_of([busy(), busy(), drain(true, None)]).await.wait_until_drained("a").await.unwrap();
    assert_eq!(code_of(client_of([busy(), drain(false, None)]).await.wait_until_drained("a").await), RefusalCode::Undone);
    assert_eq!(code_of(client_of([busy(), busy(), busy()]).await.wait_until_drained("a").await), RefusalCode::TooLong);
}

#[tokio::test]
async fn the_answer_of_another_server_is_a_failure_with_its_cause() {
    for (status, cause) in [
        (StatusCode::OK, "is not that of an admin port (a proxy)"),
        (StatusCode::BAD_GATEWAY, "502 Bad Gateway: a proxy"),
        (StatusCode::NOT_FOUND, "not the public port"),
        (StatusCode::UNAUTHORIZED, "--api-key-file"),
    ] {
        let error = client_of([(status, "a proxy".to_owned())]).await.raise_rules().await.unwrap_err();
        assert_matches!(error, AdminError::Failed(_));
        assert!(error.to_string().contains(cause), "{error}");
    }
}

#[tokio::test]
async fn an_oversized_status_is_not_read_to_its_end() {
    let error = client_of([(StatusCode::OK, " ".repeat(33 << 20))]).await.status().await.unwrap_err();
    assert!(error.to_string().contains("exceeds 32 MiB"), "{error}");
}
