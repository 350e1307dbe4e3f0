//! The warning about a committee that a cluster without p2p cannot serve. It needs calls to L1, so a task of its own computes it.

use std::time::Duration;

use ollin_consensus::{SigningLog, Usage};
use ollin_doppelganger::check::DEVELOPMENT_CHAIN;
use ollin_l1::{L1, L1Error};
use ollin_leader_policy::ChainHandles;
use ollin_schema::view::{StatusWarning, WarningCode};
use tokio::sync::watch;

/// Checks the committee once per slot, forever, and logs a new warning. Does nothing unless the replica builds blocks without p2p.
pub(crate) async fn watch(
    chain: Option<ChainHandles>,
    log: SigningLog,
    has_p2p: bool,
    warning: watch::Sender<Option<StatusWarning>>,
) {
    // Tests and demonstrations on the development chain run without p2p on purpose, and no stake is at risk there.
    let lacks_p2p = |chain: &ChainHandles| {
        chain.archiver.is_some() && !has_p2p && !chain.is_witness && chain.rollup.rollup().chain_id != DEVELOPMENT_CHAIN
    };
    let Some(chain) = chain.filter(lacks_p2p) else { return std::future::pending().await };
    let l1 = chain.l1.wait().await;
    loop {
        // While L1 fails, the earlier warning stays. The warning `l1_endpoint` reports that failure.
        if let Ok(found) = committee_warning(l1, &log).await
            && let (None, Some(new)) = (warning.send_replace(found.clone()), found)
        {
            tracing::warn!(code = new.code.as_str(), "{}", new.message);
        }
        tokio::time::sleep(Duration::from_secs(l1.schedule().slot_duration)).await;
    }
}

async fn committee_warning(l1: &L1, log: &SigningLog) -> Result<Option<StatusWarning>, L1Error> {
    let ours: Vec<_> = log.attesters().into_iter().filter(|(_, state)| state.released.is_none()).collect();
    let slot = l1.schedule().slot_at(ollin_clock::now().as_secs());
    let Some(slot) = slot.filter(|_| ours.iter().any(|(_, state)| state.usage == Usage::Native)) else { return Ok(None) };
    let is_native = |member| ours.iter().any(|(attester, state)| *attester == member && state.usage == Usage::Native);
    let others = l1.committee(slot).await?.into_iter().filter(|member| !is_native(*member)).count();
    Ok((others > 0).then(|| StatusWarning {
        code: WarningCode::P2pOff,
        message: format!(
            "p2p is off, and other nodes sign for {others} of the committee's members. This cluster cannot attest to their \
             checkpoints, and can be slashed for inactivity: set P2P_ENABLED=true"
        ),
    }))
}
