//! Sends requests to other replicas, each with a timeout, and validates the responses.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::join_all;
use ollin_link::{Lane, Wire, WireError, WireRequest, WireResponse, WireRoute};
use ollin_planted::{Fault, planted};
use ollin_protocol::units::ReplicaId;
use parking_lot::Mutex;

use super::frame::{FrameRefusal, FrameRequest, FrameResponse, ReplicaFrame};
use super::peers::TransportState;
use super::sign::MemberSign;
use super::validation;
use crate::membership::Member;
use crate::primitives::checksummed;
use crate::primitives::incarnation::{Incarnation, MemberLabel, RaftId};
use crate::primitives::release_info::ReleaseInfo;
use crate::primitives::retired::Retired;
use crate::recovery::{RecoveryStatus, SenderReport};
use crate::runtime::{self, timeout};
use crate::store::RetiredMark;
use crate::transport::admission::CertificateReport;

/// An error from a request to another replica.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TransportCallError {
    /// There is no connection, and none could be made.
    #[error("{callee} at {address} cannot be reached: {reason}")]
    Unreachable { callee: MemberLabel, address: String, reason: String },
    /// No response arrived before the timeout.
    #[error("{callee} did not answer within {waited_ms} ms")]
    Timeout { callee: MemberLabel, waited_ms: u128 },
    /// The connection broke, or the response was invalid.
    #[error("{callee} gave no usable answer: {reason}")]
    Broken { callee: MemberLabel, reason: String },
    /// The request was refused by the other replica, or its response was refused here.
    #[error("{callee}: {refused}")]
    Refused { callee: MemberLabel, refused: FrameRefusal },
}

/// The client with which a replica sends requests to all other replicas.
#[derive(Clone)]
pub(crate) struct TransportClient {
    shared: TransportState,
    wire: Arc<dyn Wire>,
    retired: RetiredMark,
    /// The boot nonce of each member's unconfirmed process at a remembered address, and the time of its first response. The lock
    /// is held for one lookup or update.
    appeared: Arc<Mutex<BTreeMap<RaftId, (u64, Instant)>>>,
}

impl TransportClient {
    pub(crate) fn new(shared: TransportState, wire: Arc<dyn Wire>, retired: RetiredMark) -> Self {
        Self { shared, wire, retired, appeared: Arc::default() }
    }

    /// Sends a request to a member, reusing the lane's connection if it is open.
    pub(crate) async fn call(
        &self,
        to: RaftId,
        lane: Lane,
        request: FrameRequest,
        wait: Duration,
    ) -> Result<FrameResponse, TransportCallError> {
        let timed_out = |_| TransportCallError::Timeout { callee: self.shared.label(to), waited_ms: wait.as_millis() };
        let sent = runtime::now();
        let (_, response) = timeout(wait, self.ask(to, Some(lane), request)).await.map_err(timed_out)??;
        self.shared.contacts.note_response_time(to, runtime::elapsed(sent));
        Ok(response)
    }

    /// Sends a service's envelope to a member and returns the response bytes. Unlike a frame of the signing log, the response
    /// does not report the member's log position, and so does not count as contact with that member. The caller must apply a
    /// timeout.
    pub(crate) async fn send_envelope(&self, name: ReplicaId, lane: Option<Lane>, frame: Bytes) -> Result<Bytes, WireError> {
        let member = self.shared.id(name).and_then(|id| self.shared.member(id));
        let Member { address, fingerprint, .. } =
            member.ok_or_else(|| WireError::Unreachable { reason: "not a member".to_owned() })?;
        self.wire.carry(WireRequest { name, address, fingerprint, lane, route: WireRoute::Envelope, frame }).await
    }

    /// Sends `Hello` over a new connection to whichever process listens at a member's address.
    pub(crate) async fn hello(&self, to: RaftId, wait: Duration) -> Result<Responder, TransportCallError> {
        self.call_on_new_connection(to, FrameRequest::Hello, wait).await
    }

    /// Finds out which process listens at a member's address, in order to verify the sender of a received frame.
    pub(super) async fn identify(&self, to: RaftId, wait: Duration) -> Result<Responder, TransportCallError> {
        self.call_on_new_connection(to, FrameRequest::Identify, wait).await
    }

    /// Returns the boot nonce of the process that presents `member`'s certificate at `member`'s address, even if that process
    /// refuses the request. The process is not recorded as the member's current process, because the given address may differ
    /// from the registered address.
    pub(crate) async fn boot_nonce_at(&self, to: RaftId, member: Member, wait: Duration) -> Option<u64> {
        let (Member { name, address, fingerprint, .. }, frame) = (member, self.shared.frame(to, FrameRequest::Identify).encode());
        let outgoing = WireRequest { name, address, fingerprint, lane: None, route: WireRoute::Frame, frame };
        let ask = async {
            let answer = self.wire.carry_with_address(outgoing).await.ok()?;
            let ReplicaFrame::<FrameResponse> { cluster, boot, .. } = ReplicaFrame::decode(&answer.body).ok()?;
            (cluster == self.shared.me.cluster && self.is_at_members_address(Incarnation { raft_id: to, boot }, &answer).await)
                .then_some(boot)
        };
        timeout(wait, ask).await.ok()?
    }

    async fn call_on_new_connection(
        &self,
        to: RaftId,
        request: FrameRequest,
        wait: Duration,
    ) -> Result<Responder, TransportCallError> {
        let timed_out = |_| TransportCallError::Timeout { callee: self.shared.label(to), waited_ms: wait.as_millis() };
        timeout(wait, self.ask(to, None, request)).await.map_err(timed_out)?.map(|(answered, _)| answered)
    }

    /// Exchanges Ollin release information with a process that has just responded to a `Hello`, and records which release that
    /// process runs.
    pub(super) async fn exchange_programs(&self, process: Incarnation, own: ReleaseInfo, wait: Duration) {
        let answer = timeout(wait, self.ask(process.raft_id, Some(Lane::Heartbeat), FrameRequest::Program(own))).await;
        if let Ok(Ok((Responder { boot, .. }, FrameResponse::Program(program)))) = answer {
            self.shared.contacts.note_program(Incarnation { boot, ..process }, program);
        }
    }

    /// Queries all other members for their applied membership, which may be later than the membership in the local log.
    pub(super) async fn learn_members(&self, wait: Duration) {
        let others = self.shared.members().into_iter().filter(|(id, _)| *id != self.shared.me.raft_id);
        let asked = others.map(|(_, member)| async move { request_certificate_report(self.wire.as_ref(), &member, wait).await });
        let own = |certificate_report: &CertificateReport| certificate_report.cluster == self.shared.me.cluster;
        for certificate_report in join_all(asked).await.into_iter().flatten().filter(own) {
            self.shared.record_reported_members(certificate_report.set_by, certificate_report.members);
        }
    }

    async fn ask(
        &self,
        to: RaftId,
        lane: Option<Lane>,
        request: FrameRequest,
    ) -> Result<(Responder, FrameResponse), TransportCallError> {
        let callee = self.shared.label(to);
        let unreachable = |address: String, reason: String| TransportCallError::Unreachable { callee, address, reason };
        let is_hello = matches!(request, FrameRequest::Hello);
        if let (Some(reason), false) = (self.shared.halt.reason(), is_hello) {
            return Err(unreachable(String::new(), format!("halted here: {reason}")));
        }
        let member = self.shared.member(to).ok_or_else(|| unreachable(String::new(), "not a member".to_owned()))?;
        let route = if matches!(request, FrameRequest::Snapshot { .. }) { WireRoute::Snapshot } else { WireRoute::Frame };
        let frame = self.shared.frame(to, request).encode();
        let address = member.address.clone();
        let name = member.name;
        let outgoing = WireRequest { name, address: member.address, fingerprint: member.fingerprint, lane, route, frame };
        let boot_before = self.shared.recovery.current_boot(to);
        let answer = self.wire.carry_with_address(outgoing).await;
        if let Err(WireError::PortClosed { .. }) = answer {
            self.shared.contacts.note_sign(to, MemberSign::PortClosed);
        }
        let answer = answer.map_err(|error| match error {
            WireError::Unreachable { reason } | WireError::PortClosed { reason } => {
                if self.shared.contacts.note_unreachable(to) {
                    self.shared.pace.refresh();
                }
                unreachable(address, reason)
            }
            WireError::Broken { reason } => TransportCallError::Broken { callee, reason },
            WireError::NotServed => TransportCallError::Broken { callee, reason: error.to_string() },
        })?;
        let broken = |reason: String| TransportCallError::Broken { callee, reason };
        let frame = ReplicaFrame::<FrameResponse>::decode(&answer.body).map_err(|error| broken(error.to_string()))?;
        validation::response(&frame).map_err(|nonsense| broken(nonsense.to_string()))?;
        if !self.is_at_members_address(Incarnation { raft_id: to, boot: frame.boot }, &answer).await {
            return Err(broken("a new process answers at its last address, and DNS does not confirm that address".to_owned()));
        }
        if self.shared.is_overtaken(Incarnation { raft_id: to, boot: frame.boot }, boot_before) {
            return Err(broken("another process of that replica was heard meanwhile".to_owned()));
        }
        self.accept(to, name, frame)
    }

    /// Checks that a response may count as that of the process at the member's address (safety rule R8). A remembered address
    /// suffices only for the confirmed process. Any other needs a lookup that began after it had appeared.
    async fn is_at_members_address(&self, process: Incarnation, response: &WireResponse) -> bool {
        let Some(address) = response.remembered.as_ref().filter(|_| !self.shared.is_confirmed(process)) else { return true };
        let earlier = self.appeared.lock().get(&process.raft_id).copied().filter(|(boot, _)| *boot == process.boot);
        let appeared_at = earlier.map_or_else(runtime::now, |(_, at)| at);
        self.appeared.lock().insert(process.raft_id, (process.boot, appeared_at));
        let is_confirmed = address.is_confirmed_since(appeared_at).await;
        self.appeared.lock().remove(&process.raft_id);
        is_confirmed
    }

    fn accept(
        &self,
        to: RaftId,
        name: ReplicaId,
        frame: ReplicaFrame<FrameResponse>,
    ) -> Result<(Responder, FrameResponse), TransportCallError> {
        let (shared, callee) = (&self.shared, MemberLabel::Member(name));
        let sender = frame.sender();
        if let Some(sign) = MemberSign::of(&frame, name) {
            shared.contacts.note_sign(to, sign);
        }
        let is_theirs = (frame.cluster, frame.from, frame.to) == (shared.me.cluster, to, shared.me.raft_id);
        if is_theirs {
            // Ignore the demands of a halted or diverged replica. It can no longer learn that they were settled, and nothing
            // relies on its votes or acknowledgements.
            let is_out =
                matches!(frame.body, FrameResponse::Refused(FrameRefusal::Halted { .. } | FrameRefusal::Diverged { .. }));
            let said = frame.sender_report();
            let said = if is_out { SenderReport { demands: &[], ..said } } else { said };
            shared.record_sender(&said).map_err(|refused| TransportCallError::Refused { callee, refused })?;
        }
        if let FrameResponse::Refused(refused) = frame.body {
            if let FrameRefusal::Retired { id, index, later } = refused
                && id == shared.me.raft_id
            {
                shared.retire(index, later);
            }
            if let FrameRefusal::RetiredCluster { by } = refused
                && by == frame.cluster
                && by != shared.me.cluster
                && !planted(Fault::RetiredIgnored)
            {
                // This report can be trusted, because we dialled the sender and it presented the certificate that our own
                // membership records for it.
                self.retired.set(Retired { cluster: shared.me.cluster, by, said_by: name }, &shared.halt);
            }
            if let FrameRefusal::Superseded { id, boot } = refused
                && (id, boot) == (shared.me.raft_id, shared.me.boot)
            {
                shared.halt_as_superseded(callee);
            }
            if let FrameRefusal::Diverged { term, index } = refused
                && is_theirs
            {
                shared.on_divergence(sender, (term, index));
            }
            return Err(TransportCallError::Refused { callee, refused });
        }
        if !is_theirs {
            let reason = format!("the answer is from {} for {}", frame.from, frame.to);
            return Err(TransportCallError::Broken { callee, reason });
        }
        // The responder went back into recovery after it accepted the request, so its Raft response must not be counted.
        if frame.body.is_of_raft() && !frame.counts_for_raft() {
            return Err(TransportCallError::Broken { callee, reason: "it takes no part any more".to_owned() });
        }
        if let Some(position) = &frame.last {
            shared.compare(sender, position).map_err(|refused| TransportCallError::Refused { callee, refused })?;
        }
        shared.confirm_process(sender);
        shared.contacts.note_takes_part(to, frame.counts_for_raft());
        Ok((Responder { boot: frame.boot, has_log: frame.last.is_some(), memory: frame.memory }, frame.body))
    }
}

/// An error from requesting a certificate report from another replica.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CertificateReportError {
    /// No process with the member's certificate responded at its address.
    #[error("{reason}")]
    Silent { reason: String },
    /// A process with the member's certificate was reached, but gave no response that this binary can decode.
    #[error("{reason}")]
    Unreadable { reason: String },
}

/// Requests a replica's report on this process's certificate. The caller needs neither a Raft id nor membership.
pub(crate) async fn request_certificate_report(
    wire: &dyn Wire,
    member: &Member,
    wait: Duration,
) -> Result<CertificateReport, CertificateReportError> {
    let Member { name, address, fingerprint, .. } = member.clone();
    let (lane, route, frame) = (None, WireRoute::Admission, Bytes::new());
    let outgoing = WireRequest { name, address, fingerprint, lane, route, frame };
    let late = |_| CertificateReportError::Silent { reason: format!("no answer within {} ms", wait.as_millis()) };
    let answer = timeout(wait, wire.carry(outgoing)).await.map_err(late)?.map_err(|error| match error {
        WireError::Unreachable { reason } | WireError::PortClosed { reason } => CertificateReportError::Silent { reason },
        WireError::Broken { reason } => CertificateReportError::Unreadable { reason },
        WireError::NotServed => CertificateReportError::Unreadable { reason: error.to_string() },
    })?;
    checksummed::decode(&answer).map_err(|error| CertificateReportError::Unreadable { reason: error.to_string() })
}

/// The boot nonce and recovery status of the process that responded to a request, and whether it has a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Responder {
    pub(crate) boot: u64,
    pub(crate) has_log: bool,
    pub(crate) memory: RecoveryStatus,
}
