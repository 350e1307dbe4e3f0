//! Checks the error codes that a companion receives. A replica that cannot serve the request must return a code that means "try
//! another replica". A final refusal must have the same code as for a directly connected node.

use anyhow::Result;

use super::probe::{ASKED, Probe};
use crate::drop_in::wire::Connection;
use crate::drop_in::{Client, Duty, Kind, token};

pub(super) async fn play(probe: &mut Probe<'_>) -> Result<()> {
    let mut companion = probe.companion()?;
    let keyless = probe.duty(3, Kind::Attestation);
    probe.node.insist(&keyless, &token()).await?;
    probe.refused("a key that this replica lacks", &probe.node.signature(&keyless).await, &["-32000"]);
    probe.refused("the same for a companion", &companion.signature(&keyless).await, &["-32002"]);

    let unclaimed = probe.duty(0, Kind::Block(0)).rival();
    probe.refused("a companion's call without a claim", &companion.signature(&unclaimed).await, &["-32000"]);
    let unbound = probe.duty(9, Kind::Attestation);
    probe.refused("a companion's call for a stranger", &companion.signature(&unbound).await, &["-32000"]);
    let early = Duty { slot: unclaimed.slot + 50, ..unclaimed };
    probe.refused("a companion's insert beyond the horizon", &companion.insert(&early, &token()).await, &["55000"]);
    Ok(())
}

/// Drains the `ASKED` replica, and checks that it rejects inserts on open connections and accepts no new connection.
pub(super) async fn draining(probe: &mut Probe<'_>) -> Result<()> {
    let mut companion: Client = probe.companion()?;
    tokio::try_join!(probe.node.start(), companion.start())?;
    probe.cluster.ollin(ASKED, &["cluster", "drain"]).await?.done()?;
    probe.cluster.shows(ASKED, "closed ports", |status| status["official_nodes"]["ports_open"] == false).await?;
    let duty = probe.duty(0, Kind::Attestation);
    let answers = [probe.node.insert(&duty, &token()).await, companion.insert(&duty, &token()).await];
    probe.refused("an insert at a drained replica", &answers[0], &["55000", "draining"]);
    probe.refused("the same for a companion", &answers[1], &["57P03", "draining"]);
    probe.refused("a new connection to it", &Connection::open(&probe.access).await, &["Connection refused"]);
    Ok(())
}
