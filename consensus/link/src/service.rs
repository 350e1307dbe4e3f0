//! What one room of a replica tells the same room of another.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ollin_protocol::units::ReplicaId;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::{mpsc, oneshot};

use crate::member::{Member, MemberKind};

/// A room's own protocol, declared by that room as a constant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Service {
    /// Never used for another service; `docs/ARCHITECTURE.md` lists those that are taken.
    pub number: u8,
    /// Of its messages. Whoever raises it goes on reading the one before, or replicas cannot be exchanged one by one.
    pub version: u8,
    /// Who may ask.
    pub audience: Audience,
    /// Questions that may wait; further ones are refused.
    pub queue: usize,
}

/// Who may ask a service (safety rule R24).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    /// Witnesses too.
    Members,
    /// Those that hold keys.
    FullMembers,
}

/// Another replica's message, with the place for the answer. Dropped, it is refused.
#[derive(Debug)]
pub struct Question {
    /// Who asks, by its certificate.
    pub from: ReplicaId,
    /// What it asks.
    pub bytes: Bytes,
    /// Answered once. It closes when the asker has given up.
    pub reply: oneshot::Sender<Bytes>,
}

/// Who answers here, by service number. The lock is held for one look-up or update.
#[derive(Clone, Default)]
pub struct Services(Arc<Mutex<BTreeMap<u8, Inbox>>>);

struct Inbox {
    audience: Audience,
    questions: mpsc::Sender<Question>,
}

impl Service {
    /// `version ‖ postcard`.
    pub fn encode(&self, message: &impl Serialize) -> Bytes {
        postcard::to_extend(message, vec![self.version]).expect("every sequence has a known length").into()
    }

    /// `None` for another version, and for all that [`Self::encode`] does not write.
    pub fn decode<T: DeserializeOwned>(&self, bytes: &[u8]) -> Option<T> {
        match postcard::take_from_bytes(bytes.strip_prefix(&[self.version])?) {
            Ok((message, [])) => Some(message),
            Ok(_) | Err(_) => None,
        }
    }
}

impl Services {
    /// The questions to a service from now on; whoever opened it before gets no more.
    pub fn open(&self, service: Service) -> mpsc::Receiver<Question> {
        let (questions, opened) = mpsc::channel(service.queue);
        self.0.lock().insert(service.number, Inbox { audience: service.audience, questions });
        opened
    }

    /// Hands a member's message to its service; `None` if that member may not ask, and where nobody answers.
    pub async fn deliver(&self, from: &Member, service: u8, bytes: Bytes) -> Option<Bytes> {
        let (reply, answer) = oneshot::channel();
        let may_ask = |inbox: &&Inbox| inbox.audience == Audience::Members || from.kind == MemberKind::Full;
        self.0.lock().get(&service).filter(may_ask)?.questions.try_send(Question { from: from.name, bytes, reply }).ok()?;
        answer.await.ok()
    }
}
