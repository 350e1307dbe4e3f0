//! What the admin port asks of the running replica.

mod duties;
mod members;

use std::time::{Duration, Instant};

use ollin_consensus::{Binding, CommandError, CreateError, LogError, SigningLog, UpgradeRefusal, Upgraded};
use ollin_evidence::listen;
use ollin_journal::missed::MissedFeed;
use ollin_keystore::Keystore;
use ollin_l1::L1;
use ollin_lead::{Answer, Ask, Chain, LeadHandle};
use ollin_protocol::units::{ReplicaId, Slot};
use ollin_rpc::{AdminCommand, ClusterCreated, CommandRefused, CreateOrder, LeadershipOrder, OrderDone, RulesUpgraded};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// Code of a creation that found a replica missing.
const UNREACHABLE: &str = "unreachable";
/// How long a creation waits for replicas that do not answer yet.
const ANSWER_DEADLINE: Duration = Duration::from_secs(20);
/// Pause between asking them.
const ANSWER_EVERY: Duration = Duration::from_millis(500);

/// Serves admin commands until `shutdown`.
pub(crate) async fn serve(
    log: SigningLog,
    chain: Option<Chain>,
    leadership: LeadHandle,
    missed: MissedFeed,
    mut commands: mpsc::Receiver<AdminCommand>,
    shutdown: CancellationToken,
) {
    loop {
        let command = tokio::select! {
            () = shutdown.cancelled() => return,
            command = commands.recv() => command,
        };
        match command {
            Some(AdminCommand::Leadership { order, reply }) => {
                // It may wait for its moment in the slot; one that takes it back, or asks for the same again, must not wait for it.
                let (log, leadership) = (log.clone(), leadership.clone());
                tokio::spawn(async move {
                    // Whoever asked may have gone; the outcome is in the status.
                    let _ = reply.send(carry_out(&log, &leadership, order).await);
                });
            }
            Some(AdminCommand::CreateCluster { order, reply }) => {
                let outcome = create_when_all_answer(&log, chain.as_ref(), &order).await;
                if let Err(refused) = &outcome {
                    tracing::warn!(reason = %refused, "cluster not created");
                }
                // Whoever asked may have gone; the outcome is in the log and in the status.
                let _ = reply.send(outcome);
            }
            Some(AdminCommand::Duties { request, reply }) => {
                let sources = duties::Sources { log: &log, chain: chain.as_ref(), missed: &missed };
                let _ = reply.send(duties::answer(&sources, request).await);
            }
            Some(AdminCommand::Upgrade { reply }) => {
                // Whoever asked may have gone; the outcome is in the log and in the status.
                let _ = reply.send(upgrade(&log).await);
            }
            Some(AdminCommand::ChangeMembers { change, reply }) => {
                let outcome = members::change(&log, &leadership, change).await;
                // Whoever asked may have gone; the outcome is in the log and in the status.
                let _ = reply.send(outcome);
            }
            None => return,
        }
    }
}

async fn upgrade(log: &SigningLog) -> Result<RulesUpgraded, CommandRefused> {
    let Upgraded { version, already } = log.upgrade().await.map_err(|error| {
        tracing::warn!(%error, "the version of the rules is not raised");
        not_done(&error, UpgradeRefusal::code, "the version may have been raised, ask again")
    })?;
    Ok(RulesUpgraded { version: version.get(), already })
}

/// An order that any replica takes was not carried out. `if_unknown`: what to do where it may have been.
fn not_done<R: std::fmt::Display>(error: &LogError<R>, code: fn(&R) -> &'static str, if_unknown: &str) -> CommandRefused {
    match error {
        LogError::NotLeader { leader: Some(_) } => refused("not_leader", format!("{error}: ask again")),
        LogError::NotLeader { leader: None } => {
            let lasting = "most voters are down: start them, or, if they are lost for good, see `ollin cluster recover --help`";
            refused("not_leader", format!("{error}: ask again. If that lasts, {lasting}"))
        }
        LogError::Unknown { .. } => refused("unknown", format!("{error}: {if_unknown}")),
        LogError::Halted { .. } => refused("halted", error.to_string()),
        LogError::Refused(refusal) => refused(code(refusal), error.to_string()),
    }
}

fn proceed_without(log: &SigningLog, replica: ReplicaId) -> Answer {
    match log.proceed_without(replica) {
        Ok(()) => {
            let message = format!(
                "replica {replica} is not waited for any more. The slots that have begun are closed: the next ones are signed again. \
                 Keep replica {replica} from starting with its old disk, or bring it back by `ollin cluster heal {replica}`"
            );
            Answer::Done { leader: log.view().leader, still_leads: false, message }
        }
        Err(error) => Answer::Refused { code: "not_waiting".to_owned(), message: error.to_string() },
    }
}

async fn carry_out(log: &SigningLog, leadership: &LeadHandle, order: LeadershipOrder) -> Result<OrderDone, CommandRefused> {
    let answer = match order {
        LeadershipOrder::Transfer { to } => leadership.order(None, Ask::Transfer { to }).await,
        LeadershipOrder::Drain { replica, undo } => leadership.order(replica, Ask::Drain { undo }).await,
        LeadershipOrder::ProceedWithout { replica } => proceed_without(log, replica),
    };
    match answer {
        Answer::Done { leader, still_leads, message } => Ok(OrderDone { leader, still_leads, message }),
        Answer::Refused { code, message } => {
            tracing::warn!(?order, code, message, "order about leadership refused");
            Err(CommandRefused { code, message })
        }
    }
}

/// Replicas that were started together are not ready together: a creation waits for the slower ones.
async fn create_when_all_answer(
    log: &SigningLog,
    chain: Option<&Chain>,
    order: &CreateOrder,
) -> Result<ClusterCreated, CommandRefused> {
    let deadline = Instant::now() + ANSWER_DEADLINE;
    loop {
        match create(log, chain, order).await {
            Err(refused) if refused.code == UNREACHABLE && Instant::now() < deadline => {
                tracing::info!(reason = refused.message, "creation waits for all replicas");
                tokio::time::sleep(ANSWER_EVERY).await;
            }
            outcome => return outcome,
        }
    }
}

/// Creates the cluster: binds chain, rollup and the keystore's attesters, and writes the first floor (rules R7 and R9).
async fn create(log: &SigningLog, chain: Option<&Chain>, order: &CreateOrder) -> Result<ClusterCreated, CommandRefused> {
    let Some(Chain { l1, keystore, .. }) = chain.filter(|chain| chain.keystore.attesters().next().is_some()) else {
        let message =
            "this replica is a witness and holds no keys, or has no L1 yet: create the cluster through another one".to_owned();
        return Err(refused("witness", message));
    };
    let floor = begun_slot(l1).await?;
    let binding = binding(l1, keystore);
    let attesters = binding.attesters.keys().copied().collect();
    listen::listen(log, l1, &attesters, floor, order).await?;
    log.create_cluster(binding, floor).await.map_err(|error| refused(code(&error), error.to_string()))?;
    // The stop line of an import prevails over what was asked.
    let floor = log.view().floor.unwrap_or(floor);
    tracing::info!(%floor, attesters = attesters.len(), "cluster created");
    Ok(ClusterCreated { cluster_id: log.view().cluster_id, floor, attesters: attesters.into_iter().collect() })
}

/// The last slot that may have begun anywhere (rule R7).
pub(crate) async fn begun_slot(l1: &L1) -> Result<Slot, CommandRefused> {
    let head = l1.head().await.map_err(|error| refused("l1", format!("L1 cannot be read: {error}")))?;
    let schedule = l1.schedule();
    let now = ollin_clock::now().as_secs();
    ollin_clock::begun_slot(&schedule, now, head.timestamp).ok_or_else(|| {
        let message = format!(
            "the clock says {now} and the head of L1 {}: more than a slot apart. Set the clock, or wait until L1 follows",
            head.timestamp
        );
        refused("clock", message)
    })
}

/// What a new cluster is bound to: the chain and rollup that L1 names, and the keystore's attesters.
pub(crate) fn binding(l1: &L1, keystore: &Keystore) -> Binding {
    Binding::native(l1.constants().chain_id, l1.contracts().rollup, keystore.attesters().map(|entry| entry.address))
}

pub(crate) fn code(error: &CreateError) -> &'static str {
    match error {
        CreateError::Exists { .. } => "exists",
        CreateError::Unreachable { .. } => UNREACHABLE,
        CreateError::Recovering { .. } => "recovering",
        CreateError::NotElected { .. } => "not_elected",
        CreateError::Import(_) => "import",
        CreateError::Command(CommandError::Refused(_)) => "rejected",
        CreateError::Command(_) => "unknown",
        CreateError::Raft { .. } => "raft",
    }
}

fn refused(code: &str, message: String) -> CommandRefused {
    CommandRefused::new(code, message)
}
