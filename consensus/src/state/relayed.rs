//! The requests that a replica relays to the leader on behalf of an official node. An official node may connect to any replica.

use alloy_primitives::Address;
use ollin_guard::Duty;
use ollin_protocol::signature::{Signature, recover};
use ollin_protocol::units::SigningRoot;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};

use crate::primitives::chain::Position;
use crate::state::holder::{HoldRefusal, HoldRequest, HolderToken, LoginName};
use crate::state::proposal_stop::{ForeignAttestation, ProvisionalChange};
use crate::state::rollup_state::RollupKey;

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
    /// A request for a later rollup. Such a rollup exists only from rules version 6 on.
    OnRollup {
        rollup: Address,
        request: RollupRequest,
    },
    /// Enough replicas and L1 endpoints have shown another signer of a key. It is sent only from rules version 7 on.
    StopProposals(ForeignAttestation),
    /// A stop that rests on one L1 endpoint begins or is refuted. It is sent only from rules version 9 on.
    ProvisionalStop(ProvisionalChange),
}

/// A write to one rollup, with the meaning of the [`RelayedRequest`] of the same name. The position of a variant is part of the
/// wire format.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum RollupRequest {
    Hold(HoldRequest, Option<LoginName>),
    GiveBack { duty: Duty, token: HolderToken },
    Update { duty: Duty, root: SigningRoot, signature: Signature },
    Signature { duty: Duty, root: SigningRoot, signature: Signature },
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
    /// Returns the write that is requested, with its rollup. Returns `None` if the request concerns no single rollup.
    pub(crate) fn into_write(self) -> Option<(RollupKey, RollupRequest)> {
        let request = match self {
            Self::Position | Self::StopProposals(_) | Self::ProvisionalStop(_) => return None,
            Self::OnRollup { rollup, request } => return Some((RollupKey::Later(rollup), request)),
            Self::Hold(hold) => RollupRequest::Hold(hold, None),
            Self::HoldWithLogin(hold, login) => RollupRequest::Hold(hold, Some(login)),
            Self::GiveBack { duty, token } => RollupRequest::GiveBack { duty, token },
            Self::Update { duty, root, signature } => RollupRequest::Update { duty, root, signature },
            Self::Signature { duty, root, signature } => RollupRequest::Signature { duty, root, signature },
        };
        Some((RollupKey::First, request))
    }

    /// Checks that the request's signature, if it has one, was made by the duty's attester. This matters because a recorded
    /// signature is never replaced.
    pub(crate) fn is_verified(&self) -> bool {
        match self.clone().into_write().map(|(_, request)| request) {
            Some(RollupRequest::Update { duty, root, signature } | RollupRequest::Signature { duty, root, signature }) => {
                recover(&root, &signature).is_ok_and(|signer| signer == duty.attester)
            }
            Some(RollupRequest::Hold(..) | RollupRequest::GiveBack { .. }) | None => true,
        }
    }

    /// Queues the request on this process, which must be the leader, and waits for the response. Returns `None` if the outcome is
    /// unknown.
    pub(crate) async fn submit_locally(self, relays: &mpsc::Sender<PendingRelay>) -> Option<RelayReceipt> {
        let (answer, answered) = oneshot::channel();
        relays.try_send((self, answer)).ok()?;
        answered.await.ok()
    }
}

impl RollupRequest {
    pub(crate) fn hold(mut hold: HoldRequest) -> Self {
        let login = hold.take_login();
        Self::Hold(hold, login)
    }

    /// Returns the request for the leader. Only the requests for a later rollup name their rollup.
    pub(crate) fn on(self, key: RollupKey) -> RelayedRequest {
        if let RollupKey::Later(rollup) = key {
            return RelayedRequest::OnRollup { rollup, request: self };
        }
        match self {
            Self::Hold(hold, None) => RelayedRequest::Hold(hold),
            Self::Hold(hold, Some(login)) => RelayedRequest::HoldWithLogin(hold, login),
            Self::GiveBack { duty, token } => RelayedRequest::GiveBack { duty, token },
            Self::Update { duty, root, signature } => RelayedRequest::Update { duty, root, signature },
            Self::Signature { duty, root, signature } => RelayedRequest::Signature { duty, root, signature },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::signature::tests::signed;
    use crate::state::all_rollups::tests::LATER;
    use crate::state::drop_in::tests::{duty, root};

    #[test]
    fn a_relayed_signature_must_be_over_the_stated_root_on_every_rollup() {
        let (duty, signature) = (duty(9), signed(&root(1), 0));
        for (root, expected) in [(root(1), true), (root(2), false)] {
            for request in [RollupRequest::Update { duty, root, signature }, RollupRequest::Signature { duty, root, signature }] {
                assert_eq!([RollupKey::First, LATER].map(|key| request.clone().on(key).is_verified()), [expected; 2]);
            }
        }
    }
}
