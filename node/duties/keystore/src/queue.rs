//! The queue in front of each remote signer and hardware module. It keeps copies and retries from multiplying a slow device's work.
//!
//! - Equal requests share one call, and a signature that arrives late is kept for the retry.
//! - Duties go before other messages, and logins take turns.
//! - A companion sends a slow request to all replicas, which may share the device. Each replica therefore starts only a few such
//!   requests at a time, in a random order of its own, and finds the signatures of the others in the signing log.
//!
//! The queue releases nothing. Each caller has its own grant, and records the signature before it uses it (safety rule R18).

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use futures::future::BoxFuture;
use ollin_consensus::{NonDutyMessage, runtime};
use ollin_protocol::signature::Signature;
use ollin_protocol::units::SigningRoot;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::hardware::ModuleError;
use crate::remote::RemoteError;

/// The number of waiting copies for which one further call may run. Two replicas then seldom pick the same request.
const COPIES_PER_CALL: usize = 8;
/// The time after which a copy no longer waits for the other replicas, because its companion will soon give up.
const MAX_COPY_WAIT: Duration = Duration::from_secs(6);
/// The time for which a request keeps its place after its last caller has left. A companion repeats it sooner.
const RETRY_WINDOW: Duration = Duration::from_millis(500);
/// The time after which a running call no longer holds back copies, because it may hang.
const SLOW_CALL: Duration = Duration::from_millis(1_500);
/// The number of calls for other messages that this replica's own gossip may have. A client may have one.
const OWN_MESSAGE_CALLS: usize = 8;
const KEPT_SIGNATURES: usize = 512;

/// An account, and the root that it shall sign.
pub(crate) type RequestId = (Address, SigningRoot);
/// A verified signature, or the reason why a device has given none.
pub(crate) type CallOutcome = Result<Signature, DeviceError>;

#[derive(Clone, Debug)]
pub(crate) enum DeviceError {
    Remote(Arc<RemoteError>),
    Module(Arc<ModuleError>),
}

/// The party that asks for a signature. The default is this replica's own sequencer or validator.
#[derive(Clone, Debug, Default)]
pub struct Requester {
    /// The name under which it takes turns with others, such as its login.
    pub name: String,
    pub kind: RequesterKind,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RequesterKind {
    /// This replica asks, and waits beyond its deadline for as long as the device keeps signing.
    #[default]
    Replica,
    /// A client asks only this replica.
    Direct,
    /// A companion asks, and may have sent copies to the other replicas.
    Companion,
}

/// The kinds of requests, the most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Urgency {
    DutyOrTransaction,
    OtherMessage,
}

impl Urgency {
    /// Returns the urgency of a message that is no duty. A proposal cannot be sent without the signature of its transactions.
    pub(crate) const fn of_message(message: &NonDutyMessage) -> Self {
        match message {
            NonDutyMessage::Transactions(_) => Self::DutyOrTransaction,
            NonDutyMessage::Authentication(_) => Self::OtherMessage,
        }
    }
}

/// The queue of one device. Clones share the same state, whose lock is never held across a call.
#[derive(Clone)]
pub(crate) struct DeviceQueue(Arc<Mutex<QueueState>>);

#[derive(Default)]
struct QueueState {
    max_calls: usize,
    requests: BTreeMap<RequestId, QueuedRequest>,
    /// The latest signatures with their times, the newest first.
    signed: VecDeque<(RequestId, Signature, Instant)>,
    /// The time at which each requester's latest call has started.
    last_turns: BTreeMap<String, Instant>,
}

struct QueuedRequest {
    /// The call to the device, or `None` once it has started.
    call: Option<BoxFuture<'static, CallOutcome>>,
    requester: Requester,
    urgency: Urgency,
    random_order: u64,
    /// The time at which the request was queued, or its call was started.
    since: Instant,
    /// The last time at which a caller was seen to wait.
    wanted_at: Instant,
    outcome: watch::Sender<Option<CallOutcome>>,
}

impl DeviceQueue {
    /// Creates the queue of a device that gets at most `max_calls` calls at a time.
    pub(crate) fn new(max_calls: usize) -> Self {
        Self(Arc::new(Mutex::new(QueueState { max_calls, ..QueueState::default() })))
    }

    /// Adds a request unless an equal one is known, and returns the channel of its outcome. `call` starts only while somebody
    /// holds that channel, and must end in bounded time.
    pub(crate) fn push(
        &self,
        id: RequestId,
        requester: &Requester,
        urgency: Urgency,
        call: BoxFuture<'static, CallOutcome>,
    ) -> watch::Receiver<Option<CallOutcome>> {
        let mut state = self.0.lock();
        if let Some((_, signature, _)) = state.signed.iter().find(|(signed, ..)| *signed == id) {
            return watch::channel(Some(Ok(*signature))).1;
        }
        let request = state.requests.entry(id).or_insert_with(|| QueuedRequest {
            call: Some(call),
            requester: requester.clone(),
            urgency,
            random_order: runtime::random(),
            since: Instant::now(),
            wanted_at: Instant::now(),
            outcome: watch::Sender::new(None),
        });
        request.outcome.subscribe()
    }

    /// Starts the calls that are due. A caller does this after its push, and then periodically while it waits.
    pub(crate) fn start_calls(&self) {
        let mut state = self.0.lock();
        state.remove_abandoned();
        while let Some((id, call)) = state.take_next() {
            let queue = self.clone();
            // The task outlives its callers on purpose, and ends with the call.
            tokio::spawn(async move { queue.finish(id, call.await) });
        }
    }

    /// Returns the time of the device's latest signature.
    pub(crate) fn last_signed_at(&self) -> Option<Instant> {
        self.0.lock().signed.front().map(|(.., at)| *at)
    }

    fn finish(&self, id: RequestId, outcome: CallOutcome) {
        {
            let mut state = self.0.lock();
            if let Ok(signature) = outcome {
                state.signed.push_front((id, signature, Instant::now()));
                state.signed.truncate(KEPT_SIGNATURES);
            }
            if let Some(request) = state.requests.remove(&id) {
                request.outcome.send_replace(Some(outcome));
            }
        }
        self.start_calls();
    }
}

impl QueueState {
    fn remove_abandoned(&mut self) {
        let now = Instant::now();
        self.requests.retain(|_, request| {
            if !request.outcome.is_closed() {
                request.wanted_at = now;
            }
            request.call.is_none() || now.saturating_duration_since(request.wanted_at) < RETRY_WINDOW
        });
    }

    fn take_next(&mut self) -> Option<(RequestId, BoxFuture<'static, CallOutcome>)> {
        let running: Vec<&QueuedRequest> = self.requests.values().filter(|request| request.call.is_none()).collect();
        if running.len() >= self.max_calls {
            return None;
        }
        let waiting = self.requests.iter().filter(|(_, request)| request.call.is_some() && !request.outcome.is_closed());
        let waiting_duties = waiting.clone().filter(|(_, request)| request.urgency == Urgency::DutyOrTransaction).count();
        let may_start = |request: &QueuedRequest| {
            let alike = running.iter().filter(|other| other.urgency == request.urgency);
            match (request.urgency, request.requester.kind) {
                (Urgency::OtherMessage, kind) => {
                    let limit = if kind == RequesterKind::Replica { OWN_MESSAGE_CALLS } else { 1 };
                    waiting_duties == 0 && alike.filter(|other| other.requester.name == request.requester.name).count() < limit
                }
                (Urgency::DutyOrTransaction, RequesterKind::Replica | RequesterKind::Direct) => true,
                (Urgency::DutyOrTransaction, RequesterKind::Companion) => {
                    alike.filter(|other| other.since.elapsed() < SLOW_CALL).count() <= waiting_duties / COPIES_PER_CALL
                        || request.since.elapsed() >= MAX_COPY_WAIT
                }
            }
        };
        let order = |request: &QueuedRequest| {
            (request.urgency, self.last_turns.get(&request.requester.name).copied(), request.random_order)
        };
        let id = *waiting.filter(|(_, request)| may_start(request)).min_by_key(|(_, request)| order(request))?.0;
        let request = self.requests.get_mut(&id)?;
        self.last_turns.insert(request.requester.name.clone(), Instant::now());
        request.since = Instant::now();
        Some((id, request.call.take()?))
    }
}

impl fmt::Debug for DeviceQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DeviceQueue").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;

    use super::Urgency::{DutyOrTransaction, OtherMessage};
    use super::*;

    /// Queues a request for each login, and returns the logins in the order in which a device without concurrency serves them.
    async fn served(requests: &[(&'static str, Urgency)]) -> Vec<&'static str> {
        let queue = DeviceQueue::new(1);
        let served = Arc::new(Mutex::new(Vec::new()));
        let push = |(number, &(login, urgency)): (u8, &(&'static str, Urgency))| {
            let served = Arc::clone(&served);
            let call = async move {
                served.lock().push(login);
                Err(DeviceError::Module(Arc::new(ModuleError::NoKey)))
            };
            let requester = Requester { name: login.to_owned(), kind: RequesterKind::Companion };
            queue.push((Address::ZERO, SigningRoot::new(B256::repeat_byte(number))), &requester, urgency, Box::pin(call))
        };
        let outcomes: Vec<_> = (0..).zip(requests).map(push).collect();
        queue.start_calls();
        for mut outcome in outcomes {
            outcome.wait_for(Option::is_some).await.unwrap();
        }
        served.lock().clone()
    }

    #[tokio::test]
    async fn logins_take_turns_however_many_requests_one_of_them_has() {
        for urgency in [DutyOrTransaction, OtherMessage] {
            let order = served(&[&[("busy", urgency); 40][..], &[("quiet", urgency); 3]].concat()).await;
            assert!(!order[6..].contains(&"quiet"), "{order:?}");
        }
    }

    #[tokio::test]
    async fn duties_and_the_transactions_of_a_proposal_go_before_other_messages() {
        let [transactions, authentication] = [NonDutyMessage::Transactions, NonDutyMessage::Authentication]
            .map(|message| Urgency::of_message(&message(Default::default())));
        let urgent = [&[("quiet", DutyOrTransaction); 3][..], &[("quiet", transactions); 2]].concat();
        let order = served(&[vec![("busy", authentication); 5], urgent].concat()).await;
        assert_eq!(order[..5], ["quiet"; 5]);
    }
}
