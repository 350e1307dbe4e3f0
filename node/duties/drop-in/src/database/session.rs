//! Implements PostgreSQL's simple and extended query protocols as a state machine without IO.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use ollin_consensus::DropInRefusal;
use ollin_protocol::official::Family;
use pgwire::api::Type;
use pgwire::messages::data::{DataRow, FieldDescription, NoData, ParameterDescription, RowDescription};
use pgwire::messages::extendedquery::{
    Bind, BindComplete, CloseComplete, Describe, Parse, ParseComplete, TARGET_TYPE_BYTE_STATEMENT,
};
use pgwire::messages::response::{CommandComplete, EmptyQueryResponse, NoticeResponse, ReadyForQuery, TransactionStatus};
use pgwire::messages::{PgWireBackendMessage as Backend, PgWireFrontendMessage as Frontend};

use super::cache::StatementCache;
use super::classifier::StatementFault;
use super::error::SqlError;
use super::harmless::{HarmlessStatement, LoginNames, looks_like_node_statement};
use super::row::ResultRow;
use super::statement::Statement;
use crate::activity::excerpt;
use crate::client_kind::ClientKind;
use crate::companion::AnswerKind;

/// The maximum number of prepared statements per connection. Official nodes use only the unnamed statement.
const MAX_PREPARED_STATEMENTS: usize = 64;
const MAX_STATEMENT_NAME_BYTES: usize = 63;
/// The SQLSTATE of the notice that tells a companion to pass a refusal on only if no other replica serves the statement.
pub(crate) const LOCAL_REFUSAL_NOTICE: &str = "01000";
const NO_PORTAL: SqlError = SqlError::Protocol("nothing is bound to that portal");

/// The protocol state of one database connection, including its prepared statements and its portal.
pub(super) struct Session<'a> {
    statements: &'a StatementCache,
    client: ClientKind,
    names: LoginNames,
    prepared: BTreeMap<Option<String>, Arc<Statement>>,
    /// The portal (a statement with its parameter values) from the latest `Bind` message, and the portal's name. It can be
    /// executed only once.
    portal: Option<(Option<String>, Portal)>,
    mode: QueryMode,
}

/// A statement with its parameter values, ready to execute. PostgreSQL calls this a portal.
pub(super) struct Portal {
    pub(super) family: Family,
    pub(super) statement: Arc<Statement>,
    pub(super) values: Vec<Option<Bytes>>,
}

/// The caller's next step after the session has processed a PostgreSQL message. If that step is to execute a statement, or
/// processing failed, the caller must afterwards call [`Session::conclude`].
pub(super) enum SessionAction {
    Read,
    Execute(Portal),
    End,
}

pub(super) enum StatementResult {
    Rows(Vec<ResultRow>),
    /// The rows answer a node on standby. A companion is told so, because it would otherwise take this replica for slow.
    DelayedRows(Vec<ResultRow>),
    /// The rows refuse a claim because of this replica's own files. A companion is told so, and asks another replica.
    LocallyRefusedRows(Vec<ResultRow>),
    /// The statement returned no rows. The value is its command tag, such as `DELETE 0`.
    Done(&'static str),
    Empty,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum QueryMode {
    /// No frame has arrived since the last `ReadyForQuery`.
    Ready,
    Extended,
    /// A simple `Query` is in progress. It completes without a `Sync`.
    Simple,
    /// An error occurred, so all frames up to the next `Sync` are skipped.
    Failed,
}

impl<'a> Session<'a> {
    pub(super) const fn new(statements: &'a StatementCache, client: ClientKind, names: LoginNames) -> Self {
        Self { statements, client, names, prepared: BTreeMap::new(), portal: None, mode: QueryMode::Ready }
    }

    pub(super) fn is_between_requests(&self) -> bool {
        self.mode == QueryMode::Ready
    }

    pub(super) async fn step(
        &mut self,
        message: Frontend,
        family: Result<Family, DropInRefusal>,
        out: &mut Vec<Backend>,
    ) -> Result<SessionAction, SqlError> {
        if self.mode == QueryMode::Ready {
            self.mode = QueryMode::Extended;
        }
        match (message, self.mode) {
            (Frontend::Terminate(_), _) => return Ok(SessionAction::End),
            (Frontend::Sync(_), _) => self.ready(out),
            (Frontend::Flush(_), _) | (_, QueryMode::Failed) => {}
            (Frontend::Query(query), _) => {
                self.mode = QueryMode::Simple;
                let portal = Portal::new(family?, self.recognise(&query.query, family?).await?, Vec::new())?;
                out.extend(description(&portal.statement));
                return Ok(SessionAction::Execute(portal));
            }
            (Frontend::Parse(parse), _) => out.push(self.parse(parse, family?).await?),
            (Frontend::Bind(bind), _) => out.push(self.bind(bind, family?)?),
            (Frontend::Describe(describe), _) => self.describe(&describe, out)?,
            (Frontend::Execute(execute), _) => {
                return self
                    .portal
                    .take_if(|(name, _)| *name == execute.name)
                    .map(|(_, portal)| SessionAction::Execute(portal))
                    .ok_or(NO_PORTAL);
            }
            (Frontend::Close(close), _) => {
                if close.target_type == TARGET_TYPE_BYTE_STATEMENT {
                    self.prepared.remove(&close.name);
                }
                out.push(Backend::CloseComplete(CloseComplete::new()));
            }
            _ => return Err(SqlError::NO_QUERY),
        }
        Ok(SessionAction::Read)
    }

    pub(super) fn conclude(&mut self, outcome: Result<StatementResult, SqlError>, out: &mut Vec<Backend>) {
        let complete = |tag| Backend::CommandComplete(CommandComplete::new(tag));
        if self.client == ClientKind::Companion {
            out.extend(notice_for_companion(&outcome));
        }
        match &outcome {
            Ok(StatementResult::Rows(rows) | StatementResult::DelayedRows(rows) | StatementResult::LocallyRefusedRows(rows)) => {
                out.extend(rows.iter().map(data_row).chain([complete(format!("SELECT {}", rows.len()))]))
            }
            Ok(StatementResult::Done(tag)) => out.push(complete((*tag).to_owned())),
            Ok(StatementResult::Empty) => out.push(Backend::EmptyQueryResponse(EmptyQueryResponse::new())),
            Err(error) => out.push(error.response("ERROR", self.client)),
        }
        if self.mode == QueryMode::Simple {
            self.ready(out);
        } else if outcome.is_err() {
            self.mode = QueryMode::Failed;
        }
    }

    fn ready(&mut self, out: &mut Vec<Backend>) {
        (self.mode, self.portal) = (QueryMode::Ready, None);
        if self.client == ClientKind::Companion {
            // A companion pools its connections, so the next request may come from a different connection of the node.
            self.prepared.clear();
        }
        out.push(Backend::ReadyForQuery(ReadyForQuery::new(TransactionStatus::Idle)));
    }

    async fn parse(&mut self, parse: Parse, family: Family) -> Result<Backend, SqlError> {
        // Remove the old statement first, so that it does not stay prepared under this name if the new text is rejected.
        self.prepared.remove(&parse.name);
        if self.prepared.len() >= MAX_PREPARED_STATEMENTS
            || parse.name.as_ref().is_some_and(|name| name.len() > MAX_STATEMENT_NAME_BYTES)
        {
            return Err(SqlError::Protocol("too many prepared statements, or too long a name"));
        }
        self.prepared.insert(parse.name, self.recognise(&parse.query, family).await?);
        Ok(Backend::ParseComplete(ParseComplete::new()))
    }

    fn bind(&mut self, bind: Bind, family: Family) -> Result<Backend, SqlError> {
        let statement = self.statement(&bind.statement_name)?;
        let is_binary = |formats: &[i16]| formats.iter().any(|format| *format != 0);
        if statement.parameters().count() > 0
            && (is_binary(&bind.parameter_format_codes) || is_binary(&bind.result_column_format_codes))
        {
            return Err(SqlError::Parameter { column: "parameters and results", rule: "the text format, not the binary one" });
        }
        if is_binary(&bind.result_column_format_codes) && !statement.columns().is_empty() {
            return Err(SqlError::BinaryResults);
        }
        self.portal = Some((bind.portal_name, Portal::new(family, Arc::clone(statement), bind.parameters)?));
        Ok(Backend::BindComplete(BindComplete::new()))
    }

    fn describe(&self, describe: &Describe, out: &mut Vec<Backend>) -> Result<(), SqlError> {
        let statement = if describe.target_type == TARGET_TYPE_BYTE_STATEMENT {
            let statement = self.statement(&describe.name)?;
            out.push(Backend::ParameterDescription(ParameterDescription::new(vec![
                Type::TEXT.oid();
                statement.parameters().count()
            ])));
            statement
        } else {
            &self.portal.as_ref().filter(|(name, _)| *name == describe.name).ok_or(NO_PORTAL)?.1.statement
        };
        out.push(description(statement).unwrap_or(Backend::NoData(NoData::new())));
        Ok(())
    }

    fn statement(&self, name: &Option<String>) -> Result<&Arc<Statement>, SqlError> {
        self.prepared.get(name).ok_or(SqlError::Protocol("no statement of that name is prepared"))
    }

    async fn recognise(&self, text: &str, family: Family) -> Result<Arc<Statement>, SqlError> {
        let fault = match self.statements.classify(text).await {
            Ok(statement) if statement.fits(family) => return Ok(statement),
            Ok(_) => StatementFault::OtherFamily,
            Err(fault) => fault,
        };
        HarmlessStatement::of(text, &self.names).map(|harmless| Arc::new(Statement::Harmless(harmless))).ok_or_else(|| {
            let beginning = excerpt(text);
            if looks_like_node_statement(text) {
                SqlError::UnknownNodeStatement { family, beginning, fault }
            } else {
                SqlError::UnsupportedStatement { beginning }
            }
        })
    }
}

impl Portal {
    fn new(family: Family, statement: Arc<Statement>, values: Vec<Option<Bytes>>) -> Result<Self, SqlError> {
        let (found, expected) = (values.len(), statement.parameters().count());
        if found == expected { Ok(Self { family, statement, values }) } else { Err(SqlError::Count { found, expected }) }
    }
}

fn description(statement: &Statement) -> Option<Backend> {
    let field = |(name, kind): (&str, Type)| FieldDescription::new(name.to_owned(), 0, 0, kind.oid(), -1, -1, 0);
    let fields: Vec<_> = statement.columns().into_iter().map(field).collect();
    (!fields.is_empty()).then(|| Backend::RowDescription(RowDescription::new(fields)))
}

fn notice_for_companion(outcome: &Result<StatementResult, SqlError>) -> Option<Backend> {
    let local_refusal = (LOCAL_REFUSAL_NOTICE, "this refusal rests on one replica's files");
    let (code, message) = match outcome {
        Ok(StatementResult::DelayedRows(_)) => ("00000", "this node is on standby: see `ollin status --verbose`"),
        Ok(StatementResult::LocallyRefusedRows(_)) => local_refusal,
        Err(SqlError::Request(error)) if error.answer_kind() == Some(AnswerKind::LocalRefusal) => local_refusal,
        Ok(_) | Err(_) => return None,
    };
    let fields = [(b'S', "NOTICE"), (b'V', "NOTICE"), (b'C', code), (b'M', message)];
    Some(Backend::NoticeResponse(NoticeResponse::new(fields.map(|(code, text)| (code, text.to_owned())).into())))
}

fn data_row(row: &ResultRow) -> Backend {
    let mut bytes = BytesMut::new();
    for value in row {
        bytes.put_i32(value.as_ref().map_or(-1, |text| text.len().try_into().expect("a value has some hundred bytes")));
        bytes.put_slice(value.as_deref().unwrap_or_default().as_bytes());
    }
    Backend::DataRow(DataRow::new(bytes, row.len().try_into().expect("a row has up to 17 values")))
}
