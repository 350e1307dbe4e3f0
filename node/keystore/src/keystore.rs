//! The keys of one replica, bound to one chain and rollup, and the ways to use them.

use std::collections::BTreeMap;
use std::num::NonZero;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use alloy_primitives::Address;
use futures::future::join_all;
use ollin_consensus::{Accounted, AttemptGrant, CommandError, Duty, Grant, NoDuty, RecordedAttempt, Waiver};
use ollin_planted::{Fault, planted};
use ollin_protocol::payload::DutyPayload;
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{ReplicaId, SigningRoot};
use parking_lot::Mutex;

use crate::attester::AttesterEntry;
use crate::fault::KeystoreError;
use crate::file::{self, UnboundKeystore};
use crate::key::{Key, KeyError};
use crate::outlet::{OutletContext, OutletError, OutletRecord, Outlets, TransactionPlace};
use crate::remote::{self, Asking, RemoteError, RemoteSigner};
use crate::signer::Signer;
use crate::transaction::{self, Bound, SignedTransaction, TransactionError, TransactionParts, Unsigned};

/// Fewer signatures are not worth a thread.
const SHARE_MIN: usize = 16;

/// Keys, reachable by grants only.
#[derive(Debug)]
pub struct Keystore {
    pub(crate) attesters: BTreeMap<Address, (AttesterEntry, Signer)>,
    pub(crate) publishers: BTreeMap<Address, Key>,
    /// Made when a remote signer is first asked.
    pub(crate) client: OnceLock<reqwest::Client>,
    /// By attester: in how many looks in a row its remote signer could not have signed, and why.
    pub(crate) unreachable: Mutex<BTreeMap<Address, (u32, String)>>,
    pub(crate) outlets: Outlets,
}

/// A signature with what it is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signed {
    /// The duty.
    pub duty: Duty,
    /// The root that was signed.
    pub root: SigningRoot,
    /// The signature.
    pub signature: Signature,
    /// The payload as the log holds it.
    pub payload: Arc<DutyPayload>,
}

/// A granted duty of a batch, its place there, and the key that signs it.
type Placed<'a> = (usize, Grant, &'a Key);

/// Why nothing was signed. Asking again cures only what [`SignError::may_pass`] names.
#[derive(Debug, thiserror::Error)]
pub enum SignError {
    /// This replica has no key of that address: its keystore differs from the one that the cluster was created with.
    #[error("the keystore holds no key of {address}")]
    NoKey {
        /// Whose key is missing.
        address: Address,
    },
    /// The payload is not one of the duty: a fault of the program or of the log.
    #[error("the granted payload is not one of the duty: {duty}")]
    Payload {
        /// The duty.
        duty: Duty,
    },
    /// The payload has another root than the one that was granted: a fault of the program or of the log.
    #[error("the payload's root is {computed}, granted is {granted}: {duty}")]
    Root {
        /// The duty.
        duty: Duty,
        /// The root that the log binds.
        granted: SigningRoot,
        /// The root computed here.
        computed: SigningRoot,
    },
    /// A vote of another chain or rollup than this keystore is bound to.
    #[error("the vote is for rollup {instance} on chain {found}, this keystore is bound to rollup {rollup} on chain {chain_id}")]
    OtherChain {
        /// The vote's L1 chain id.
        found: u64,
        /// The vote's rollup.
        instance: Address,
        /// The bound L1 chain id.
        chain_id: u64,
        /// The bound rollup.
        rollup: Address,
    },
    /// The attempt and the parts given for it are no transaction.
    #[error("no transaction")]
    Transaction(#[from] TransactionError),
    /// The signer did not do what a signer does.
    #[error("signer failure for {address}: {reason}")]
    Signer {
        /// Whose key it was.
        address: Address,
        /// What went wrong.
        reason: String,
    },
    /// A remote signer gave no signature.
    #[error("the remote signer of {address} gave no signature: {reason}")]
    NoAnswer {
        /// Whose key it holds.
        address: Address,
        /// What happened instead.
        reason: String,
    },
    /// A signature of a remote signer is not known to be recorded, and so did not leave.
    #[error("the signature is not recorded: {0}")]
    Unrecorded(#[source] Box<CommandError>),
    /// The outlet record did not take the line: what is not recorded does not leave.
    #[error(transparent)]
    Outlet(#[from] OutletError),
}

impl SignError {
    /// Whether the duty may be claimed and signed again.
    pub const fn may_pass(&self) -> bool {
        matches!(self, Self::NoAnswer { .. } | Self::Unrecorded(_))
    }
}

impl UnboundKeystore {
    /// Ties the keys to one replica, chain and rollup. `record` is where everything that leaves is written, if anywhere.
    pub fn bind(self, replica: ReplicaId, chain_id: u64, rollup: Address, record: Option<OutletRecord>) -> Keystore {
        let context = OutletContext { replica, chain_id, rollup };
        let outlets = Outlets { context, record };
        Keystore {
            attesters: self.attesters,
            publishers: self.publishers,
            client: OnceLock::new(),
            unreachable: Mutex::default(),
            outlets,
        }
    }
}

impl Keystore {
    /// Reads a keystore file, or a directory of them.
    ///
    /// # Errors
    /// [`KeystoreError`] with every fault found.
    pub fn load(path: &Path) -> Result<UnboundKeystore, KeystoreError> {
        file::load(path)
    }

    /// No keys at all: for a witness, which signs nothing.
    pub fn without_keys() -> UnboundKeystore {
        UnboundKeystore::default()
    }

    /// All attesters, by address.
    pub fn attesters(&self) -> impl Iterator<Item = &AttesterEntry> {
        self.attesters.values().map(|(entry, _)| entry)
    }

    /// The attester of that address.
    pub fn attester(&self, address: &Address) -> Option<&AttesterEntry> {
        self.attesters.get(address).map(|(entry, _)| entry)
    }

    /// Whether that attester's key is here.
    pub fn holds(&self, address: &Address) -> bool {
        self.attesters.contains_key(address)
    }

    /// The accounts that may pay for that attester, in order of preference.
    pub fn publishers_of(&self, attester: &Address) -> &[Address] {
        self.attester(attester).map_or(&[], |entry| &entry.publishers)
    }

    /// All accounts that pay, by address.
    pub fn publishers(&self) -> Vec<Address> {
        self.publishers.keys().copied().collect()
    }

    /// Signs what was granted: computes the root from the payload again, signs, recovers the signer, writes the outlet line.
    /// The same grant, given again after a failover or a restart, leads to the same signature: a remote signer's is recorded in the log
    /// before it is returned, and not asked for again.
    ///
    /// # Errors
    /// [`SignError`]; then nothing has left.
    pub async fn sign(&self, grant: Grant, deadline: Instant) -> Result<Signed, SignError> {
        self.sign_as_asked(grant, None, deadline).await
    }

    /// The same for an official node. The log holds only the digest of its `typed_data`, which a remote signer gets as it came; a
    /// signature of anything but the granted root is not taken from there.
    ///
    /// # Errors
    /// [`SignError`]; then nothing has left.
    pub async fn sign_as_asked(&self, grant: Grant, typed_data: Option<&str>, deadline: Instant) -> Result<Signed, SignError> {
        match self.signer(grant.duty().attester)? {
            Signer::Deterministic(key) => self.sign_here(key, &grant),
            Signer::Varying(remote) => self.sign_there(remote, &grant, typed_data, deadline).await,
        }
    }

    /// Signs what is no duty, and so has no line in the outlet record.
    ///
    /// # Errors
    /// [`SignError`]; then nothing has left.
    pub async fn sign_waived(&self, waiver: Waiver, typed_data: Option<&str>, deadline: Instant) -> Result<Signature, SignError> {
        let Bound { chain_id, rollup } = self.bound();
        let message @ (NoDuty::Authentication(hash) | NoDuty::Transactions(hash)) = waiver.message();
        let root = message.root(chain_id, rollup);
        match self.signer(waiver.attester())? {
            Signer::Deterministic(key) => key.sign(&root).map_err(|error| failed(key, &error)),
            Signer::Varying(remote) => {
                let signed =
                    remote.sign_waived(self.client.get_or_init(remote::client), Asking { root, hash, typed_data }, deadline);
                signed.await.map_err(|error| not_signed(remote.address, &error))
            }
        }
    }

    /// Writes the outlet record's line of a signature that is about to be gossiped.
    ///
    /// # Errors
    /// [`OutletError`]; the signature must not be sent then.
    pub fn record_gossip(&self, accounted: &Accounted) -> Result<(), OutletError> {
        self.outlets.gossip(accounted)
    }

    /// Signs every grant of a batch, with the keys of this host on all cores, and all remote signers at once: the answers are in the
    /// order of the grants, each as [`Keystore::sign`] gives it. Blocks for as long as the own signatures take, some 0.1 ms of one core
    /// each.
    pub async fn sign_all(&self, grants: Vec<Grant>, deadline: Instant) -> Vec<Result<Signed, SignError>> {
        let (mut answers, mut here, mut there) = (Vec::new(), Vec::new(), Vec::new());
        for (place, grant) in grants.into_iter().enumerate() {
            match self.signer(grant.duty().attester) {
                Ok(Signer::Deterministic(key)) => here.push((place, grant, key)),
                Ok(Signer::Varying(remote)) => there.push((place, grant, remote)),
                Err(error) => answers.push((place, Err(error))),
            }
        }
        answers.extend(self.sign_all_here(here));
        let asked = there
            .into_iter()
            .map(|(place, grant, remote)| async move { (place, self.sign_there(remote, &grant, None, deadline).await) });
        answers.extend(join_all(asked).await);
        answers.sort_unstable_by_key(|(place, _)| *place);
        answers.into_iter().map(|(_, answer)| answer).collect()
    }

    fn sign_all_here(&self, grants: Vec<Placed<'_>>) -> Vec<(usize, Result<Signed, SignError>)> {
        let sign_each = |grants: Vec<Placed<'_>>| -> Vec<_> {
            grants.into_iter().map(|(place, grant, key)| (place, self.sign_here(key, &grant))).collect()
        };
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        let share = grants.len().div_ceil(cores).max(SHARE_MIN);
        let mut grants = grants.into_iter();
        std::thread::scope(|scope| {
            let mut shares = Vec::new();
            while grants.len() > share {
                let own = grants.by_ref().take(share).collect();
                shares.push(scope.spawn(move || sign_each(own)));
            }
            // The last share is this thread's.
            let mut answers = sign_each(grants.collect());
            for share in shares {
                answers.extend(share.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
            }
            answers
        })
    }

    fn signer(&self, address: Address) -> Result<&Signer, SignError> {
        self.attesters.get(&address).map(|(_, signer)| signer).ok_or(SignError::NoKey { address })
    }

    /// A replica that holds the key itself releases what another one's remote signer has signed first (safety rule R18).
    fn sign_here(&self, key: &Key, grant: &Grant) -> Result<Signed, SignError> {
        self.check(grant)?;
        let signature = match grant.recorded() {
            Some(recorded) => recorded,
            None => key.sign(grant.root()).map_err(|error| failed(key, &error))?,
        };
        self.release(grant, signature)
    }

    /// Releases the signature that the log holds for the duty, which is asked for only if there is none.
    async fn sign_there(
        &self,
        remote: &RemoteSigner,
        grant: &Grant,
        typed_data: Option<&str>,
        deadline: Instant,
    ) -> Result<Signed, SignError> {
        self.check(grant)?;
        let recorded = match grant.recorded() {
            Some(recorded) => recorded,
            None => {
                let client = self.client.get_or_init(remote::client);
                let signed = remote.sign(client, grant, typed_data, deadline).await;
                let unrecorded = signed.map_err(|error| not_signed(remote.address, &error))?;
                let recorded = unrecorded.record(deadline).await;
                recorded.map_err(|error| SignError::Unrecorded(Box::new(error)))?
            }
        };
        self.release(grant, recorded)
    }

    /// Whether the payload is the duty's, and has the root that was granted.
    fn check(&self, grant: &Grant) -> Result<(), SignError> {
        let (duty, granted, payload) = (*grant.duty(), *grant.root(), grant.payload());
        if (payload.kind(), payload.slot()) != (duty.kind, duty.slot) {
            return Err(SignError::Payload { duty });
        }
        self.check_chain(payload)?;
        let computed = payload.signing_root();
        if computed == granted { Ok(()) } else { Err(SignError::Root { duty, granted, computed }) }
    }

    /// Before a signature is returned: what leaves has its line.
    fn release(&self, grant: &Grant, signature: Signature) -> Result<Signed, SignError> {
        let (duty, root) = (*grant.duty(), *grant.root());
        let recorded = self.outlets.signature(&duty, &root, &signature);
        recorded.or_else(|error| if planted(Fault::OutletUnrecorded) { Ok(()) } else { Err(error) })?;
        Ok(Signed { duty, root, signature, payload: Arc::clone(grant.payload()) })
    }

    /// Votes name their chain and rollup in the clear: one for another chain or rollup is not ours to cast.
    fn check_chain(&self, payload: &DutyPayload) -> Result<(), SignError> {
        let Bound { chain_id, rollup } = self.bound();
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

    /// Signs a recorded bundle: `aggregate3([propose])` to Multicall3, committing to the checkpoint's blobs.
    /// The same attempt always gives the same bytes.
    ///
    /// # Errors
    /// [`SignError`]; then nothing has left.
    pub fn sign_attempt(&self, grant: AttemptGrant, parts: TransactionParts) -> Result<SignedTransaction, SignError> {
        let unsigned = transaction::of_bundle(self.bound(), grant.attempt(), grant.bundle(), parts)?;
        self.sign_transaction(grant.attempt(), unsigned)
    }

    /// Signs a recorded cancellation: nothing to oneself, with a blob of zeros where the nonce held blobs.
    ///
    /// # Errors
    /// [`SignError`]; then nothing has left.
    pub fn sign_cancellation(&self, grant: AttemptGrant) -> Result<SignedTransaction, SignError> {
        let unsigned = transaction::of_cancellation(self.bound(), grant.attempt())?;
        self.sign_transaction(grant.attempt(), unsigned)
    }

    fn sign_transaction(&self, attempt: &RecordedAttempt, unsigned: Unsigned) -> Result<SignedTransaction, SignError> {
        let request = &attempt.request;
        let key = self.publishers.get(&request.publisher).ok_or(SignError::NoKey { address: request.publisher })?;
        let signature = key.sign(&unsigned.root()).map_err(|error| failed(key, &error))?;
        let signed = unsigned.signed(&signature, attempt);
        let place = TransactionPlace {
            publisher: request.publisher,
            nonce: request.nonce,
            attempt: attempt.number,
            slot: request.slot,
            root: attempt.root.as_ref(),
        };
        // Before it is returned: what leaves has its line.
        self.outlets.transaction(&place, signed.hash)?;
        Ok(signed)
    }

    fn bound(&self) -> Bound {
        Bound { chain_id: self.outlets.context.chain_id, rollup: self.outlets.context.rollup }
    }
}

fn failed(key: &Key, error: &KeyError) -> SignError {
    SignError::Signer { address: key.address(), reason: error.to_string() }
}

fn not_signed(address: Address, error: &RemoteError) -> SignError {
    let reason = error.to_string();
    match error {
        RemoteError::Vote | RemoteError::Form(_) | RemoteError::Signer(_) => SignError::Signer { address, reason },
        RemoteError::Timeout
        | RemoteError::Transport { .. }
        | RemoteError::NoJsonRpc { .. }
        | RemoteError::TooLarge { .. }
        | RemoteError::Refused { .. } => SignError::NoAnswer { address, reason },
    }
}
