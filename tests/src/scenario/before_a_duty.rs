//! The scenarios in which the operator learns of a fault while no duty is due.

pub(super) mod alert;
pub(super) mod differing_keys;
pub(super) mod page;
pub(super) mod silent_node;

use std::time::Duration;

use anyhow::Result;

use crate::drop_in::{SignerClient, statement};

/// A period after which the test node soon counts as silent, because it never repeats the statement by itself.
const SHORT_PERIOD: Duration = Duration::from_secs(1);
/// A period that outlasts a scenario.
const LONG_PERIOD: Duration = Duration::from_secs(3_600);

/// Sends the statement that a running official node repeats every `period`.
async fn delete_stuck_duties(node: &mut SignerClient, period: Duration) -> Result<()> {
    node.query(statement::DELETE_STUCK, &[node.node_id.clone(), period.as_millis().to_string()]).await.map(drop)
}
