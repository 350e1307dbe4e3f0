//! The signing service, which adds the keys and L1 to the claim service. It is independent of the protocol that carries the requests.

mod l1;
mod large_fees;
mod last_known;
mod sign;
mod transaction_context;

use std::path::PathBuf;
use std::sync::Arc;

use ollin_consensus::SigningLog;
use ollin_keystore::{Keystore, SpendingLedger};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use crate::activity::PortActivity;
use crate::claim_service::{ClaimContext, ClaimService, SignatureRecorder};
use crate::drain::LastUse;
pub use l1::{ConnectedL1, PortsL1};
pub(crate) use sign::{MessageToSign, SignRequestError};
use transaction_context::L1Readings;

/// The components of the replica that the ports need beyond the signing log and the clock.
pub struct PortsContext {
    /// The caps on the official nodes' L1 transactions, and what those have cost so far.
    pub spending: Arc<SpendingLedger>,
    pub l1: Arc<dyn PortsL1>,
    /// This replica's keystore, or `None` if the keys stay on the official nodes.
    pub keystore: Option<Arc<Keystore>>,
    /// True if nodes of versions 5 and 6 may have any hash signed with `eth_sign` (`OLLIN_ALLOW_ETH_SIGN`).
    pub allows_eth_sign: bool,
    pub data_directory: PathBuf,
}

/// The service that signs for official nodes. All connections share it.
pub(crate) struct SigningService {
    pub(crate) claims: ClaimService,
    pub(crate) log: SigningLog,
    pub(crate) parts: PortsContext,
    pub(crate) activity: PortActivity,
    /// A signal on which the signer port closes its connections. It fires repeatedly for as long as this replica cannot sign.
    pub(crate) cannot_sign: Notify,
    /// A signal on which the nodes are judged at once, so that the status never shows open ports without that judgement.
    pub(crate) ports_opened: Notify,
    /// The time at which a client other than a companion last used the database port. It determines how long shutdown waits.
    pub(crate) last_use: LastUse,
    pub(crate) stop: CancellationToken,
    l1_readings: L1Readings,
}

impl SigningService {
    pub(crate) fn new(
        context: ClaimContext,
        parts: PortsContext,
        activity: PortActivity,
        stop: CancellationToken,
    ) -> (Self, SignatureRecorder) {
        let log = context.log.clone();
        let (claims, recorder) = ClaimService::new(context, activity.clone(), stop.clone());
        let service = Self {
            claims,
            log,
            parts,
            activity,
            cannot_sign: Notify::new(),
            ports_opened: Notify::new(),
            last_use: LastUse::default(),
            stop,
            l1_readings: L1Readings::default(),
        };
        (service, recorder)
    }
}
