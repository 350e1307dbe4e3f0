//! The steps with which a simulated official node signs one duty.
//!
//! Source: npm @aztec/validator-ha-signer 4.1.2, `src/slashing_protection_service.ts` and `src/db/postgres.ts`.

use std::time::Duration;

use alloy_primitives::{Address, B256};
use ollin_consensus::LoginName;
use ollin_drop_in::{AnswerKind, HeldDuty, InsertOutcome, InsertRequest};
use ollin_guard::Duty;
use ollin_protocol::official::Family;

use super::companion::SimulatedCompanion;
use super::keys;
use crate::simulation::network::world;
use crate::simulation::process::pause;
use crate::simulation::trace::{SimulationEvent, TraceRecorder};

/// The interval at which a node repeats its `INSERT` while another node holds the duty.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The time after which a node stops waiting for a duty's holder.
const SIGNING_TIMEOUT: Duration = Duration::from_secs(3);
/// The number of times that a node sends an `INSERT` that fails with an error.
const MAX_TRIES: usize = 4;
const VALID_NAME: &str = "the names are short and printable";

/// An official node with its companion.
#[derive(Clone)]
pub(super) struct SimulatedNode {
    pub(super) login: &'static str,
    pub(super) companion: SimulatedCompanion,
    pub(super) recorder: TraceRecorder,
}

/// A message that a node wants to sign.
#[derive(Clone, Copy)]
pub(super) struct DutyMessage {
    pub(super) rollup: Address,
    pub(super) duty: Duty,
    pub(super) hash: B256,
}

/// The reason why a node may not sign a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClaimFailure {
    /// The duty is refused for good, or another node has signed it.
    Refused,
    /// Another node has held the duty for as long as this one waits.
    StillHeld,
    /// Every try has ended with an error.
    Failed,
}

impl SimulatedNode {
    /// Claims a duty, and waits for its holder if it has one. Returns this node's lock on the duty.
    pub(super) async fn claim(&self, message: DutyMessage) -> Result<HeldDuty, ClaimFailure> {
        let started = world().elapsed();
        loop {
            let insert = self.new_insert(message);
            match self.insert(message.rollup, &insert).await.ok_or(ClaimFailure::Failed)? {
                InsertOutcome::Granted => {
                    return Ok(HeldDuty { rollup: message.rollup, duty: message.duty, token: insert.token });
                }
                InsertOutcome::Held(_) if world().elapsed() - started < SIGNING_TIMEOUT => pause(POLL_INTERVAL).await,
                InsertOutcome::Held(_) => return Err(ClaimFailure::StillHeld),
                InsertOutcome::Signed(_) | InsertOutcome::OtherRoot(_) | InsertOutcome::Refused(_) => {
                    return Err(ClaimFailure::Refused);
                }
            }
        }
    }

    /// Records that this node has signed a message that it first asked for at `asked_at`.
    pub(super) fn record_signature(&self, DutyMessage { rollup, duty, .. }: DutyMessage, asked_at: Duration) {
        self.recorder.record(world().elapsed(), SimulationEvent::NodeSigned { node: self.login, rollup, duty, asked_at });
    }

    /// Reports the signature of `hash`, and returns true if the node may use it.
    pub(super) async fn update(&self, held: HeldDuty, hash: B256) -> bool {
        let signature = keys::sign(held.duty.attester, Family::V5.form(held.duty.kind).root(hash));
        let login = self.login_name();
        let updated = self.companion.forward(move |replica| async move {
            Ok((replica.claims.update(held, signature, Some(&login), &replica.keys_of(&login)).await?, AnswerKind::Final))
        });
        updated.await == Some(true)
    }

    pub(super) async fn give_back(&self, held: HeldDuty) {
        let login = self.login_name();
        let given_back = self.companion.forward(move |replica| async move {
            Ok((replica.claims.give_back(held, Some(&login), &replica.keys_of(&login)).await?, AnswerKind::Final))
        });
        given_back.await;
    }

    async fn insert(&self, rollup: Address, insert: &InsertRequest) -> Option<InsertOutcome> {
        for _ in 0..MAX_TRIES {
            let insert = insert.clone();
            let login = self.login_name();
            let inserted = self.companion.forward(move |replica| async move { replica.insert(rollup, &insert, &login).await });
            if let Some(outcome) = inserted.await {
                return Some(outcome);
            }
        }
        None
    }

    /// Returns an `INSERT` with a new lock token.
    fn new_insert(&self, DutyMessage { duty, hash, .. }: DutyMessage) -> InsertRequest {
        InsertRequest {
            duty,
            hash,
            node: "the same id".to_owned().try_into().expect(VALID_NAME),
            token: world().random().to_string().try_into().expect(VALID_NAME),
            login: Some(self.login_name()),
        }
    }

    fn login_name(&self) -> LoginName {
        self.login.to_owned().try_into().expect(VALID_NAME)
    }
}
