//! Tests that the companion's ports reject wrong credentials and malformed requests.

use anyhow::Result;
use serde_json::{Value, json};

use super::CompanionScenario;
use crate::drop_in::wire::{PgTestClient, frame};
use crate::drop_in::{NodeAccess, SignerClient, statement};

pub(super) async fn run_scenario(setup: &mut CompanionScenario<'_>) -> Result<()> {
    let (companion, mut node) = setup.node_at(1).await?;
    let access = &companion.access;
    // The replicas accept the credentials of `node-2`, but this companion knows only those of `node-1`.
    let other_node = NodeAccess { user: "node-2".into(), secret: setup.cluster.access("node-2", &[1]).secret, ..access.clone() };
    setup.refused("another node's log-in", &PgTestClient::open(&other_node).await, &["28P01"]);
    let stranger = SignerClient::new(other_node, node.family, node.rollup)?;
    setup.refused("another node's secret at the signer", &stranger.call("eth_accounts", json!([])).await, &["404"]);
    setup.refused(
        "another database",
        &PgTestClient::open(&NodeAccess { database: "postgres".into(), ..access.clone() }).await,
        &["3D000"],
    );

    let parse = frame(b'P', b"name\0SELECT 1\0\0\0");
    for (what, bytes, words) in [
        ("a frame over 64 KiB", frame(b'Q', &vec![0; 64 << 10])[..5].to_vec(), "at most 65536"),
        ("a statement without its end", [parse.clone(), frame(b'H', &[])].concat(), "within 5 s"),
        ("a frame that the replicas cannot read", [frame(b'B', b"no end"), frame(b'S', &[])].concat(), "not a valid frame"),
    ] {
        let mut connection = PgTestClient::open(access).await?;
        connection.send(&bytes).await?;
        setup.refused(what, &connection.read_result().await, &["08P01", words]);
    }

    let mut connection = PgTestClient::open(access).await?;
    connection.send(&[parse, frame(b'S', &[]), frame(b'B', b"\0name\0\0\0\0\0\0\0"), frame(b'S', &[])].concat()).await?;
    connection.read_result().await?;
    setup.refused("a named statement of an earlier request", &connection.read_result().await, &["no statement of that name"]);
    setup.refused("an unknown statement", &connection.query("DROP TABLE validator_duties", &[]).await, &["0A000"]);
    setup.outcome.check("the connection goes on", connection.query(statement::VERSION, &[]).await.is_ok());

    for (what, body, code) in [("not JSON", "hello".to_owned(), -32700), ("a body over 64 KiB", " ".repeat(65 << 10), -32600)] {
        let answer: Value = node.post(body).await?.json().await?;
        setup.outcome.check(format!("{what}: {}", answer["error"]), answer["error"]["code"] == code);
    }
    setup.signs(&mut node, "a duty after all this").await;
    Ok(())
}
