//! The errors of the database port, and their mapping to PostgreSQL's SQLSTATE codes.

use ollin_consensus::DropInRefusal;
use ollin_protocol::official::Family;
use pgwire::messages::PgWireBackendMessage;
use pgwire::messages::response::ErrorResponse;

use super::classifier::StatementFault;
use crate::claim_service::RequestError;
use crate::client_kind::ClientKind;
use crate::login_keys::KeyRefusal;

/// The SQLSTATE that signals to a companion that this replica is unavailable, so that it may try another replica.
pub(crate) const ASK_ELSEWHERE: &str = "57P03";
pub(crate) const TOO_MANY_CONNECTIONS: &str = "53300";
pub(crate) const WRONG_PASSWORD: &str = "28P01";
/// The SQLSTATE with which a companion rejects a request from another companion.
pub(crate) const NOT_A_REPLICA: &str = "08004";

/// An error with which the database port rejects a statement or a connection.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SqlError {
    #[error(
        "Ollin answers the statements of official nodes of {family}, and this is not one of them: {beginning} ({fault}). \
         Check the node's release with `ollin node check`"
    )]
    UnknownNodeStatement { family: Family, beginning: String, fault: StatementFault },
    #[error("Ollin is no SQL database, and answers little beyond the statements of official nodes; not this one: {beginning}")]
    UnsupportedStatement { beginning: String },
    #[error("results are sent as text, not in the binary format")]
    BinaryResults,
    #[error("{column}: expected {rule}")]
    Parameter { column: &'static str, rule: &'static str },
    #[error("{found} parameters, expected {expected}")]
    Count { found: usize, expected: usize },
    #[error(transparent)]
    Request(#[from] RequestError),
    #[error("no transaction can be started here: nothing in the signing log can be migrated or dropped")]
    ReadOnly,
    #[error(transparent)]
    DropIn(#[from] DropInRefusal),
    #[error("wrong user or password: they must match a line of OLLIN_PORTS_SECRET_FILE")]
    Login,
    #[error("this port demands TLS: add sslmode=verify-full to the URL")]
    NoTls,
    #[error(
        "the database here is {name}, and another was asked for: compare the node's URL and its companion's OLLIN_DATABASE_NAME with \
         `ollin status --verbose`, and see that each host name leads to one cluster only"
    )]
    OtherDatabase { name: String },
    #[error("more than {limit} connections: lower VALIDATOR_HA_POOL_MAX")]
    TooManyConnections { limit: usize },
    #[error("more than {limit} connections of this login: lower VALIDATOR_HA_POOL_MAX, and give each node its own login")]
    TooManyConnectionsOfLogin { limit: usize },
    #[error("a frame of {bytes} bytes, expected at most {limit}")]
    Frame { bytes: usize, limit: usize },
    #[error("a statement did not end with Sync or Query within 5 s: a companion forwards only whole statements")]
    PartialRequest,
    #[error("this is a companion: OLLIN_REPLICA_HOSTS and OLLIN_REPLICA_DATABASE_PORT must name the replicas")]
    CompanionAsksCompanion,
    #[error("{0}")]
    NoReplicaAccepts(String),
    #[error("{0}")]
    NoReplicaAnswers(String),
    #[error("{0}")]
    Protocol(&'static str),
}

impl SqlError {
    pub(crate) const NO_FRAME: Self = Self::Protocol("not a valid frame of the PostgreSQL protocol, version 3");
    pub(crate) const NO_QUERY: Self = Self::Protocol("unexpected frame outside a query");

    /// Returns the short reason code under which the status and the metrics count this error.
    pub(super) const fn reason(&self) -> &'static str {
        self.class().1
    }

    /// Builds the `ErrorResponse` frame for this error. `severity` is `FATAL` if the connection is about to be closed, and
    /// `ERROR` otherwise.
    pub(crate) fn response(&self, severity: &str, client: ClientKind) -> PgWireBackendMessage {
        let message = self.to_string();
        let hint = matches!(self, Self::UnknownNodeStatement { .. } | Self::UnsupportedStatement { .. })
            .then_some((b'H', "`ollin duties list` shows what is signed"));
        let fields = [(b'S', severity), (b'V', severity), (b'C', self.code(client)), (b'M', &message)].into_iter().chain(hint);
        PgWireBackendMessage::ErrorResponse(ErrorResponse::new(fields.map(|(code, text)| (code, text.to_owned())).collect()))
    }

    /// Returns the SQLSTATE error code to send. If this replica is unavailable, a companion gets a distinct code so that it can
    /// try another replica.
    fn code(&self, client: ClientKind) -> &'static str {
        let is_unavailable = matches!(self, Self::Request(error) if error.answer_kind().is_none());
        if is_unavailable && client == ClientKind::Companion { ASK_ELSEWHERE } else { self.class().0 }
    }

    /// Returns this error's SQLSTATE for a client other than a companion, and the reason code under which the status and the
    /// metrics count it.
    const fn class(&self) -> (&'static str, &'static str) {
        match self {
            Self::UnknownNodeStatement { .. } => ("0A000", "statement"),
            Self::Parameter { .. } | Self::Count { .. } => ("22023", "parameters"),
            Self::Request(RequestError::OtherRollup(_)) => ("42501", "other_rollup"),
            Self::Request(RequestError::Key(_)) => ("42501", KeyRefusal::REASON),
            Self::UnsupportedStatement { .. } => ("0A000", "other_statement"),
            Self::BinaryResults => ("22023", "other_statement"),
            Self::ReadOnly => ("25006", "other_statement"),
            Self::Request(RequestError::Unavailable(_) | RequestError::Log(_)) | Self::DropIn(_) => ("55000", "unavailable"),
            Self::Request(RequestError::Withdrawn(_)) => ("55000", "closed"),
            Self::Login => (WRONG_PASSWORD, "login"),
            Self::NoTls => ("28000", "login"),
            Self::OtherDatabase { .. } => ("3D000", "other_database"),
            Self::TooManyConnections { .. } | Self::TooManyConnectionsOfLogin { .. } => (TOO_MANY_CONNECTIONS, "connections"),
            Self::Frame { .. } | Self::PartialRequest | Self::Protocol(_) => ("08P01", "protocol"),
            Self::CompanionAsksCompanion => (NOT_A_REPLICA, "login"),
            Self::NoReplicaAccepts(_) => ("08001", "unanswered"),
            Self::NoReplicaAnswers(_) => (ASK_ELSEWHERE, "unanswered"),
        }
    }
}
