//! Defines which requests a member may send (safety rule R24). The certificate identifies the member, and its kind (full or
//! witness) determines its permissions.
//!
//! A leader makes claims for its own components, and for the official nodes connected to any full replica. A witness that leads
//! does neither (R11).

use ollin_planted::{Fault, planted};
use serde::{Deserialize, Serialize};

use super::frame::{FrameRefusal, FrameRequest};
use crate::membership::MemberKind;

/// The class of a request between replicas, which determines whether a witness may send it. A full replica has every permission.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[display(rename_all = "snake_case")]
pub(crate) enum Permission {
    /// The sender may exchange status and report foreign signatures. Even a witness may report them, because the receiver
    /// verifies each signature itself.
    Status,
    /// The sender may vote, and store and replicate the log.
    Consensus,
    /// The sender may have a draft executed before claiming it, or relay an official node's claim.
    #[display("claims")]
    Claim,
    /// The sender may create the cluster, change its members or rules version, or move its leadership.
    #[display("orders")]
    Order,
}

/// Checks that a member of this kind may send `request`.
pub(super) fn require(kind: MemberKind, request: &FrameRequest) -> Result<(), FrameRefusal> {
    let right = needed(request);
    match (kind, right) {
        (MemberKind::Full, _) | (MemberKind::Witness, Permission::Status | Permission::Consensus) => Ok(()),
        (MemberKind::Witness, Permission::Claim | Permission::Order) if planted(Fault::WitnessOrders) => Ok(()),
        (MemberKind::Witness, Permission::Claim | Permission::Order) => Err(FrameRefusal::NotPermitted { kind, right }),
    }
}

const fn needed(request: &FrameRequest) -> Permission {
    match request {
        FrameRequest::Hello
        | FrameRequest::Identify
        | FrameRequest::Program(_)
        | FrameRequest::Report(_)
        | FrameRequest::Evidence(_) => Permission::Status,
        FrameRequest::Append(_)
        | FrameRequest::Vote(_)
        | FrameRequest::PreVote(_)
        | FrameRequest::Snapshot { .. }
        | FrameRequest::TransferLeader { .. }
        | FrameRequest::Enlist { .. }
        | FrameRequest::RollCall
        | FrameRequest::TakePart => Permission::Consensus,
        FrameRequest::Draft(_) | FrameRequest::Relay(_) => Permission::Claim,
        FrameRequest::Found
        | FrameRequest::Yield
        | FrameRequest::Members(_)
        | FrameRequest::Upgrade
        | FrameRequest::VotePolicy(_)
        | FrameRequest::Ask(_) => Permission::Order,
    }
}

#[cfg(test)]
mod tests {
    use super::super::samples::requests;
    use super::*;

    #[test]
    fn a_witness_may_send_every_request_except_admin_commands_and_claims() {
        let all = requests();
        for request in &all {
            assert!(require(MemberKind::Full, request).is_ok(), "{request:?}");
            let gives_order = matches!(
                request,
                FrameRequest::Found
                    | FrameRequest::Yield
                    | FrameRequest::Members(_)
                    | FrameRequest::Upgrade
                    | FrameRequest::VotePolicy(_)
                    | FrameRequest::Ask(_)
            );
            let lacks = if gives_order {
                Some(Permission::Order)
            } else {
                matches!(request, FrameRequest::Draft(_) | FrameRequest::Relay(_)).then_some(Permission::Claim)
            };
            let expected = lacks.map_or(Ok(()), |right| Err(FrameRefusal::NotPermitted { kind: MemberKind::Witness, right }));
            assert_eq!(require(MemberKind::Witness, request), expected, "a witness asks: {request:?}");
        }
        let kinds: std::collections::HashSet<_> = all.iter().map(std::mem::discriminant).collect();
        assert_eq!(kinds.len(), 21, "every kind of request is here");
    }
}
