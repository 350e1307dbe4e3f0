//! The warnings about the rollup for which a replica signs. They need calls to L1, so a task of their own computes them.

use std::time::Duration;

use ollin_consensus::{SigningLog, Usage};
use ollin_doppelganger::check::DEVELOPMENT_CHAIN;
use ollin_l1::{L1, L1Error};
use ollin_leader_policy::ChainHandles;
use ollin_schema::view::{StatusWarning, WarningCode};
use tokio::sync::watch;

/// Checks the rollup once per slot, forever, and logs each new warning. Does nothing on a replica without L1.
pub(crate) async fn watch(
    chain: Option<ChainHandles>,
    log: SigningLog,
    has_p2p: bool,
    warnings: watch::Sender<Vec<StatusWarning>>,
) {
    let Some(chain) = &chain else { return std::future::pending().await };
    // Tests and demonstrations on the development chain run without p2p on purpose, and no stake is at risk there.
    let lacks_p2p =
        chain.archiver.is_some() && !has_p2p && !chain.is_witness && chain.rollup.rollup().chain_id != DEVELOPMENT_CHAIN;
    loop {
        let committee = async {
            let Some(l1) = chain.l1.get().filter(|_| lacks_p2p) else { return Ok(None) };
            committee_warning(l1, &log).await
        };
        // While L1 fails, the earlier warnings stay. The warning `l1_endpoint` reports that failure.
        if let Ok((canonical, committee)) = tokio::try_join!(canonical_warning(chain), committee) {
            let found: Vec<StatusWarning> = canonical.into_iter().chain(committee).collect();
            let earlier = warnings.send_replace(found.clone());
            for warning in found.iter().filter(|warning| earlier.iter().all(|known| known.code != warning.code)) {
                tracing::warn!(code = warning.code.as_str(), "{}", warning.message);
            }
        }
        tokio::time::sleep(Duration::from_secs(chain.rollup.schedule().slot_duration)).await;
    }
}

async fn canonical_warning(chain: &ChainHandles) -> Result<Option<StatusWarning>, L1Error> {
    let (ours, canonical) = (chain.rollup.rollup().address, chain.rollup.canonical_rollup().await?);
    Ok((ours != canonical).then(|| StatusWarning {
        code: WarningCode::NotCanonical,
        message: format!(
            "this cluster works on the rollup {ours}, but the network has moved to {canonical}. Stake that has moved with it \
             has duties there, and can be slashed for missing them: check with `ollin sequencer status`, and serve that rollup \
             with another cluster"
        ),
    }))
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
