//! Passes membership changes from the admin port to the signing log. If a change removes the leader's vote, the leader hands over
//! first.

use std::time::{Duration, Instant};

use ollin_consensus::{MemberChanged, MemberError, MemberKind, MemberRefusal, MemberRequest, SigningLog};
use ollin_leader_policy::{LeaderChangeRequest, LeaderChangeResponse, LeaderPolicyHandle};
use ollin_protocol::units::ReplicaId;
use ollin_schema::{CommandRefused, MemberChange, MembersChanged, RefusalCode, RetryRule};

use crate::refusal::{code, from_log_error, refused};

/// The maximum number of hand-overs for one membership change that removes the leader's vote. More than one is needed only if the
/// successor fails at once and the old leader is elected again.
const MAX_HAND_OVERS: u32 = 3;
/// The time after a hand-over during which the membership change is retried at the new leader.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_secs(30);
/// The delay between two attempts to submit a membership change to the new leader after a hand-over.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// The next step after the signing log has returned an error for a membership change.
#[derive(Debug, PartialEq, Eq)]
enum MemberChangeStep {
    /// The change removes the leader's vote, so the leader hands over and the request goes to its successor.
    HandOver,
    /// The membership change is submitted again. That is safe even if the earlier attempt took effect.
    Retry,
    /// The error is final and is returned to the client.
    Fail,
}

/// Makes a membership change through the signing log, which forwards it to the leader. If the change removes the leader's own
/// vote, the leader first hands over at a safe moment in the slot, and its successor makes the change.
pub(crate) async fn change(
    log: &SigningLog,
    leadership: &LeaderPolicyHandle,
    change: MemberChange,
) -> Result<MembersChanged, CommandRefused> {
    let order = to_request(change)?;
    let mut deadline = Instant::now();
    let mut hand_overs = 0;
    let mut handed_over_to = None;
    loop {
        let error = match log.change_members(order.clone()).await {
            Ok(MemberChanged { replica, raft_id, index, voters, already, warnings }) => {
                // After a hand-over, an earlier attempt of this call may have succeeded and lost its response. Do not report
                // that as "already done".
                let already = already && hand_overs == 0;
                return Ok(MembersChanged { replica, raft_id: raft_id.get(), index, voters, already, handed_over_to, warnings });
            }
            Err(error) => error,
        };
        match next(&order, &error, hand_overs, Instant::now() < deadline) {
            MemberChangeStep::HandOver => {
                handed_over_to = hand_over(leadership, &error).await?.or(handed_over_to);
                hand_overs += 1;
                deadline = Instant::now() + SUCCESSOR_TIMEOUT;
            }
            MemberChangeStep::Retry => tokio::time::sleep(RETRY_INTERVAL).await,
            MemberChangeStep::Fail => return Err(to_refusal(log, &error, handed_over_to)),
        }
    }
}

fn next(order: &MemberRequest, error: &MemberError, hand_overs: u32, in_time: bool) -> MemberChangeStep {
    let is_leader_leaving =
        matches!(error, MemberError::Refused(MemberRefusal::Leads { replica }) if order.leaving() == Some(*replica));
    if is_leader_leaving && hand_overs < MAX_HAND_OVERS {
        return MemberChangeStep::HandOver;
    }
    let code = from_member_error(error).code;
    // A new leader has not yet had contact with every member, so it may wrongly find that no majority runs.
    let is_temporary = code.retry() != RetryRule::Never || code == RefusalCode::QuorumLost;
    if is_temporary && hand_overs > 0 && in_time { MemberChangeStep::Retry } else { MemberChangeStep::Fail }
}

fn from_member_error(error: &MemberError) -> CommandRefused {
    from_log_error(error, code::of_member_change, "the change may have been made, look at the members")
}

/// Hands leadership over, and returns the new leader if it is known. An election that interrupts the hand-over is not an error:
/// either another replica now leads, or the same leader hands over on the next attempt.
async fn hand_over(leadership: &LeaderPolicyHandle, error: &MemberError) -> Result<Option<ReplicaId>, CommandRefused> {
    match leadership.request(None, LeaderChangeRequest::Transfer { to: None }).await {
        LeaderChangeResponse::Done { leader, .. } => Ok(leader),
        LeaderChangeResponse::Refused(refusal) if refusal.code.retry() != RetryRule::Never => Ok(None),
        LeaderChangeResponse::Refused(CommandRefused { code, message }) => {
            let message = format!("nothing was changed. {error}; handing over was refused ({code}): {message}");
            Err(refused(RefusalCode::Leads, message))
        }
    }
}

/// Converts the error into a refusal for the client. The message also mentions a hand-over that took place before the error.
fn to_refusal(log: &SigningLog, error: &MemberError, handed_over_to: Option<ReplicaId>) -> CommandRefused {
    // A replica that is being removed may halt before the response reaches it. In that case, report the reason for the halt.
    let halted = log.view().halted.filter(|_| matches!(error, MemberError::NotLeader { .. } | MemberError::Unknown { .. }));
    let CommandRefused { code, message } =
        halted.map_or_else(|| from_member_error(error), |halted| refused(RefusalCode::Halted, halted));
    let done = handed_over_to.map_or_else(String::new, |to| format!("leadership was handed over to replica {to}, and then: "));
    refused(code, format!("{done}{message}"))
}

fn to_request(change: MemberChange) -> Result<MemberRequest, CommandRefused> {
    Ok(match change {
        MemberChange::Add { replica, address, fingerprint: text, witness } => {
            let mut fingerprint = [0; 32];
            hex::decode_to_slice(&text, &mut fingerprint).map_err(|_| {
                refused(RefusalCode::Order, format!("the fingerprint is {text:?}, expected 64 hexadecimal digits"))
            })?;
            let kind = if witness { MemberKind::Witness } else { MemberKind::Full };
            MemberRequest::Add { replica, address, fingerprint, kind }
        }
        MemberChange::Renew { replica } => MemberRequest::Renew { replica },
        MemberChange::Promote { replica } => MemberRequest::Promote { replica },
        MemberChange::Demote { replica } => MemberRequest::Demote { replica },
        MemberChange::Move { replica, address } => MemberRequest::Move { replica, address },
        MemberChange::Remove { replica } => MemberRequest::Remove { replica },
        MemberChange::Replace { old, new } => MemberRequest::Replace { old, new },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: ReplicaId = ReplicaId::new(1);
    const FOUR: ReplicaId = ReplicaId::new(4);

    fn leads(replica: ReplicaId) -> MemberError {
        MemberError::Refused(MemberRefusal::Leads { replica })
    }

    #[test]
    fn only_a_departing_leader_transfers_leadership_and_its_attempts_are_bounded() {
        let leaving = [
            MemberRequest::Demote { replica: ONE },
            MemberRequest::Remove { replica: ONE },
            MemberRequest::Replace { old: ONE, new: FOUR },
        ];
        for order in &leaving {
            for done in 0..MAX_HAND_OVERS {
                assert_eq!(next(order, &leads(ONE), done, false), MemberChangeStep::HandOver, "{order:?}");
            }
            assert_eq!(next(order, &leads(ONE), MAX_HAND_OVERS, true), MemberChangeStep::Fail, "{order:?}");
        }
        // A request to heal the leader causes no hand-over, because a leader's store needs no healing.
        assert_eq!(next(&MemberRequest::Renew { replica: ONE }, &leads(ONE), 0, true), MemberChangeStep::Fail);
    }

    #[test]
    fn transient_membership_errors_are_retried_only_after_a_leadership_transfer_until_a_deadline() {
        let order = MemberRequest::Remove { replica: ONE };
        let passing = [
            MemberError::NotLeader { leader: None },
            MemberError::Unknown { waited_ms: 1 },
            MemberError::Refused(MemberRefusal::UnderWay),
            MemberError::Refused(MemberRefusal::Lags { replica: FOUR, behind: None, limit: 64 }),
            MemberError::Refused(MemberRefusal::QuorumLost { voters: vec![], present: vec![], needed: 2 }),
        ];
        for error in &passing {
            assert_eq!(next(&order, error, 1, true), MemberChangeStep::Retry, "{error}");
            assert_eq!(next(&order, error, 1, false), MemberChangeStep::Fail, "{error}");
            assert_eq!(next(&order, error, 0, true), MemberChangeStep::Fail, "{error}");
        }
        let lasting = [
            MemberError::Refused(MemberRefusal::LastVoter { replica: ONE }),
            MemberError::Refused(MemberRefusal::Sealed),
            MemberError::Halted { reason: "disk".to_owned() },
        ];
        for error in &lasting {
            assert_eq!(next(&order, error, 1, true), MemberChangeStep::Fail, "{error}");
        }
    }
}
