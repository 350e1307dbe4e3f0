//! Lets unmodified official Aztec nodes sign through Ollin's signing log ("drop-in" mode).
//!
//! In their high-availability setup, official nodes coordinate through a shared PostgreSQL database and can sign at a Web3Signer.
//! Each replica imitates both: the database port speaks PostgreSQL's protocol, and the signer port speaks Web3Signer's JSON-RPC.
//!
//! A node signs one duty in these steps:
//!
//! 1. [`Ports`] accepts the node's connection. A replica that cannot serve its cluster closes the ports.
//! 2. `database` checks the node's secret and parses its `INSERT`, which names the duty and the message hash.
//! 3. The [`ClaimService`] claims the duty in the signing log. If the claim is granted, the node gets a row
//!    with `is_new` set, which permits it to sign.
//! 4. The node signs with its own key, or calls the signer port. There, `signer` parses the call, and the signing service checks
//!    that the log binds the message before it passes the grant to the keystore.
//! 5. The node reports the signature with an `UPDATE`. The claim service validates it and responds, and `SignatureRecorder`
//!    writes it to the log in the background.
//!
//! [`Companion`] is a separate process that runs beside a node. It offers the same two ports, and retries each request at the
//! replicas until one gives a final response.
//!
//! Invariants:
//!
//! - A node is permitted to sign, and a key is used for a duty, only with an [`ollin_consensus::Grant`].
//! - A statement that permits signing is accepted only if every part of it is understood.
//! - With a login keys file, a request for a key of another login is refused before it reaches the signing log or the keystore.
//! - The preference for a healthy node (`standby`) only delays a claim.
//! - No SQL statement removes slashing protection.
//! - A replica of a quick cluster waits less than four seconds in total for one request, and any replica less than its companion.
//! - A running replica never closes a node's idle connection at the database port, because that crashes a 4.x node.
//! - No secret appears in an error or a log line.
//!
//! `ollin-consensus` decides the claims, `ollin-keystore` holds the keys, and the caller supplies the current time.

#![cfg_attr(test, allow(clippy::disallowed_methods))]

mod activity;
mod claim_service;
mod client_kind;
mod companion;
mod config;
mod database;
mod drain;
mod exchange;
mod l1_prices;
mod listener;
mod liveness;
mod login_keys;
mod memo;
mod node_events;
mod node_report;
mod ports;
mod secrets;
mod signer;
mod signing_service;
mod standby;
mod stated_ids;

pub use activity::{NodeLastSeen, PortActivity, PortActivitySnapshot, RefusalSummary};
pub use claim_service::{
    ClaimContext, ClaimService, FinalRefusal, HeldDuty, InsertOutcome, InsertRequest, InsertResponse, ReplicaUnavailable,
    RequestError, SignatureRecorder, UnknownRollup,
};
pub use companion::{
    AnswerKind, Companion, CompanionConfig, CompanionError, ForwardFailure, InvalidReplicaHost, LONGEST_WAIT, ProbeOutcome,
    RenderMetrics, ReplicaFailure, ReplicaHost, ReplicaRating, RequestRouter, RoutedRequest, keep_probing,
};
pub use config::{PortsConfig, PortsError};
pub use database::{CheckedStatement, ReleaseCheck, SchemaFileError, StatementMeaning, database_name, is_known_column};
pub use drain::DRAIN_TIMEOUT;
pub use l1_prices::ExceededCeiling;
pub use liveness::{NodeLiveness, UnservedAttesters};
pub use login_keys::{AllowedKeys, KeyRefusal, LoginKeysError, LoginMismatch, report_absent_ports};
pub use node_report::NodeProblem;
pub use ollin_keystore::{FeeCeiling, FeeCeilings, SpendingLimits, TransactionCap};
pub use ports::Ports;
pub use secrets::signer_token;
pub use signing_service::{ConnectedL1, PortsContext, PortsL1};
pub use standby::{NodeTimetable, StandbyReason};
pub use stated_ids::{SharedId, SharedLogin};
