//! Decides the recorded claims of one rollup as a cluster would have.

use std::collections::BTreeSet;

use alloy_primitives::{Address, B256};
use ollin_client::CliError;
use ollin_consensus::{BuilderRefusal, ClaimReplay, HoldRequest, Holder, ReplayRefusal};
use ollin_protocol::official::Family;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::Slot;
use ollin_schema::RefusalCode;

use crate::official::{OfficialTableError, field};
use crate::postgres::RecordedClaim;

/// The number of seconds for which the database port lets an early claim wait for its slot.
const EARLY_CLAIM_WAIT_S: u64 = 2;

pub(super) struct RollupReplay {
    claims: ClaimReplay,
    family: Family,
    /// The rollup's schedule. Without it, the times of the claims decide only their order.
    schedule: Option<Schedule>,
    oldest_slot: Option<Slot>,
}

/// The reason why a cluster would have refused a recorded duty.
#[derive(Debug, thiserror::Error)]
pub(super) enum RowRefusal {
    #[error(transparent)]
    Malformed(#[from] OfficialTableError),
    #[error(transparent)]
    Claim(#[from] ReplayRefusal),
    #[error("it was claimed {seconds} s before its slot opens for claims: check the clocks of the node and the database")]
    TooEarly { seconds: u64 },
    #[error("it was claimed in slot {current}, when its own slot was over: check the clocks, and whether the node stalled")]
    TooLate { current: Slot },
    #[error("its signature is not the attester's signature of the message hash, as nodes of {0} make it")]
    Signature(Family),
}

impl RollupReplay {
    pub(super) fn new(
        family: Family,
        rollup: Address,
        attesters: &BTreeSet<Address>,
        schedule: Option<Schedule>,
    ) -> Result<Self, CliError> {
        let claims = ClaimReplay::new(family, rollup, attesters).map_err(|fault| {
            CliError::new(RefusalCode::Import, format!("no cluster can take the attesters of rollup {rollup}: {fault}"))
        })?;
        Ok(Self { claims, family, schedule, oldest_slot: None })
    }

    /// Decides a row's claim, and its update if it has a signature. Rows must come in the order of their slots.
    pub(super) fn decide(&mut self, claim: &RecordedClaim) -> Result<(), RowRefusal> {
        let hold = hold_request(claim)?;
        let (duty, oldest) = (hold.duty, *self.oldest_slot.get_or_insert(hold.duty.slot));
        self.require_timely(duty.slot, claim.started_ms / 1000)?;
        match self.claims.claim(&hold) {
            // Nodes delete rows by their age, and work on two slots at once. The two oldest slots may thus have lost block 0.
            Err(ReplayRefusal::Builder(BuilderRefusal::NoFirstBlock)) if duty.slot <= oldest.saturating_add(1) => {}
            verdict => verdict?,
        }
        let root = self.family.form(duty.kind).root(hold.hash);
        let is_valid = claim.row.signature.is_none() || claim.row.signer(&root) == Some(duty.attester);
        if is_valid { Ok(()) } else { Err(RowRefusal::Signature(self.family)) }
    }

    /// Refuses a slot that was beyond the horizon at the Unix time `now`, or over for more than a slot (safety rule R26).
    fn require_timely(&self, slot: Slot, now: u64) -> Result<(), RowRefusal> {
        let Some(schedule) = self.schedule else { return Ok(()) };
        let seconds = schedule.build_start(slot.saturating_sub(self.family.slots_ahead())).saturating_sub(now);
        match schedule.slot_at(now) {
            _ if seconds > EARLY_CLAIM_WAIT_S => Err(RowRefusal::TooEarly { seconds }),
            Some(current) if slot.saturating_add(1) < current => Err(RowRefusal::TooLate { current }),
            _ => Ok(()),
        }
    }
}

fn hold_request(RecordedClaim { row, node, token, started_ms }: &RecordedClaim) -> Result<HoldRequest, OfficialTableError> {
    let hash: B256 = row.message_hash.parse().map_err(|_| field("message_hash", &row.message_hash, "a hash of 32 bytes"))?;
    let holder = Holder {
        node: node.clone().try_into().map_err(|_| field("node_id", node, "1 to 255 bytes without control characters"))?,
        token: token.clone().try_into().map_err(|_| field("lock_token", token, "1 to 64 bytes without control characters"))?,
        since_ms: *started_ms,
        login: None,
    };
    Ok(HoldRequest { duty: row.duty()?, hash, holder: Some(holder), replaces: None })
}
