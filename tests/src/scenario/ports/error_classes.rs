//! Checks the error codes that a companion receives. A replica that cannot serve the request must return a code that means "try
//! another replica". A final refusal must have the same code as for a directly connected node.

use anyhow::Result;

use super::probe::{PROBED_REPLICA, PortProbe};
use crate::drop_in::wire::PgTestClient;
use crate::drop_in::{SignerClient, TestDuty, TestDutyKind, new_lock_token};

pub(super) async fn run_scenario(probe: &mut PortProbe<'_>) -> Result<()> {
    let mut companion = probe.companion()?;
    let keyless = probe.duty(3, TestDutyKind::Attestation);
    probe.node.insert_with_retries(&keyless, &new_lock_token()).await?;
    probe.check_refused("a key that this replica lacks", &probe.node.signature(&keyless).await, &["-32000"]);
    probe.check_refused("the same for a companion", &companion.signature(&keyless).await, &["-32002"]);

    let unclaimed = probe.duty(0, TestDutyKind::Block(0)).conflicting();
    probe.check_refused("a companion's call without a claim", &companion.signature(&unclaimed).await, &["-32000"]);
    let unbound = probe.duty(9, TestDutyKind::Attestation);
    probe.check_refused("a companion's call for a stranger", &companion.signature(&unbound).await, &["-32000"]);
    let early = TestDuty { slot: unclaimed.slot + 50, ..unclaimed };
    probe.check_refused(
        "a companion's insert beyond the horizon",
        &companion.insert(&early, &new_lock_token()).await,
        &["55000"],
    );
    Ok(())
}

/// Drains the `PROBED_REPLICA` replica, and checks that it rejects inserts on open connections and accepts no new connection.
pub(super) async fn draining(probe: &mut PortProbe<'_>) -> Result<()> {
    let mut companion: SignerClient = probe.companion()?;
    tokio::try_join!(probe.node.start(), companion.start())?;
    probe.cluster.ollin(PROBED_REPLICA, &["cluster", "drain"]).await?.ensure_success()?;
    probe
        .cluster
        .wait_for_status(PROBED_REPLICA, "closed ports", |status| status["official_nodes"]["ports_open"] == false)
        .await?;
    let duty = probe.duty(0, TestDutyKind::Attestation);
    let answers = [probe.node.insert(&duty, &new_lock_token()).await, companion.insert(&duty, &new_lock_token()).await];
    probe.check_refused("an insert at a drained replica", &answers[0], &["55000", "draining"]);
    probe.check_refused("the same for a companion", &answers[1], &["57P03", "draining"]);
    probe.check_refused("a new connection to it", &PgTestClient::open(&probe.access).await, &["Connection refused"]);
    Ok(())
}
