//! Executes the recognised SQL statements against the signing log.
//!
//! No `DELETE` removes slashing protection. Records are removed only when the watermark passes them.

use alloy_primitives::Address;
use ollin_protocol::official::Family;

use super::error::SqlError;
use super::harmless::Harmless;
use super::parameters::Parameters;
use super::row;
use super::session::{Answer, Portal};
use super::statement::Statement;
use crate::desk::{Desk, Unavailable};

/// The maximum number of recent duties that the monitoring queries from Aztec's high-availability guide scan. A whole committee
/// has about 3,000 duties per hour.
const LISTED: usize = 20_000;
const NOTHING_DELETED: Answer = Answer::Done("DELETE 0");

/// Executes a companion's health probe, which succeeds only while this replica would accept an `INSERT`.
pub(super) async fn probe(desk: &Desk, portal: &Portal) -> Result<Answer, SqlError> {
    desk.availability()?;
    execute(desk, portal).await
}

pub(super) async fn execute(desk: &Desk, portal: &Portal) -> Result<Answer, SqlError> {
    let (family, mut parameters) = (portal.family, Parameters::new(&portal.values));
    desk.can_finish()?;
    Ok(match &portal.statement {
        Statement::Insert => {
            let asked = parameters.insert(family)?;
            require_rollup(desk, asked.rollup)?;
            desk.takes_insert(&asked.insert.token)?;
            let inserted = desk.insert(&asked.insert).await?;
            Answer::Rows(vec![row::inserted(&asked, &inserted, desk.now_ms())])
        }
        Statement::Update => {
            let (signature, held) = (parameters.signature()?, parameters.held()?);
            let is_taken = held.rollup == desk.chain()?.rollup && desk.update(held.duty, signature).await?;
            if !is_taken {
                // If this replica has halted meanwhile, it cannot tell whether the signature may be used. Report it as
                // unavailable, so that a companion may try another replica.
                desk.log.ready().map_err(Unavailable::from)?;
            }
            // A 4.x node still uses its signature after `UPDATE 0`. Only an error makes it discard the signature.
            if !is_taken && family == Family::V4 && desk.log.is_withdrawn(&held.duty) {
                return Err(SqlError::Withdrawn(held.duty));
            }
            Answer::Done(if is_taken { "UPDATE 1" } else { "UPDATE 0" })
        }
        Statement::GiveBack => {
            let held = parameters.held()?;
            let is_free = held.rollup == desk.chain()?.rollup && desk.give_back(held.duty, held.token).await?;
            if is_free { Answer::Done("DELETE 1") } else { NOTHING_DELETED }
        }
        Statement::DeleteOtherRollups => require_rollup(desk, parameters.rollup()?).map(|()| NOTHING_DELETED)?,
        Statement::DeleteStuck => {
            // A node sends this cleanup statement every two slots even without duties, so it serves as a heartbeat.
            desk.hear(&parameters.node()?);
            NOTHING_DELETED
        }
        Statement::DeleteOld => NOTHING_DELETED,
        Statement::SchemaVersion => column(&[&family.schema_version().to_string()]),
        Statement::Migrations => column(match family {
            Family::V4 => &["1_initial-schema"],
            Family::V5 => &["1_initial-schema", "2_add-checkpoint-number"],
        }),
        Statement::Begin => return Err(SqlError::ReadOnly),
        Statement::LatestDuties => Answer::Rows(row::latest(&desk.log.latest(LISTED))),
        Statement::DutiesByNode => Answer::Rows(row::by_node(&desk.log.latest(LISTED), desk.now_ms())),
        Statement::Constant(_, value) => column(&[value]),
        Statement::Harmless(harmless) => match **harmless {
            Harmless::Empty => Answer::Empty,
            Harmless::Command(tag) => Answer::Done(tag),
            Harmless::Values(_) | Harmless::Tables => {
                Answer::Rows(harmless.rows(&row::timestamp(desk.now_ms()).unwrap_or_default()))
            }
        },
    })
}

fn require_rollup(desk: &Desk, found: Address) -> Result<(), SqlError> {
    let bound = desk.chain()?.rollup;
    if found == bound { Ok(()) } else { Err(SqlError::OtherRollup { found, bound }) }
}

fn column(values: &[&str]) -> Answer {
    Answer::Rows(values.iter().map(|value| vec![Some((*value).to_owned())]).collect())
}
