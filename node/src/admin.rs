//! Carries out the commands that arrive on the admin port of a running replica.

mod attester;
mod create;
mod duties;
mod family;
mod members;
mod node_settings;
mod refusal;
mod sources;

use ollin_consensus::{SigningLog, UpgradeRefusal, Upgraded};
use ollin_lead::{Answer, Ask, LeadHandle};
use ollin_protocol::units::ReplicaId;
use ollin_schema::{AdminCommand, CommandRefused, LeadershipOrder, OrderDone, RulesUpgraded};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use refusal::not_done;
pub(crate) use sources::Sources;

/// Serves admin commands until `shutdown`.
pub(crate) async fn serve(
    sources: Sources,
    leadership: LeadHandle,
    mut commands: mpsc::Receiver<AdminCommand>,
    shutdown: CancellationToken,
) {
    let log = &sources.log;
    loop {
        let command = tokio::select! {
            () = shutdown.cancelled() => return,
            command = commands.recv() => command,
        };
        match command {
            Some(AdminCommand::Leadership { order, reply }) => {
                // // A hand-over may wait for a safe moment in the slot. It runs in its own task, so that a request that cancels
                // or repeats it is not blocked.
                let (log, leadership) = (log.clone(), leadership.clone());
                tokio::spawn(async move {
                    // // The client may have disconnected. The status still shows the outcome.
                    let _ = reply.send(carry_out(&log, &leadership, order).await);
                });
            }
            Some(AdminCommand::CreateCluster { order, reply }) => {
                let outcome = sources.create_when_all_answer(&order).await;
                if let Err(refused) = &outcome {
                    tracing::warn!(reason = %refused, "cluster not created");
                }
                // // The client may have disconnected. The log and the status still show the outcome.
                let _ = reply.send(outcome);
            }
            Some(AdminCommand::Duties { request, reply }) => {
                let _ = reply.send(duties::answer(&sources, request).await);
            }
            Some(AdminCommand::Upgrade { reply }) => {
                // // The client may have disconnected. The log and the status still show the outcome.
                let _ = reply.send(upgrade(log).await);
            }
            Some(AdminCommand::ChangeMembers { change, reply }) => {
                let outcome = members::change(log, &leadership, change).await;
                // // The client may have disconnected. The log and the status still show the outcome.
                let _ = reply.send(outcome);
            }
            None => return,
        }
    }
}

async fn upgrade(log: &SigningLog) -> Result<RulesUpgraded, CommandRefused> {
    let Upgraded { version, already } = log.upgrade().await.map_err(|error| {
        tracing::warn!(%error, "the rules version could not be raised");
        not_done(&error, UpgradeRefusal::code, "the version may have been raised, ask again")
    })?;
    Ok(RulesUpgraded { version: version.get(), already })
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
            tracing::warn!(order = order.to_string(), code, message, "leadership request refused");
            Err(CommandRefused { code, message })
        }
    }
}
