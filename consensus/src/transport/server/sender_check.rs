//! Validates the sender of each request from another replica before the request is served: its cluster id, its certificate, its
//! boot nonce and its log's hash chain.

use std::time::Duration;

use ollin_link::Fingerprint;
use ollin_planted::{Fault, planted};
use ollin_text::comma_separated;

use super::FrameServer;
use crate::primitives::incarnation::RaftId;
use crate::recovery::{RecoveryStatus, SenderReport, roll_call_response};
use crate::runtime;
use crate::transport::frame::{FrameRefusal, FrameRequest, FrameResponse, ReplicaFrame};
use crate::transport::peers::SenderProcess;
use crate::transport::{permission, validation};

/// The timeout for dialling back to a member's address to see which process answers there. It leaves room for a new connection,
/// and grows with the member's distance.
const DIAL_BACK_TIMEOUT: Duration = Duration::from_secs(1);

impl FrameServer {
    pub(super) async fn receive(
        &self,
        sender: Fingerprint,
        frame: ReplicaFrame<FrameRequest>,
    ) -> Result<FrameResponse, FrameRefusal> {
        let shared = &self.inner.shared;
        if frame.cluster != shared.me.cluster && !planted(Fault::OtherClusterServed) {
            let is_retired = self.inner.state.read().lineage().has_retired(&frame.cluster);
            return Err(if is_retired { self.retired_cluster() } else { FrameRefusal::Cluster });
        }
        if frame.to != shared.me.raft_id {
            return Err(FrameRefusal::Recipient { raft_id: shared.me.raft_id });
        }
        let member = shared.member(frame.from).filter(|member| member.fingerprint == sender || planted(Fault::StrangerServed));
        let member = member.ok_or_else(|| {
            shared.note_stranger();
            self.refuse_stranger(frame.from, &sender)
        })?;
        validation::request(&frame).map_err(|nonsense| FrameRefusal::Request { reason: nonsense.to_string() })?;
        permission::require(member.kind, &frame.body)?;
        let is_hello = matches!(frame.body, FrameRequest::Hello);
        if frame.from == shared.me.raft_id {
            // A starting process sends a hello to its own address, to find out whether another process with its Raft id runs
            // there.
            return if is_hello { Ok(FrameResponse::Hello) } else { Err(FrameRefusal::Sender) };
        }
        if matches!(frame.body, FrameRequest::Identify) {
            // A halted replica refuses the identity check, so that it is not mistaken for a working member.
            return shared.halt.reason().map_or(Ok(FrameResponse::Hello), |reason| Err(self.halted(reason)));
        }
        if let SenderProcess::Other { boot } = shared.record_contact(frame.sender()) {
            let arrived = runtime::now();
            let boot_before = shared.recovery.current_boot(frame.from);
            self.refuse_duplicate(frame.from, boot, member.address).await?;
            // This may be a late frame of a process that has ended. It must not replace its successor, which would then halt.
            // The second check covers a successor that has only refused requests, which does not count as being heard. A
            // successor that is silent for the whole dial-back cannot be told from a process that has ended.
            if shared.has_heard_another(frame.sender(), arrived) || shared.is_overtaken(frame.sender(), boot_before) {
                return Err(FrameRefusal::NotServing {
                    reason: "another process of this replica was heard meanwhile".to_owned(),
                });
            }
            shared.replace(frame.sender());
        }
        if let Some(position) = &frame.last {
            shared.compare(frame.sender(), position)?;
        }
        // A halted replica refuses every request, so that it is not mistaken for a working member.
        if let Some(reason) = shared.halt.reason() {
            return Err(self.halted(reason));
        }
        let said = frame.sender_report();
        shared.record_sender(&SenderReport {
            takes_part: said.takes_part || matches!(frame.body, FrameRequest::TakePart),
            ..said
        })?;
        if is_hello {
            return Ok(FrameResponse::Hello);
        }
        if matches!(frame.body, FrameRequest::RollCall | FrameRequest::TakePart) {
            return Ok(FrameResponse::RollCall(roll_call_response(
                &shared.recovery,
                shared.me.boot,
                frame.from,
                self.latest_membership(),
            )));
        }
        if is_raft_request(&frame.body) {
            if !self.inner.enlistment.is_done() {
                return Err(FrameRefusal::NotServing { reason: "its store has no Raft id yet".to_owned() });
            }
            if shared.recovery.status() == RecoveryStatus::Recovering && !planted(Fault::AnswersWhileRecovering) {
                let missing = comma_separated(shared.recovery.missing().into_values());
                let reason = format!("recovering, it waits for the answers of replicas {missing}");
                return Err(FrameRefusal::NotServing { reason });
            }
            self.admit_sender(&frame).await?;
        }
        let starting = || FrameRefusal::NotServing { reason: "starting".to_owned() };
        let raft = self.inner.raft.get().ok_or_else(starting)?;
        if let FrameRequest::Vote(asked) | FrameRequest::PreVote(asked) = &frame.body {
            shared.recovery.on_vote_request(raft, asked.last);
        }
        self.dispatch(raft, frame.sender(), frame.body).await
    }

    /// Returns the refusal for a sender that is not a member. The refusal distinguishes a former member from an unknown sender.
    fn refuse_stranger(&self, from: RaftId, sender: &Fingerprint) -> FrameRefusal {
        let retired = self.inner.state.read().roster().retirement(from).copied();
        let Some(retired) = retired.filter(|retired| retired.fingerprint == *sender) else {
            return FrameRefusal::Sender;
        };
        let members = self.inner.shared.members();
        let later = members.iter().rfind(|(_, member)| member.name == retired.replica).map(|(id, _)| *id);
        FrameRefusal::Retired { id: from, index: retired.index, later }
    }

    /// Decides whether a Raft message from this sender may be passed to Raft.
    ///
    /// The sender must be the process that answers at the member's address (safety rule R8). This applies to appends as well as
    /// votes. Otherwise a paused leader whose address was taken over by a copy could still commit entries.
    ///
    /// After a restart, this replica also votes only for a candidate whose log is at least as recent as the logs that the other
    /// replicas had at that time. This holds until its own log has caught up (safety rule R6).
    async fn admit_sender(&self, frame: &ReplicaFrame<FrameRequest>) -> Result<(), FrameRefusal> {
        let shared = &self.inner.shared;
        if !frame.counts_for_raft() {
            return Err(FrameRefusal::Request { reason: "its sender takes no part".to_owned() });
        }
        if let FrameRequest::TransferLeader { .. } | FrameRequest::Yield = frame.body
            && !shared.recovery.may_vote_for(None)
        {
            return Err(FrameRefusal::Request { reason: "recovering: the own log is behind".to_owned() });
        }
        if let FrameRequest::Vote(asked) | FrameRequest::PreVote(asked) = &frame.body
            && !shared.recovery.may_vote_for(asked.last)
        {
            let reason = "recovering: the candidate's log is shorter than one that was heard of".to_owned();
            return Err(FrameRefusal::Request { reason });
        }
        let is_vote = matches!(frame.body, FrameRequest::Vote(_) | FrameRequest::PreVote(_));
        let unasked = planted(Fault::NoDialBack) || planted(Fault::DialBackOfVotesOnly) && !is_vote;
        if unasked || shared.is_confirmed(frame.sender()) {
            return Ok(());
        }
        let answered = self.inner.client.identify(frame.from, shared.timeout_for(frame.from, DIAL_BACK_TIMEOUT)).await;
        let confirmed = answered.is_ok_and(|answered| answered.boot == frame.boot);
        if confirmed {
            return Ok(());
        }
        // The member may have moved to a new address while this replica was down. The other replicas would know that address.
        shared.note_stranger();
        Err(FrameRefusal::Unconfirmed { raft_id: frame.from })
    }

    /// Refuses a new process that uses `raft_id` if the previous process, whose boot nonce is `earlier`, still answers at the
    /// member's address.
    async fn refuse_duplicate(&self, raft_id: RaftId, earlier: u64, address: String) -> Result<(), FrameRefusal> {
        match self.inner.client.identify(raft_id, self.inner.shared.timeout_for(raft_id, DIAL_BACK_TIMEOUT)).await {
            Ok(answered) if answered.boot == earlier => {
                tracing::error!(member = %self.inner.shared.label(raft_id), address, "a second process with this replica id was refused");
                Err(FrameRefusal::Duplicate { raft_id, address })
            }
            Ok(_) | Err(_) => Ok(()),
        }
    }
}

/// Checks whether a request belongs to the Raft protocol, which means that it can cause a vote, an acknowledgement or a change to
/// the log.
fn is_raft_request(request: &FrameRequest) -> bool {
    match request {
        FrameRequest::Append(_)
        | FrameRequest::Vote(_)
        | FrameRequest::PreVote(_)
        | FrameRequest::Snapshot { .. }
        | FrameRequest::TransferLeader { .. }
        | FrameRequest::Yield => true,
        FrameRequest::Hello
        | FrameRequest::Identify
        | FrameRequest::RollCall
        | FrameRequest::TakePart
        | FrameRequest::Found
        | FrameRequest::Program(_)
        | FrameRequest::Enlist { .. }
        | FrameRequest::Members(_)
        | FrameRequest::Evidence(_)
        | FrameRequest::Upgrade
        | FrameRequest::VotePolicy(_)
        | FrameRequest::Relay(_)
        | FrameRequest::Draft(_)
        | FrameRequest::Report(_)
        | FrameRequest::Ask(_) => false,
    }
}
