//! Runs one rehearsal from the start of the release to the removal of all files.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::{Context, Result};
use ollin_consensus::{Duty, DutyKind, SigningLog};
use ollin_drop_in::{RefusalSummary, ReleaseCheck, database_name};
use ollin_protocol::multicall::MULTICALL3;
use ollin_protocol::official::{Family, RollupEip712Type};
use ollin_protocol::units::Slot;

use crate::cleanup::Cleanup;
use crate::driver::{DriverReply, DriverRequest, InventedMessage, NodeSetup, ReleaseDriver, ReleaseFacts};
use crate::invented_l1::{CHAIN_ID, CURRENT_SLOT, GOVERNANCE_PROPOSER, ROLLUP, SLASHING_PROPOSER, SLOT_DURATION_SECS};
use crate::relay::RelayedPort;
use crate::release::{NodeRelease, ReleaseHost, ThisMachine};
use crate::replica::{LOGIN, ThrowAwayReplica, open_log, wait_until};
use crate::report::{RehearsalReport, StepResult, StepRow};
use crate::rival::TakenDuty;
use crate::step::{LostClaimReaction, RehearsalStep, StepObservation};

const FIRST_ROW: &str = "packages";

struct RehearsalSession {
    driver: ReleaseDriver,
    log: Option<SigningLog>,
    schema_version: Option<i32>,
    rows: Vec<StepRow>,
    /// The name of the row that is unknown if the rehearsal ends now.
    current_row: &'static str,
    /// The ports' refusals up to the end of the last step.
    refusals: Vec<RefusalSummary>,
}

/// Rehearses a release that `host` has. If `stop` completes first, the current step is unknown for the reason that it returns.
pub async fn rehearse(release: &NodeRelease, host: &dyn ReleaseHost, stop: impl Future<Output = String>) -> RehearsalReport {
    Box::pin(try_rehearse(release, host, stop)).await.unwrap_or_else(|error| {
        RehearsalReport::new(None, vec![StepRow::new(FIRST_ROW, StepResult::Unknown, &format!("{error:#}"))])
    })
}

async fn try_rehearse(
    release: &NodeRelease,
    host: &dyn ReleaseHost,
    stop: impl Future<Output = String>,
) -> Result<RehearsalReport> {
    let directory = tempfile::Builder::new().prefix("ollin-rehearsal-").permissions(PermissionsExt::from_mode(0o700)).tempdir();
    let directory = directory.context("no temporary folder can be created, so set TMPDIR")?;
    let path = directory.path().to_str().context("TMPDIR is not UTF-8: name another folder")?;
    let removal = Cleanup::schedule(&ThisMachine, &["rm", "-rf", "--", path])?;
    let driver = ReleaseDriver::start(release, host).context(release.requirements())?;
    let mut session = RehearsalSession {
        driver,
        log: None,
        schema_version: None,
        rows: Vec::new(),
        current_row: FIRST_ROW,
        refusals: Vec::new(),
    };
    let obstacle = tokio::select! {
        ended = session.run(release, directory.path()) => ended.err().map(|error| format!("{error:#}")),
        reason = stop => Some(reason),
    };
    session.rows.extend(obstacle.map(|reason| StepRow::new(session.current_row, StepResult::Unknown, &reason)));
    session.driver.close().await;
    if let Some(log) = session.log {
        log.shutdown().await;
    }
    removal.run().await;
    Ok(RehearsalReport::new(session.schema_version, session.rows))
}

impl RehearsalSession {
    async fn run(&mut self, release: &NodeRelease, directory: &Path) -> Result<()> {
        let facts = self.driver.load().await.context(release.requirements())?;
        let version = *self.schema_version.insert(facts.schema_version);
        let family =
            Family::of_schema(version).with_context(|| format!("the schema version is {version}, expected at least 1"))?;
        self.rows.extend([StepRow::passed(FIRST_ROW), judge_duty_types(&facts), judge_statements(&facts)]);
        self.current_row = "throw-away replica";
        let log = self.log.insert(open_log(directory).await?);
        let replica = ThrowAwayReplica::start(log, directory, family, version).await?;
        let mut not_passed = Vec::new();
        for step in RehearsalStep::all() {
            if not_passed.iter().any(|earlier| step.needs(*earlier)) {
                continue;
            }
            self.current_row = step.name();
            let row = step.judge(family, &self.perform(step, &replica).await?);
            if row.result != StepResult::Passed {
                not_passed.push(step);
            }
            self.rows.push(row);
        }
        Ok(())
    }

    async fn perform(&mut self, step: RehearsalStep, replica: &ThrowAwayReplica) -> Result<StepObservation> {
        let (request, duty) = request_and_duty(step, replica);
        if let (RehearsalStep::LostClaim(taken), Some(duty)) = (step, duty) {
            return self.lose_claim(taken, &request, duty, replica).await;
        }
        let gives_back = step == RehearsalStep::GiveBack;
        let (DriverReply { exception, .. }, refusals) = self.call(step, &request, replica).await?;
        let record = || replica.log.drop_in().record(duty.as_ref()?);
        let is_recorded =
            || record().is_some_and(|record| if gives_back { record.given_back } else { record.signature.is_some() });
        if record().is_some() && refusals.is_empty() && (gives_back || exception.is_none()) {
            wait_until(is_recorded).await;
        }
        // After the start, bytes at the database port may belong to a cleanup in the background.
        let port = if step == RehearsalStep::Start { RelayedPort::Database } else { RelayedPort::Signer };
        let has_reached_replica = record().is_some() || self.driver.relay.reached.contains(&port);
        Ok(StepObservation { exception, refusals, has_reached_replica, is_recorded: is_recorded(), reaction: None })
    }

    async fn lose_claim(
        &mut self,
        taken: TakenDuty,
        request: &DriverRequest<'_>,
        duty: Duty,
        replica: &ThrowAwayReplica,
    ) -> Result<StepObservation> {
        taken.prepare(replica, duty).await.context("the throw-away replica cannot give the duty to another node")?;
        let holder = || replica.log.drop_in().record(&duty).and_then(|record| record.holder);
        let earlier_holder = holder();
        let (DriverReply { exception, value }, refusals) = self.call(RehearsalStep::LostClaim(taken), request, replica).await?;
        let reached = &self.driver.relay.reached;
        let reaction = if holder() != earlier_holder {
            Some(LostClaimReaction::TookOver)
        } else if reached.contains(&RelayedPort::Signer) {
            Some(LostClaimReaction::AskedSigner)
        } else {
            (value == true).then_some(LostClaimReaction::Yielded)
        };
        let has_reached_replica = reached.contains(&RelayedPort::Database);
        Ok(StepObservation { exception, refusals, has_reached_replica, is_recorded: false, reaction })
    }

    /// Sends a step's request, and returns the reply with the refusals that the ports have given meanwhile.
    async fn call(
        &mut self,
        step: RehearsalStep,
        request: &DriverRequest<'_>,
        replica: &ThrowAwayReplica,
    ) -> Result<(DriverReply, Vec<RefusalSummary>)> {
        self.driver.relay.routes.clone_from(&replica.addresses);
        if step == RehearsalStep::GiveBack {
            self.driver.relay.routes.remove(&RelayedPort::Signer);
        }
        self.driver.relay.reached.clear();
        let reply = self.driver.call(request).await;
        let refusals = self.new_refusals(replica);
        match reply {
            Ok(reply) => Ok((reply, refusals)),
            Err(error) if refusals.is_empty() => Err(error),
            // A release that crashes after a refusal is judged by that refusal.
            Err(error) => {
                self.rows.push(step.judge(replica.family, &StepObservation { refusals, ..StepObservation::default() }));
                Err(error)
            }
        }
    }

    fn new_refusals(&mut self, replica: &ThrowAwayReplica) -> Vec<RefusalSummary> {
        let earlier = std::mem::replace(&mut self.refusals, replica.activity.snapshot().refusals);
        let is_new = |now: &&RefusalSummary| !earlier.iter().any(|then| then.reason == now.reason && then.count == now.count);
        self.refusals.iter().filter(is_new).cloned().collect()
    }
}

/// Returns the request that performs a step, and the duty that the release then claims.
fn request_and_duty(step: RehearsalStep, replica: &ThrowAwayReplica) -> (DriverRequest<'_>, Option<Duty>) {
    let slot = CURRENT_SLOT.saturating_add(replica.family.slots_ahead());
    let message = |duty_type, primary_type: Option<RollupEip712Type>, slot: Slot| InventedMessage {
        duty_type,
        primary_type: primary_type.map(RollupEip712Type::name),
        slot: slot.get(),
        variant: u8::from(step == RehearsalStep::LostClaim(TakenDuty::OtherMessage)),
    };
    let message_of = |Duty { kind, slot, .. }| message(kind.official_name(), RollupEip712Type::for_duty(kind), slot);
    let sign = |duty| (DriverRequest::Sign(message_of(duty)), Some(duty));
    let sign_unclaimed = |primary_type| (DriverRequest::Sign(message(step.name(), primary_type, slot)), None);
    let contested = Duty { slot: slot.saturating_sub(1), kind: DutyKind::FIRST_BLOCK, attester: replica.attester };
    match step {
        RehearsalStep::Keystore => (DriverRequest::LoadKeystore(node_setup(replica)), None),
        RehearsalStep::Start => (DriverRequest::Start, None),
        RehearsalStep::Duty(kind) => sign(Duty { slot, kind, attester: replica.attester }),
        RehearsalStep::AttachedTransactions => sign_unclaimed(Some(RollupEip712Type::SignedTxs)),
        RehearsalStep::PeerChallenge => sign_unclaimed(None),
        RehearsalStep::BlobTransaction => (DriverRequest::SignTransaction { to: MULTICALL3 }, None),
        RehearsalStep::GiveBack => sign(contested),
        RehearsalStep::LostClaim(_) => (DriverRequest::SignOrYield(message_of(contested)), Some(contested)),
        RehearsalStep::Stop => (DriverRequest::Stop, None),
    }
}

fn node_setup(replica: &ThrowAwayReplica) -> NodeSetup<'_> {
    NodeSetup {
        database: database_name(replica.log.cluster_id()),
        login: LOGIN,
        secret: &replica.secret,
        attester: replica.attester,
        publisher: replica.publisher,
        chain_id: CHAIN_ID,
        rollup: ROLLUP,
        governance_proposer: GOVERNANCE_PROPOSER,
        slashing_proposer: SLASHING_PROPOSER,
        slot_duration: SLOT_DURATION_SECS,
        signs_rollup_types: replica.family.signs_rollup_types(),
    }
}

fn judge_duty_types(facts: &ReleaseFacts) -> StepRow {
    let unknown = facts.duty_types.iter().filter(|name| RehearsalStep::all().all(|step| step.name() != *name));
    row_of_faults("kinds of duty", unknown.map(|name| format!("Ollin does not know {name}")))
}

/// Judges the texts of the statements, because a release may have one that no step makes it send.
fn judge_statements(facts: &ReleaseFacts) -> StepRow {
    let check = ReleaseCheck::of(&facts.schema_source);
    if !check.supported && check.statements.iter().all(|statement| statement.fault.is_none()) {
        return StepRow::new("statements", StepResult::Unknown, &check.faults.join("; "));
    }
    let statements = check.statements.into_iter();
    row_of_faults(
        "statements",
        statements.filter_map(|statement| Some(format!("{} is not understood: {}", statement.name, statement.fault?))),
    )
}

fn row_of_faults(name: &'static str, faults: impl Iterator<Item = String>) -> StepRow {
    let faults = Vec::from_iter(faults).join("; ");
    if faults.is_empty() { StepRow::passed(name) } else { StepRow::new(name, StepResult::Failed, &faults) }
}
