//! Reads the tip of a rollup's pending chain, and the events that change it. These work with a rollup of any release.

use alloy::eips::BlockId;
use alloy::primitives::B256;
use alloy::rpc::types::{Filter, Log};
use alloy::sol_types::SolEvent;
use ollin_protocol::units::{CheckpointNumber, L1BlockNumber};

use crate::client::L1;
use crate::contract::IRollup;
use crate::error::L1Error;
use crate::logs::{FoundEvents, LogCheck};
use crate::reader::to_u64;
use crate::rollup::{CheckpointProposed, decode};

/// The last checkpoint of the pending chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PendingTip {
    pub checkpoint: CheckpointNumber,
    /// The archive root after the checkpoint. It tells two checkpoints with the same number apart.
    pub archive: B256,
}

/// An event that moves the tip of the pending chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TipChange {
    Proposed(CheckpointProposed),
    /// This checkpoint and all later ones were removed.
    Invalidated(CheckpointNumber),
    /// The checkpoints after `proven` were removed, of which `pending` was the last.
    Pruned {
        proven: CheckpointNumber,
        pending: CheckpointNumber,
    },
}

impl TipChange {
    fn read(log: &Log) -> Result<Self, L1Error> {
        const CALL: &str = "eth_getLogs";
        let number = |word| to_u64(CALL, word).map(CheckpointNumber::new);
        match log.topic0() {
            Some(&IRollup::CheckpointInvalidated::SIGNATURE_HASH) => {
                Ok(Self::Invalidated(number(decode::<IRollup::CheckpointInvalidated>(CALL, log)?.checkpointNumber)?))
            }
            Some(&IRollup::PrunedPending::SIGNATURE_HASH) => {
                let event = decode::<IRollup::PrunedPending>(CALL, log)?;
                Ok(Self::Pruned {
                    proven: number(event.provenCheckpointNumber)?,
                    pending: number(event.pendingCheckpointNumber)?,
                })
            }
            Some(_) | None => CheckpointProposed::read(log).map(Self::Proposed),
        }
    }
}

impl L1 {
    /// Returns the tip of the pending chain as of the L1 block with hash `block`.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read. Many endpoints have the state of recent blocks only.
    pub async fn pending_tip(&self, block: B256) -> Result<PendingTip, L1Error> {
        Ok(self.pending_and_proven_tips(block).await?.0)
    }

    /// Returns the result of [`Self::pending_tip`] with the last proven checkpoint, which needs no further request.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn pending_and_proven_tips(&self, block: B256) -> Result<(PendingTip, CheckpointNumber), L1Error> {
        const CALL: &str = "Rollup.getTips";
        let tips =
            self.inner.reader.call_at(CALL, self.contracts().rollup, IRollup::getTipsCall {}, BlockId::hash(block)).await?;
        let checkpoint = CheckpointNumber::new(to_u64(CALL, tips.pending)?);
        let proven = CheckpointNumber::new(to_u64(CALL, tips.proven)?);
        Ok((PendingTip { checkpoint, archive: self.archive_at(block, checkpoint).await? }, proven))
    }

    /// Checks whether any log of the rollup in the L1 blocks `from..=to` names the archive root of `tip`. This also finds the
    /// proposal of a release whose event has another signature.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn has_log_with_archive_root(
        &self,
        tip: PendingTip,
        (from, to): (L1BlockNumber, L1BlockNumber),
    ) -> Result<bool, L1Error> {
        let found = self.logs(Filter::new().address(self.contracts().rollup), from, to, LogCheck::Trust).await?;
        let names_tip = |log: &Log| {
            log.topics().contains(&tip.archive) || log.data().data.chunks(32).any(|word| word == tip.archive.as_slice())
        };
        Ok(found.events.iter().any(names_tip))
    }

    /// Returns the changes of the tip in the L1 blocks `from..=to`, in log order. If `is_complete` rejects an endpoint's list, the
    /// next endpoint is asked. The result is partial if no list was accepted.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn tip_changes(
        &self,
        (from, to): (L1BlockNumber, L1BlockNumber),
        scrutiny: LogCheck,
        is_complete: impl Fn(&[TipChange]) -> bool + Sync,
    ) -> Result<FoundEvents<TipChange>, L1Error> {
        let filter = Filter::new().address(self.contracts().rollup).event_signature(vec![
            IRollup::CheckpointProposed::SIGNATURE_HASH,
            IRollup::CheckpointInvalidated::SIGNATURE_HASH,
            IRollup::PrunedPending::SIGNATURE_HASH,
        ]);
        let accepts =
            |logs: &[Log]| logs.iter().map(TipChange::read).collect::<Result<Vec<_>, _>>().is_ok_and(|all| is_complete(&all));
        self.accepted_logs(filter, (from, to), scrutiny, &accepts).await?.read(TipChange::read)
    }
}
