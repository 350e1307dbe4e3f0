//! What full replicas tell each other beside the log: bytes that this crate carries and does not read.
//!
//! An envelope is `cluster id ‖ service ‖ bytes`. It goes over the mutual TLS of the members (safety rule R24) on a connection of its own,
//! so that megabytes never delay a heartbeat. Each service versions its own bytes: a new message changes no frame of the log.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ollin_protocol::units::ReplicaId;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use crate::log::SigningLog;
use crate::membership::MemberKind;
use crate::readiness::could_finish;
use crate::transport::{Client, Fingerprint, Shared, WireError};

/// Bytes of an envelope with a question in it. An answer may be as long as a frame.
pub(crate) const MAX_ENVELOPE_BYTES: usize = 1 << 20;
/// Questions that may wait for one service.
const QUEUE: usize = 64;

/// One service's way to the other full replicas.
#[derive(Clone)]
pub struct Link {
    service: Service,
    shared: Shared,
    client: Client,
}

/// Whose bytes an envelope holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// The pool of transactions.
    Pool,
}

/// Another replica's bytes, with the place for the answer. Dropped, it is refused.
#[derive(Debug)]
pub struct Question {
    /// Who asks: a full member, by its certificate.
    pub from: ReplicaId,
    /// What it asks.
    pub bytes: Bytes,
    /// Answered once.
    pub reply: oneshot::Sender<Bytes>,
}

/// Who answers here, by service number. The lock is held for one look-up or update.
#[derive(Clone, Default)]
pub(crate) struct Services(Arc<Mutex<BTreeMap<u8, mpsc::Sender<Question>>>>);

impl Link {
    /// The other full members that were heard a moment ago.
    pub fn replicas(&self) -> Vec<ReplicaId> {
        let others = self.shared.members().into_iter().filter(|(_, member)| member.name != self.shared.me.name);
        others
            .filter(|(id, member)| could_finish(member.kind, self.shared.last_heard(*id)))
            .map(|(_, member)| member.name)
            .collect()
    }

    /// Asks the same service of another replica.
    ///
    /// # Errors
    /// [`WireError`]: no answer within `wait`, or a replica that does not serve it.
    pub async fn ask(&self, replica: ReplicaId, bytes: &[u8], wait: Duration) -> Result<Bytes, WireError> {
        let envelope = [&self.shared.me.cluster[..], &[self.service.number()], bytes].concat();
        self.client.send_envelope(replica, envelope.into(), wait).await
    }
}

impl Service {
    const fn number(self) -> u8 {
        match self {
            Self::Pool => 1,
        }
    }
}

impl SigningLog {
    /// The link of a service, and from now on the questions that come over it.
    pub fn link(&self, service: Service) -> (Link, mpsc::Receiver<Question>) {
        let (inner, (send, questions)) = (self.inner(), mpsc::channel(QUEUE));
        inner.shared.services.0.lock().insert(service.number(), send);
        (Link { service, shared: inner.shared.clone(), client: inner.client.clone() }, questions)
    }
}

/// Hands an envelope to its service; `None` for any but a full member of this cluster, and where nobody answers.
pub(crate) async fn deliver(shared: &Shared, sender: &Fingerprint, envelope: Bytes) -> Option<Bytes> {
    let member = shared.member(shared.member_with(sender)?).filter(|member| member.kind == MemberKind::Full)?;
    let (service, bytes) = envelope.strip_prefix(&shared.me.cluster)?.split_first()?;
    let (reply, answer) = oneshot::channel();
    let question = Question { from: member.name, bytes: envelope.slice_ref(bytes), reply };
    shared.services.0.lock().get(service)?.try_send(question).ok()?;
    answer.await.ok()
}
