//! The requests that a replica relays to the leader on behalf of an official node. An official node may connect to any replica.

use ollin_guard::Duty;
use ollin_protocol::signature::{Signature, recover};
use ollin_protocol::units::SigningRoot;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};

use crate::primitives::chain::Position;
use crate::primitives::rules::RulesVersion;
use crate::state::holder::{HoldRefusal, HoldRequest, HolderToken, LoginName};

/// The maximum number of relayed requests that can wait in the leader's queue. The same number can be in progress.
pub(crate) const RELAY_QUEUE_CAPACITY: usize = 1024;

/// A request that a replica relays to the leader for an official node. Every request is safe to repeat, so it can be retried
/// across a change of leader. The position of a variant is part of the wire format.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum RelayedRequest {
    /// The sender only wants the leader's applied log position. Nothing is written.
    Position,
    Hold(HoldRequest),
    GiveBack {
        duty: Duty,
        token: HolderToken,
    },
    /// An official node has reported its signature with an SQL update.
    Update {
        duty: Duty,
        root: SigningRoot,
        signature: Signature,
    },
    /// The operator's remote signer has returned a signature, which must be recorded before it is released (safety rule R18).
    Signature {
        duty: Duty,
        root: SigningRoot,
        signature: Signature,
    },
    /// A `Hold` with the holder's login. It is sent only from rules version 5 on.
    HoldWithLogin(HoldRequest, LoginName),
}

/// The leader's response to a relayed request. It is only a hint. The relaying replica waits until it has applied the same entry,
/// and then relies on its own state (safety rule R3).
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RelayReceipt {
    /// The last entry that the leader had applied when it responded.
    pub(crate) applied: Position,
    /// The reason why the leader refused a `Hold` request, if it did.
    pub(crate) refusal: Option<HoldRefusal>,
}

/// A relayed request with the channel for its response. If the channel is dropped, the outcome of the request is unknown.
pub(crate) type PendingRelay = (RelayedRequest, oneshot::Sender<RelayReceipt>);

impl RelayedRequest {
    /// Wraps a claim in the request that every replica can decode under the rules `version`.
    pub(crate) fn hold(mut hold: HoldRequest, version: RulesVersion) -> Self {
        match hold.take_login(version) {
            Some(login) => Self::HoldWithLogin(hold, login),
            None => Self::Hold(hold),
        }
    }

    /// Checks that the request's signature, if it has one, was made by the duty's attester. This matters because a recorded
    /// signature is never replaced.
    pub(crate) fn is_verified(&self) -> bool {
        let (Self::Update { duty, root, signature } | Self::Signature { duty, root, signature }) = self else { return true };
        recover(root, signature).is_ok_and(|signer| signer == duty.attester)
    }

    /// Queues the request on this process, which must be the leader, and waits for the response. Returns `None` if the outcome is
    /// unknown.
    pub(crate) async fn submit_locally(self, relays: &mpsc::Sender<PendingRelay>) -> Option<RelayReceipt> {
        let (answer, answered) = oneshot::channel();
        relays.try_send((self, answer)).ok()?;
        answered.await.ok()
    }
}
