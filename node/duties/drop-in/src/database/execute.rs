//! Executes the recognised SQL statements against the signing log.
//!
//! No `DELETE` removes slashing protection. Records are removed only when the watermark passes them.

use alloy_primitives::Address;
use ollin_consensus::LoginName;
use ollin_protocol::official::Family;

use super::column::DutyColumn;
use super::error::SqlError;
use super::harmless::HarmlessStatement;
use super::parameters::ParameterReader;
use super::row;
use super::schemas::NodeSchemas;
use super::session::{Portal, StatementResult};
use super::statement::Statement;
use crate::login_keys::AllowedKeys;
use crate::signing_service::{InsertOutcome, ReplicaUnavailable, SelectedRollup, SigningService};

/// The maximum number of recent duties that are scanned to answer a monitoring query from Aztec's high-availability guide. A
/// whole committee has about 3,000 duties per hour.
const MAX_LISTED_DUTIES: usize = 20_000;
const NOTHING_DELETED: StatementResult = StatementResult::Done("DELETE 0");

/// Executes a companion's health probe, which succeeds only while this replica would accept an `INSERT`.
pub(super) async fn probe(service: &SigningService, schemas: &NodeSchemas, portal: &Portal) -> Result<StatementResult, SqlError> {
    service.availability()?;
    execute(service, schemas, portal, (None, &AllowedKeys::All)).await
}

/// Executes a statement for the client that has logged in as `login`, and may use `keys`.
pub(super) async fn execute(
    service: &SigningService,
    schemas: &NodeSchemas,
    portal: &Portal,
    (login, keys): (Option<LoginName>, &AllowedKeys),
) -> Result<StatementResult, SqlError> {
    let (family, parameters) = (portal.family, ParameterReader::new(portal.statement.parameters(), &portal.values));
    let schema = || schemas.of(login.as_ref().map(ToString::to_string).as_deref(), family);
    let own_duties = || service.latest_duties(MAX_LISTED_DUTIES, keys);
    service.can_finish()?;
    if !matches!(*portal.statement, Statement::Insert { .. } | Statement::Harmless(_)) {
        keys.require_listed()?;
    }
    Ok(match &*portal.statement {
        Statement::Insert { returned, .. } => {
            let mut asked = parameters.insert()?;
            asked.insert.login = login;
            if let Err(refusal) = keys.require(asked.insert.duty.attester) {
                let refused = service.refuse_insert(&asked.insert, &refusal);
                return Ok(StatementResult::LocallyRefusedRows(vec![row::inserted(
                    returned,
                    &asked,
                    &refused,
                    service.now_ms(),
                )]));
            }
            let rollup = select_rollup(service, asked.rollup).await?;
            service.admit_insert(&rollup, &asked.insert.token)?;
            let checkpoint_number = asked.numbers.get(&DutyColumn::CheckpointNumber).copied();
            let delay = service.standby_delay(&rollup, &asked.insert, checkpoint_number);
            let inserted = service.insert(&rollup, &asked.insert, delay.unwrap_or_default()).await?;
            if let (InsertOutcome::Granted, Some(number)) = (&inserted, checkpoint_number) {
                service.record_checkpoint(&rollup, &asked.insert, number);
            }
            let rows = vec![row::inserted(returned, &asked, &inserted, service.now_ms())];
            match delay {
                // This replica may have halted during the wait.
                Some(_) => service.can_finish().map(|()| StatementResult::DelayedRows(rows))?,
                None => StatementResult::Rows(rows),
            }
        }
        Statement::Update(_) => {
            let (signature, held) = (parameters.signature()?, parameters.held()?);
            keys.require(held.duty.attester)?;
            let rollup = select_rollup(service, held.rollup).await?;
            let is_taken = service.update(&rollup, held.duty, signature).await?;
            if is_taken {
                service.record_completion(&rollup, held.duty, held.token, login.as_ref());
            } else {
                // If this replica has halted meanwhile, it cannot tell whether the signature may be used. Report it as
                // unavailable, so that a companion may try another replica.
                service.log.ready().map_err(ReplicaUnavailable::from)?;
            }
            // A 4.x node still uses its signature after `UPDATE 0`. Only an error makes it discard the signature.
            if !is_taken && family == Family::V4 && rollup.log.is_withdrawn(&held.duty) {
                return Err(SqlError::Withdrawn(held.duty));
            }
            StatementResult::Done(if is_taken { "UPDATE 1" } else { "UPDATE 0" })
        }
        Statement::GiveBack(_) => {
            let held = parameters.held()?;
            keys.require(held.duty.attester)?;
            let rollup = select_rollup(service, held.rollup).await?;
            let is_free = service.give_back(&rollup, held.duty, held.token, login).await?;
            if is_free { StatementResult::Done("DELETE 1") } else { NOTHING_DELETED }
        }
        Statement::DeleteOtherRollups(_) => select_rollup(service, parameters.rollup()?).await.map(|_| NOTHING_DELETED)?,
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

async fn select_rollup(service: &SigningService, address: Address) -> Result<SelectedRollup, SqlError> {
    Ok(service.select_rollup(address).await??)
}

fn column(values: &[impl ToString]) -> StatementResult {
    StatementResult::Rows(values.iter().map(|value| vec![Some(value.to_string())]).collect())
}
