//! Searches a rollup of any release for recent attestations by given keys. One search serves any number of keys.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use futures::{StreamExt, TryStreamExt, stream};
use ollin_archiver::{ObservedAttestation, find_recent_attestations};
use ollin_consensus::{ForeignSignature, Sighting};
use ollin_l1::{CheckpointProposed, L1, L1Error, LogCheck, RollupBasics};
use ollin_protocol::field::Fr;
use ollin_protocol::units::Slot;

use crate::checkpoint::Checkpoint;

/// The number of slots for which an attestation shows that its key is in use, which is four mainnet epochs.
pub const RECENT_SLOTS: u64 = 128;
/// The maximum number of checkpoints that are fetched concurrently.
const CONCURRENT_FETCHES_MAX: usize = 4;

/// The recent use of some keys on one rollup.
#[derive(Clone, Debug, Default)]
pub struct RecentUse {
    /// The attestations by those keys, newest first.
    pub attestations: Vec<ObservedAttestation>,
    /// The keys that may have further attestations, in logs or checkpoints that could not be read.
    pub uncertain: BTreeSet<Address>,
}

impl RecentUse {
    /// Searches the `slots` slots before the Unix time `until`, and all later ones. Returns `None` if the rollup's release lacks
    /// the functions that the search needs.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read, gives a malformed answer, or reverts a call that an endpoint can answer.
    pub async fn search(
        rollup: &RollupBasics,
        keys: &BTreeSet<Address>,
        until: u64,
        slots: u64,
    ) -> Result<Option<Self>, L1Error> {
        let since = rollup.schedule().slot_at(until).unwrap_or_default().saturating_sub(slots);
        let l1 = L1::from_basics(rollup.clone()).await;
        if rollup.is_readable() {
            let found = find_recent_attestations(&l1?, keys, since).await?;
            let uncertain = if found.is_partial { keys.clone() } else { BTreeSet::new() };
            return Ok(Some(Self { attestations: found.events, uncertain }));
        }
        if let Err(error) = &l1
            && is_caused_by_release(rollup, error).await
        {
            return Ok(None);
        }
        Self::search_later_release(&l1?, keys, since).await.map(Some)
    }

    async fn search_later_release(l1: &L1, keys: &BTreeSet<Address>, since: Slot) -> Result<Self, L1Error> {
        let head = l1.head().await?.number;
        let from = l1.first_block_from(l1.schedule().slot_start(since), head).await?;
        let logs = l1.checkpoints_proposed(from, head, LogCheck::DetectPruning).await?;
        let mut total =
            Self { attestations: Vec::new(), uncertain: if logs.is_partial { keys.clone() } else { BTreeSet::new() } };
        let reads = logs.events.into_iter().rev().map(|event| Self::of_checkpoint(l1, event, keys));
        let mut checkpoints = stream::iter(reads).buffered(CONCURRENT_FETCHES_MAX);
        while let Some(Self { attestations, uncertain }) = checkpoints.try_next().await? {
            total.attestations.extend(attestations);
            total.uncertain.extend(uncertain);
        }
        Ok(total)
    }

    async fn of_checkpoint(l1: &L1, event: CheckpointProposed, keys: &BTreeSet<Address>) -> Result<Self, L1Error> {
        let checkpoint = Checkpoint::read(l1, &event).await?;
        let (slot, CheckpointProposed { l1_block, transaction, .. }) = (checkpoint.slot, event);
        let Some(found) = checkpoint.attestations_by(keys, Sighting::L1 { block: l1_block, transaction }).await else {
            // Any proposer can hide its call in a contract. That must not block the keys that were not on its committee.
            let uncertain = l1.committee(slot).await?.into_iter().filter(|member| keys.contains(member)).collect();
            return Ok(Self { attestations: Vec::new(), uncertain });
        };
        let observed = |ForeignSignature { duty, root, .. }| ObservedAttestation {
            attester: duty.attester,
            slot,
            root,
            l1_block,
            transaction,
        };
        Ok(Self { attestations: found.iter().map(|one| observed(one.evidence)).collect(), uncertain: BTreeSet::new() })
    }
}

/// Checks whether an error from reading the rollup's constants comes from its release, and not from a faulty endpoint.
async fn is_caused_by_release(rollup: &RollupBasics, error: &L1Error) -> bool {
    // A release with another storage layout may hold any words in the place of the circuits.
    if rollup.circuits().iter().any(|word| Fr::from_be_bytes(&word.0).is_err()) {
        return true;
    }
    error.is_revert_or_missing_contract() && endpoints_agree_on_revert(rollup).await
}

/// Checks whether most endpoints revert when asked for the rollup's constants, and none returns them. An endpoint that is down
/// confirms nothing.
async fn endpoints_agree_on_revert(rollup: &RollupBasics) -> bool {
    let reverts = |endpoint: RollupBasics| async move {
        match L1::from_basics(endpoint).await {
            Ok(_) => Ok(false),
            Err(error) if error.is_revert_or_missing_contract() => Ok(true),
            Err(error) => Err(error),
        }
    };
    let responses = rollup.query_each_endpoint(reverts).await;
    let count = |reverted: bool| responses.iter().filter(|response| response.answer == Some(reverted)).count();
    count(false) == 0 && count(true) > responses.len() / 2
}

#[cfg(test)]
mod tests;
