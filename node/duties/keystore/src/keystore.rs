//! The [`Keystore`], which signs duties and L1 transactions with one replica's keys, for one chain and rollup.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZero;
use std::ops::Bound;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use futures::future::join_all;
use ollin_consensus::{
    AccountedSignature, AttemptGrant, CommandError, Duty, Grant, NonDutyGrant, NonDutyMessage, RecordedAttempt,
    UnrecordedSignature,
};
use ollin_planted::{Fault, planted};
use ollin_protocol::payload::DutyPayload;
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{ReplicaId, SigningRoot};
use parking_lot::{Mutex, RwLock};

use crate::attester::AttesterEntry;
use crate::attester_faults::{AttesterFaults, FaultInputs};
use crate::device::DeviceRequest;
use crate::failed_signatures::FailedSignatures;
use crate::fault::KeystoreError;
use crate::file::{self, BareAddresses, KeystorePurpose, UnboundKeystore};
use crate::hardware::ModuleError;
use crate::key::{Key, LocalKeyError};
use crate::key_set::KeySet;
use crate::module_keys::ModuleKeys;
use crate::outlet::{AttemptIdentity, OutletContext, OutletError, OutletRecord, OutletWriter};
use crate::queue::{DeviceQueue, Requester, RequesterKind, Urgency};
use crate::reload::ReloadStatus;
use crate::remote::RemoteMessage;
use crate::signer::{SenderKey, Signer};
use crate::signer_health::SignerFailure;
use crate::transaction::{
    self, CallParts, SignedTransaction, TargetRollup, TransactionError, TransactionParts, UnsignedTransaction,
};
use crate::typed_data;

/// The minimum number of signatures that each extra thread must get when a batch is signed in parallel. Fewer do not justify
/// starting a thread.
const SIGNATURES_PER_THREAD_MIN: usize = 16;
/// The time that the log gets at least to record the signature of this replica's own duty, whose deadline may have been extended.
const MIN_RECORD_TIMEOUT: Duration = Duration::from_secs(1);

/// The attester and publisher keys of one replica. Every signing method requires a grant from the signing log.
pub struct Keystore {
    /// The current keys. The lock is held only to copy or replace the pointer, so a reload never delays a signature.
    pub(crate) keys: RwLock<Arc<KeySet>>,
    pub(crate) reload_status: Mutex<ReloadStatus>,
    /// The HTTP client for remote signers, created on first use.
    pub(crate) client: OnceLock<reqwest::Client>,
    /// The attesters whose remote signer failed its latest health check, each with the number of consecutive failures and the
    /// latest reason.
    pub(crate) unreachable: Mutex<BTreeMap<Address, SignerFailure>>,
    /// The latest result of [`Self::attester_faults`], with its inputs. The lock is held for one read or update.
    pub(crate) known_faults: Mutex<Option<(FaultInputs, Arc<AttesterFaults>)>>,
    /// The queue of each remote signer that has been used.
    pub(crate) remote_queues: Mutex<BTreeMap<reqwest::Url, DeviceQueue>>,
    pub(crate) module: Option<ModuleKeys>,
    pub(crate) failed: FailedSignatures,
    pub(crate) outlets: OutletWriter,
}

/// A signature for a duty, together with the root and payload that it covers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedDuty {
    pub duty: Duty,
    pub root: SigningRoot,
    pub signature: Signature,
    /// The duty's payload, as stored in the signing log.
    pub payload: Arc<DutyPayload>,
}

/// One item of a signing batch: its index in the batch, the grant, and the local key to sign with.
type BatchItem<'a> = (usize, Grant, &'a Key);

/// An error from signing. A retry can succeed only if [`SignError::is_transient`] returns true.
#[derive(Debug, thiserror::Error)]
pub enum SignError {
    /// This replica has no key for the address. Its keystore differs from the keystore that the cluster was created with.
    #[error("the keystore holds no key of {address}")]
    NoKey { address: Address },
    /// The payload's kind or slot does not match the duty. This indicates a bug or a corrupt log.
    #[error("the granted payload's kind or slot does not match the duty: {duty}")]
    Payload { duty: Duty },
    /// The root computed from the payload differs from the granted root. This indicates a bug or a corrupt log.
    #[error("the payload's root is {computed}, but the granted root is {granted}: {duty}")]
    Root {
        duty: Duty,
        /// The root that the signing log has bound the duty to.
        granted: SigningRoot,
        /// The root that the keystore computed from the payload.
        computed: SigningRoot,
    },
    /// The payload is a vote for a different chain or rollup than the keystore is bound to.
    #[error("the vote is for rollup {instance} on chain {found}, this keystore is bound to rollup {rollup} on chain {chain_id}")]
    OtherChain {
        /// The L1 chain id in the vote.
        found: u64,
        /// The rollup address in the vote.
        instance: Address,
        /// The L1 chain id that the keystore is bound to.
        chain_id: u64,
        /// The rollup that the keystore is bound to.
        rollup: Address,
    },
    /// The L1 transaction could not be built from the recorded attempt and the caller's `TransactionParts`.
    #[error("the transaction cannot be built")]
    Transaction(#[from] TransactionError),
    /// The local key or remote signer could not produce a valid signature for this request.
    #[error("signer failure for {address}: {reason}")]
    Signer { address: Address, reason: String },
    /// The remote signer timed out, was unreachable, or responded without a signature.
    #[error("the remote signer of {address} gave no signature: {reason}")]
    NoAnswer { address: Address, reason: String },
    #[error("the key of {address} does not sign: {fault}")]
    Module { address: Address, fault: Arc<ModuleError> },
    /// The signature of a remote signer or a hardware module was withheld, because the signing log did not confirm that it is recorded.
    #[error("the signature is not recorded: {0}")]
    Unrecorded(#[source] Box<CommandError>),
    /// The outlet record could not be written, so the signature was withheld.
    #[error(transparent)]
    Outlet(#[from] OutletError),
}

impl SignError {
    /// Checks whether the error is transient, so that the caller may claim and sign the duty again.
    pub const fn is_transient(&self) -> bool {
        matches!(self, Self::NoAnswer { .. } | Self::Module { .. } | Self::Unrecorded(_))
    }
}

impl UnboundKeystore {
    /// Binds the keys to one replica, chain and rollup, which enables signing. If `record` is given, every signed duty and
    /// transaction is written to it before being returned.
    pub fn bind(self, replica: ReplicaId, chain_id: u64, rollup: Address, record: Option<OutletRecord>) -> Keystore {
        let context = OutletContext { replica, chain_id, rollup };
        let outlets = OutletWriter { context, record };
        Keystore {
            reload_status: Mutex::new(ReloadStatus {
                has_failed: self.is_incomplete,
                is_exposed: self.is_exposed(),
                ..ReloadStatus::default()
            }),
            keys: RwLock::new(Arc::new(self.keys)),
            client: OnceLock::new(),
            unreachable: Mutex::default(),
            known_faults: Mutex::default(),
            remote_queues: Mutex::default(),
            module: self.module.map(ModuleKeys::new),
            failed: FailedSignatures::default(),
            outlets,
        }
    }
}

impl Keystore {
    /// Reads a keystore file, or a directory of them, for a replica that builds and publishes checkpoints.
    ///
    /// # Errors
    /// [`KeystoreError`] with every fault found.
    pub fn load(path: &Path) -> Result<UnboundKeystore, KeystoreError> {
        Self::load_for(path, KeystorePurpose::Sequencing, BareAddresses::Refused)
    }

    /// Reads a keystore file, or a directory of them, and asks only for the keys that `purpose` needs.
    ///
    /// # Errors
    /// [`KeystoreError`] with every fault found.
    pub fn load_for(
        path: &Path,
        purpose: KeystorePurpose,
        bare_addresses: BareAddresses,
    ) -> Result<UnboundKeystore, KeystoreError> {
        file::load(path, purpose, file::LoadMode::First, bare_addresses)
    }

    /// Reads the keystore of a replica that starts. Unlike [`Self::load_for`], it warns about a file that cannot be read and
    /// goes on without it, as long as an attester remains.
    ///
    /// # Errors
    /// [`KeystoreError`] with every fault found.
    pub fn load_at_start(
        path: &Path,
        purpose: KeystorePurpose,
        bare_addresses: BareAddresses,
    ) -> Result<UnboundKeystore, KeystoreError> {
        file::load(path, purpose, file::LoadMode::Start, bare_addresses)
    }

    /// Returns an empty keystore for a witness, which never signs.
    pub fn without_keys() -> UnboundKeystore {
        UnboundKeystore::default()
    }

    /// Returns the current keys. A later reload does not change the returned set.
    pub(crate) fn keys(&self) -> Arc<KeySet> {
        Arc::clone(&self.keys.read())
    }

    /// Returns all attesters, ordered by address. An entry is copied only when the iterator reaches it.
    pub fn attesters(&self) -> impl Iterator<Item = AttesterEntry> + use<> {
        let (keys, mut start) = (self.keys(), Bound::<Address>::Unbounded);
        std::iter::from_fn(move || {
            let (address, (entry, _)) = keys.attesters.range((start, Bound::Unbounded)).next()?;
            start = Bound::Excluded(*address);
            Some(entry.clone())
        })
    }

    pub fn attester(&self, address: &Address) -> Option<AttesterEntry> {
        self.keys().attesters.get(address).map(|(entry, _)| entry.clone())
    }

    /// Checks whether the keystore lists this attester, wherever its key is.
    pub fn holds(&self, address: &Address) -> bool {
        self.keys().attesters.contains_key(address)
    }

    /// Returns the accounts that may pay for this attester's L1 transactions, in order of preference.
    pub fn publishers_of(&self, attester: &Address) -> Vec<Address> {
        self.attester(attester).map(|entry| entry.publishers.to_vec()).unwrap_or_default()
    }

    /// Returns the addresses of all publishers, in ascending order.
    pub fn publishers(&self) -> Vec<Address> {
        self.keys().publishers.keys().copied().collect()
    }

    pub fn reload_status(&self) -> ReloadStatus {
        self.reload_status.lock().clone()
    }

    /// Signs a granted duty. It recomputes the root from the payload, signs, verifies the signer's address, and writes a line to
    /// the outlet record.
    ///
    /// The same grant yields the same signature, even after a failover or restart. To ensure this, the signature of a remote
    /// signer or a hardware module is recorded in the log before it is returned, and is reused from then on.
    ///
    /// # Errors
    /// [`SignError`], in which case no signature has been released.
    pub async fn sign(&self, grant: Grant, deadline: Instant) -> Result<SignedDuty, SignError> {
        let typed_data = typed_data::of_vote(grant.payload());
        self.sign_with_typed_data(grant, typed_data.as_deref(), &Requester::default(), deadline).await
    }

    /// Signs a granted duty for an official node, like [`Keystore::sign`].
    ///
    /// The log holds only the digest of the node's EIP-712 `typed_data`, so the original is passed unchanged to a remote signer.
    /// The response is accepted only if it signs the granted root.
    ///
    /// # Errors
    /// [`SignError`], in which case no signature has been released.
    pub async fn sign_with_typed_data(
        &self,
        grant: Grant,
        typed_data: Option<&str>,
        requester: &Requester,
        deadline: Instant,
    ) -> Result<SignedDuty, SignError> {
        let address = grant.duty().attester;
        let keys = self.keys();
        let remote = match signer(&keys, address)? {
            Signer::Deterministic(key) => return self.sign_locally(key, &grant),
            Signer::Remote(remote) => Some(remote),
            Signer::InModule(_) => None,
        };
        self.check(&grant)?;
        let grant = Arc::new(grant);
        let urgency = Urgency::DutyOrTransaction;
        let request =
            DeviceRequest { address, root: *grant.root(), grant: Some(Arc::clone(&grant)), requester, urgency, deadline };
        let message = RemoteMessage { hash: grant.payload().message_hash(), typed_data: typed_data.map(str::to_owned) };
        let signature = match remote {
            Some(remote) => self.sign_remotely(remote, message, request).await?,
            None => self.sign_in_module(request).await?,
        };
        let is_own = requester.kind == RequesterKind::Replica;
        let deadline = if is_own { deadline.max(Instant::now() + MIN_RECORD_TIMEOUT) } else { deadline };
        self.release(&grant, record(&grant, signature, deadline).await?)
    }

    /// Signs a message that is not a duty, such as an authentication challenge. Nothing is written to the outlet record for it.
    ///
    /// # Errors
    /// [`SignError`], in which case no signature has been released.
    pub async fn sign_non_duty(
        &self,
        non_duty_grant: NonDutyGrant,
        typed_data: Option<&str>,
        requester: &Requester,
        deadline: Instant,
    ) -> Result<Signature, SignError> {
        let message @ (NonDutyMessage::Authentication(hash) | NonDutyMessage::Transactions(hash)) = non_duty_grant.message();
        let root = message.root(self.target_rollup().chain_id, non_duty_grant.rollup());
        let address = non_duty_grant.attester();
        let request = DeviceRequest { address, root, grant: None, requester, urgency: Urgency::of_message(&message), deadline };
        match signer(&self.keys(), address)? {
            Signer::Deterministic(key) => key.sign(&root).map_err(|error| local_sign_error(key, &error)),
            Signer::InModule(_) => self.sign_in_module(request).await,
            Signer::Remote(remote) => {
                self.sign_remotely(remote, RemoteMessage { hash, typed_data: typed_data.map(str::to_owned) }, request).await
            }
        }
    }

    /// Writes a line to the outlet record for a signature that is about to be gossiped.
    ///
    /// # Errors
    /// [`OutletError`], in which case the signature must not be sent.
    pub fn record_gossip(&self, accounted: &AccountedSignature) -> Result<(), OutletError> {
        self.outlets.gossip(accounted)
    }

    /// Signs a batch of grants as [`Keystore::sign`] does, and returns the results in the order of the grants.
    ///
    /// Local keys sign in parallel on all cores, and all other requests run concurrently. The calling thread is blocked
    /// during local signing, which takes about 0.1 ms of one core for each signature.
    pub async fn sign_all(&self, grants: Vec<Grant>, deadline: Instant) -> Vec<Result<SignedDuty, SignError>> {
        let duties: Vec<Duty> = grants.iter().map(|grant| *grant.duty()).collect();
        let keys = self.keys();
        let (mut answers, mut here, mut there) = (Vec::new(), Vec::new(), Vec::new());
        for (place, grant) in grants.into_iter().enumerate() {
            match signer(&keys, grant.duty().attester) {
                Ok(Signer::Deterministic(key)) => here.push((place, grant, key)),
                Ok(Signer::Remote(_) | Signer::InModule(_)) => there.push((place, grant)),
                Err(error) => answers.push((place, Err(error))),
            }
        }
        answers.extend(self.sign_all_locally(here));
        let asked = there.into_iter().map(|(place, grant)| async move { (place, self.sign(grant, deadline).await) });
        answers.extend(join_all(asked).await);
        answers.sort_unstable_by_key(|(place, _)| *place);
        for (duty, (_, answer)) in duties.into_iter().zip(&answers) {
            self.failed.note(duty, answer.as_ref().err());
        }
        answers.into_iter().map(|(_, answer)| answer).collect()
    }

    fn sign_all_locally(&self, grants: Vec<BatchItem<'_>>) -> Vec<(usize, Result<SignedDuty, SignError>)> {
        let sign_each = |grants: Vec<BatchItem<'_>>| -> Vec<_> {
            grants.into_iter().map(|(place, grant, key)| (place, self.sign_locally(key, &grant))).collect()
        };
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        let share = grants.len().div_ceil(cores).max(SIGNATURES_PER_THREAD_MIN);
        let mut grants = grants.into_iter();
        std::thread::scope(|scope| {
            let mut shares = Vec::new();
            while grants.len() > share {
                let own = grants.by_ref().take(share).collect();
                shares.push(scope.spawn(move || sign_each(own)));
            }
            // The calling thread signs the last chunk of the batch itself.
            let mut answers = sign_each(grants.collect());
            for share in shares {
                answers.extend(share.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
            }
            answers
        })
    }

    /// Signs a grant with a local key. If the log already holds a signature that another replica obtained from a remote signer,
    /// returns that signature instead (safety rule R18).
    fn sign_locally(&self, key: &Key, grant: &Grant) -> Result<SignedDuty, SignError> {
        self.check(grant)?;
        let signature = match grant.recorded() {
            Some(recorded) => recorded,
            None => key.sign(grant.root()).map_err(|error| local_sign_error(key, &error))?,
        };
        self.release(grant, signature)
    }

    /// Checks that the grant's payload matches the duty's kind and slot, is for this chain, and has the granted root.
    fn check(&self, grant: &Grant) -> Result<(), SignError> {
        let (duty, granted, payload) = (*grant.duty(), *grant.root(), grant.payload());
        if (payload.kind(), payload.slot()) != (duty.kind, duty.slot) {
            return Err(SignError::Payload { duty });
        }
        self.check_chain(payload)?;
        let computed = payload.signing_root();
        if computed == granted { Ok(()) } else { Err(SignError::Root { duty, granted, computed }) }
    }

    /// Writes the signature to the outlet record and then returns it, so that no signature leaves the keystore unrecorded.
    fn release(&self, grant: &Grant, signature: Signature) -> Result<SignedDuty, SignError> {
        let (duty, root) = (*grant.duty(), *grant.root());
        let recorded = self.outlets.signature(grant, &signature);
        recorded.or_else(|error| if planted(Fault::OutletUnrecorded) { Ok(()) } else { Err(error) })?;
        Ok(SignedDuty { duty, root, signature, payload: Arc::clone(grant.payload()) })
    }

    /// Rejects a vote for a different chain or rollup than the keystore is bound to. Only vote payloads state these explicitly,
    /// so all other payloads pass.
    fn check_chain(&self, payload: &DutyPayload) -> Result<(), SignError> {
        let TargetRollup { chain_id, rollup } = self.target_rollup();
        let (found, instance) = match payload {
            DutyPayload::GovernanceVote(signal) => (signal.chain_id, signal.instance),
            DutyPayload::SlashingVote(vote) => (vote.chain_id, rollup),
            DutyPayload::Block(_)
            | DutyPayload::Checkpoint(_)
            | DutyPayload::Attestation(_)
            | DutyPayload::Bundle(_)
            | DutyPayload::Opaque(_) => {
                return Ok(());
            }
        };
        if (found, instance) == (chain_id, rollup) || planted(Fault::VoteOfOtherChain) {
            return Ok(());
        }
        Err(SignError::OtherChain { found, instance, chain_id, rollup })
    }

    /// Signs the L1 transaction of a recorded attempt to publish a bundle. The transaction calls `aggregate3([propose])` on
    /// Multicall3 and commits to the checkpoint's blobs. The same attempt always gives the same content.
    ///
    /// # Errors
    /// [`SignError`], in which case no transaction has been released.
    pub async fn sign_attempt(
        &self,
        grant: AttemptGrant,
        parts: TransactionParts,
        deadline: Instant,
    ) -> Result<SignedTransaction, SignError> {
        let unsigned = transaction::build_bundle(self.target_rollup(), grant.attempt(), grant.bundle(), parts)?;
        self.sign_transaction(grant.attempt(), unsigned, deadline).await
    }

    /// Signs the L1 transaction of a recorded attempt with a proposer's calls, such as a bundle with votes. The same attempt
    /// always gives the same content.
    ///
    /// # Errors
    /// [`SignError`], in which case no transaction has been released.
    pub async fn sign_calls(
        &self,
        grant: AttemptGrant,
        parts: &CallParts,
        deadline: Instant,
    ) -> Result<SignedTransaction, SignError> {
        let bound = (grant.bundle().map(Arc::as_ref), grant.votes());
        let unsigned = transaction::build_calls(self.target_rollup(), grant.attempt(), bound, parts)?;
        self.sign_transaction(grant.attempt(), unsigned, deadline).await
    }

    /// Signs the L1 transaction of a recorded cancellation, a zero-value transfer from the publisher to itself. It carries a blob
    /// of zeros if the transaction that it replaces had blobs.
    ///
    /// # Errors
    /// [`SignError`], in which case no transaction has been released.
    pub async fn sign_cancellation(&self, grant: AttemptGrant, deadline: Instant) -> Result<SignedTransaction, SignError> {
        let unsigned = transaction::build_cancellation(self.target_rollup(), grant.attempt())?;
        self.sign_transaction(grant.attempt(), unsigned, deadline).await
    }

    /// Signs the root of a transaction with a sender's key.
    pub(crate) async fn sign_as_sender(
        &self,
        key: &SenderKey,
        root: SigningRoot,
        login: &str,
        deadline: Instant,
    ) -> Result<Signature, SignError> {
        match key {
            SenderKey::Local(key) => key.sign(&root).map_err(|error| local_sign_error(key, &error)),
            SenderKey::InModule(address) => self.sign_transaction_in_module(*address, root, login, deadline).await,
        }
    }

    async fn sign_transaction(
        &self,
        attempt: &RecordedAttempt,
        unsigned: UnsignedTransaction,
        deadline: Instant,
    ) -> Result<SignedTransaction, SignError> {
        let request = &attempt.request;
        let keys = self.keys();
        let key = keys.publishers.get(&request.publisher).ok_or(SignError::NoKey { address: request.publisher })?;
        let content = unsigned.root();
        let signature = self.sign_as_sender(key, content, &Requester::default().name, deadline).await?;
        let signed = unsigned.signed(&signature, attempt);
        let place = AttemptIdentity {
            publisher: request.publisher,
            nonce: request.nonce,
            attempt: attempt.number,
            slot: request.slot,
            root: attempt.root.as_ref(),
            content: matches!(key, SenderKey::InModule(_)).then_some(content),
        };
        // Write to the outlet record first, so that no transaction leaves the keystore unrecorded.
        self.outlets.transaction(&place, signed.hash)?;
        Ok(signed)
    }

    fn target_rollup(&self) -> TargetRollup {
        TargetRollup { chain_id: self.outlets.context.chain_id, rollup: self.outlets.context.rollup }
    }
}

impl fmt::Debug for Keystore {
    /// Leaves out the queues, because a remote signer's URL may contain credentials.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Keystore").field("keys", &self.keys).finish_non_exhaustive()
    }
}

fn signer(keys: &KeySet, address: Address) -> Result<&Signer, SignError> {
    keys.attesters.get(&address).map(|(_, signer)| signer).ok_or(SignError::NoKey { address })
}

fn local_sign_error(key: &Key, error: &LocalKeyError) -> SignError {
    SignError::Signer { address: key.address(), reason: error.to_string() }
}

/// Returns the duty's first signature in the log, after recording `signature` if there is none yet (safety rule R18).
async fn record(grant: &Grant, signature: Signature, deadline: Instant) -> Result<Signature, SignError> {
    if let Some(recorded) = grant.recorded() {
        return Ok(recorded);
    }
    let unrecorded = UnrecordedSignature::verified(grant, signature)
        .map_err(|error| SignError::Signer { address: grant.duty().attester, reason: error.to_string() })?;
    unrecorded.record(deadline).await.map_err(|error| SignError::Unrecorded(Box::new(error)))
}
