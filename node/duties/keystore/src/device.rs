//! Gets signatures from *devices*, which are remote signers and hardware modules, through each device's [`DeviceQueue`].

use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use futures::FutureExt;
use futures::future::BoxFuture;
use ollin_consensus::Grant;
use ollin_planted::{Fault, planted};
use ollin_protocol::signature::Signature;
use ollin_protocol::units::SigningRoot;

use crate::hardware::ModuleError;
use crate::keystore::{Keystore, SignError};
use crate::queue::{CallOutcome, DeviceError, DeviceQueue, Requester, RequesterKind, Urgency};
use crate::remote::{RemoteError, RemoteMessage, RemoteSigner};

/// The time after which one call to a device is given up. It is longer than a caller waits, so that a retry finds the signature.
const CALL_TIMEOUT: Duration = Duration::from_secs(6);
/// The maximum number of calls that one remote signer gets at a time.
const MAX_REMOTE_CALLS: usize = 48;
/// The interval at which a waiting caller looks for another replica's signature in the log.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The time after its latest signature for which a device counts as working through its queue.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(2);
/// The longest time by which such a device extends the deadline of this replica's own duty. The other signatures of its batch
/// wait that long too.
const MAX_EXTENSION: Duration = Duration::from_secs(4);

/// A request for the signature of `root` by the key of `address`.
pub(crate) struct DeviceRequest<'a> {
    pub(crate) address: Address,
    pub(crate) root: SigningRoot,
    /// The grant of a duty. The device is not asked once the log has that duty's signature.
    pub(crate) grant: Option<Arc<Grant>>,
    pub(crate) requester: &'a Requester,
    pub(crate) urgency: Urgency,
    pub(crate) deadline: Instant,
}

impl Keystore {
    pub(crate) async fn sign_remotely(
        &self,
        remote: &RemoteSigner,
        message: RemoteMessage,
        request: DeviceRequest<'_>,
    ) -> Result<Signature, SignError> {
        let queue =
            self.remote_queues.lock().entry(remote.url.clone()).or_insert_with(|| DeviceQueue::new(MAX_REMOTE_CALLS)).clone();
        let client = remote.client(&self.client).clone();
        let remote = remote.clone();
        let root = request.root;
        let failure = |error| DeviceError::Remote(Arc::new(error));
        let call = async move { remote.sign(&client, root, message, CALL_TIMEOUT).await.map_err(failure) };
        let outcome = request.wait_in(&queue, call.boxed(), || false).await;
        outcome.unwrap_or_else(|| Err(failure(RemoteError::Timeout))).map_err(|error| sign_error(request.address, error))
    }

    pub(crate) async fn sign_in_module(&self, request: DeviceRequest<'_>) -> Result<Signature, SignError> {
        let DeviceRequest { address, root, .. } = request;
        let module = self.module.as_ref().ok_or(SignError::NoKey { address })?;
        let client = module.client.clone();
        let call = async move { client.sign(address, root, CALL_TIMEOUT).await.map_err(DeviceError::Module) };
        let outcome = request.wait_in(&module.queue, call.boxed(), || module.client.hangs()).await;
        outcome
            .unwrap_or_else(|| Err(DeviceError::Module(Arc::new(ModuleError::Timeout))))
            .map_err(|error| sign_error(address, error))
    }
}

impl DeviceRequest<'_> {
    /// Queues `call`, and waits for its outcome or for a signature in the log. Returns `None` at the deadline, and as soon as the
    /// device `hangs`, so that the other keys of a batch are not held up.
    async fn wait_in(
        &self,
        queue: &DeviceQueue,
        call: BoxFuture<'static, CallOutcome>,
        hangs: impl Fn() -> bool,
    ) -> Option<CallOutcome> {
        let grant = self.grant.clone();
        let call = async move {
            match grant.and_then(|grant| grant.recorded()) {
                Some(recorded) => Ok(recorded),
                None => call.await,
            }
        };
        let mut outcome = queue.push((self.address, self.root), self.requester, self.urgency, call.boxed());
        loop {
            let known = outcome.borrow().clone();
            let known = known.or_else(|| self.grant.as_ref()?.recorded().map(Ok));
            if known.is_some() || hangs() || self.is_overdue(queue) {
                return known;
            }
            queue.start_calls();
            drop(tokio::time::timeout(POLL_INTERVAL, outcome.changed()).await);
        }
    }

    fn is_overdue(&self, queue: &DeviceQueue) -> bool {
        let is_own_duty = self.requester.kind == RequesterKind::Replica && self.grant.is_some();
        let is_extended = is_own_duty && queue.last_signed_at().is_some_and(|at| at.elapsed() < PROGRESS_TIMEOUT);
        let extension = if is_extended { MAX_EXTENSION } else { Duration::ZERO };
        Instant::now() >= self.deadline + extension && !planted(Fault::SignerWithoutDeadline)
    }
}

fn sign_error(address: Address, error: DeviceError) -> SignError {
    let error = match error {
        DeviceError::Module(fault) => return SignError::Module { address, fault },
        DeviceError::Remote(error) => error,
    };
    let reason = error.to_string();
    match *error {
        RemoteError::Vote | RemoteError::Form(_) | RemoteError::Signer(_) => SignError::Signer { address, reason },
        RemoteError::Timeout
        | RemoteError::Transport { .. }
        | RemoteError::Untrusted(_)
        | RemoteError::NoJsonRpc { .. }
        | RemoteError::TooLarge { .. }
        | RemoteError::Refused { .. } => SignError::NoAnswer { address, reason },
    }
}
