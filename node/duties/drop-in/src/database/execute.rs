//! Executes the recognised SQL statements against the signing log.
//!
//! No `DELETE` removes slashing protection. Records are removed only when the watermark passes them.

use ollin_consensus::LoginName;

use super::column::DutyColumn;
use super::error::SqlError;
use super::harmless::HarmlessStatement;
use super::parameters::ParameterReader;
use super::row;
use super::schemas::NodeSchemas;
use super::session::{Portal, StatementResult};
use super::statement::Statement;
use crate::claim_service::{ClaimService, InsertResponse, RequestError};
use crate::companion::AnswerKind;
use crate::login_keys::AllowedKeys;

/// The maximum number of recent duties that are scanned to answer a monitoring query from Aztec's high-availability guide. A
/// whole committee has about 3,000 duties per hour.
const MAX_LISTED_DUTIES: usize = 20_000;
const NOTHING_DELETED: StatementResult = StatementResult::Done("DELETE 0");

/// Executes a companion's health probe, which succeeds only while this replica would accept an `INSERT`.
pub(super) async fn probe(service: &ClaimService, schemas: &NodeSchemas, portal: &Portal) -> Result<StatementResult, SqlError> {
    service.availability().map_err(RequestError::from)?;
    execute(service, schemas, portal, (None, &AllowedKeys::All)).await
}

/// Executes a statement for the client that has logged in as `login`, and may use `keys`.
pub(super) async fn execute(
    service: &ClaimService,
    schemas: &NodeSchemas,
    portal: &Portal,
    (login, keys): (Option<LoginName>, &AllowedKeys),
) -> Result<StatementResult, SqlError> {
    let (family, parameters) = (portal.family, ParameterReader::new(portal.statement.parameters(), &portal.values));
    let schema = || schemas.of(login.as_ref().map(ToString::to_string).as_deref(), family);
    let own_duties = || service.latest_duties(MAX_LISTED_DUTIES, keys);
    service.can_finish().map_err(RequestError::from)?;
    if !matches!(*portal.statement, Statement::Insert { .. } | Statement::Harmless(_)) {
        keys.require_listed().map_err(RequestError::from)?;
    }
    Ok(match &*portal.statement {
        Statement::Insert { returned, .. } => {
            let mut asked = parameters.insert()?;
            service.record_rollup(login.clone(), asked.rollup);
            asked.insert.login = login;
            let checkpoint_number = asked.numbers.get(&DutyColumn::CheckpointNumber).copied();
            let InsertResponse { outcome, kind } = service.insert(asked.rollup, &asked.insert, checkpoint_number, keys).await?;
            let rows = vec![row::inserted(returned, &asked, &outcome, service.now_ms())];
            match kind {
                AnswerKind::Final => StatementResult::Rows(rows),
                AnswerKind::Delayed => StatementResult::DelayedRows(rows),
                AnswerKind::LocalRefusal | AnswerKind::AccountList => StatementResult::LocallyRefusedRows(rows),
            }
        }
        Statement::Update(_) => {
            let signature = parameters.signature()?;
            let is_taken = service.update(parameters.held()?, signature, login.as_ref(), keys).await?;
            StatementResult::Done(if is_taken { "UPDATE 1" } else { "UPDATE 0" })
        }
        Statement::GiveBack(_) => {
            let is_free = service.give_back(parameters.held()?, login.as_ref(), keys).await?;
            if is_free { StatementResult::Done("DELETE 1") } else { NOTHING_DELETED }
        }
        Statement::DeleteOtherRollups(_) => {
            service.record_rollup(login, parameters.rollup()?);
            let selected = service.select_rollup(parameters.rollup()?).await.map_err(RequestError::from)?;
            selected.map(|_| NOTHING_DELETED).map_err(RequestError::from)?
        }
        Statement::DeleteStuck(_) => {
            // A node sends this cleanup statement every two slots even without duties, so it serves as a heartbeat.
            service.record_heartbeat(parameters.node()?, login, parameters.cleanup_period());
            NOTHING_DELETED
        }
        Statement::DeleteOld(_) => NOTHING_DELETED,
        Statement::SchemaVersion => {
            service.record_start(login.clone());
            column(&[schema().version])
        }
        Statement::Migrations => column(&schema().migrations),
        Statement::Begin => return Err(SqlError::ReadOnly),
        Statement::LatestDuties => StatementResult::Rows(row::latest(&own_duties())),
        Statement::DutiesByNode => StatementResult::Rows(row::by_node(&own_duties(), service.now_ms())),
        Statement::Constant(_, value) => column(&[value]),
        Statement::Harmless(harmless) => match *harmless {
            HarmlessStatement::Empty => StatementResult::Empty,
            HarmlessStatement::Command(tag) => StatementResult::Done(tag),
            HarmlessStatement::Values(_) | HarmlessStatement::Tables => {
                StatementResult::Rows(harmless.rows(&row::timestamp(service.now_ms()).unwrap_or_default()))
            }
        },
    })
}

fn column(values: &[impl ToString]) -> StatementResult {
    StatementResult::Rows(values.iter().map(|value| vec![Some(value.to_string())]).collect())
}
