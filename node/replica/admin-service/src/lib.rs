//! Carries out the commands that arrive on the admin port of a running replica.
//!
//! `ollin-admin` sends a command, and `ollin-rpc` authenticates and parses it. [`serve`] then checks the command against L1 and the
//! clock, and passes it to the part in [`AdminContext`] that decides on it. Commands run one at a time, except for requests about
//! leadership. A follower forwards those that only the leader can carry out.
//! Every failure reaches the client as a refusal with a code and a message.
//!
//! [`KeyAdmission`] adds attesters without a command, if the operator allows it.

mod admission;
mod attester;
mod context;
mod create;
mod duties;
mod family;
mod forwarding;
mod members;
mod node_drain;
mod node_settings;
mod outage;
mod refusal;
mod rollup;
mod rules;
mod votes;

use ollin_consensus::SigningLog;
use ollin_leader_policy::{LeaderChangeRequest, LeaderChangeResponse, LeaderPolicyHandle};
use ollin_protocol::units::ReplicaId;
use ollin_schema::{AdminCommand, CommandRefused, LeadershipRequest, LeadershipRequestOutcome, RefusalCode};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

pub use admission::KeyAdmission;
pub use context::AdminContext;

/// Serves admin commands until `shutdown`.
pub async fn serve(
    sources: AdminContext,
    leadership: LeaderPolicyHandle,
    commands: mpsc::Receiver<AdminCommand>,
    shutdown: CancellationToken,
) {
    let (local, queued) = mpsc::channel(1);
    let routing = shutdown.run_until_cancelled(forwarding::route(&sources, commands, local));
    tokio::join!(routing, execute_in_turn(&sources, leadership, queued, &shutdown));
}

async fn execute_in_turn(
    sources: &AdminContext,
    leadership: LeaderPolicyHandle,
    mut commands: mpsc::Receiver<AdminCommand>,
    shutdown: &CancellationToken,
) {
    let log = &sources.log;
    let explain = |refusal| outage::explain(refusal, &sources.status.borrow().diagnosis);
    loop {
        let command = tokio::select! {
            () = shutdown.cancelled() => return,
            command = commands.recv() => command,
        };
        match command {
            Some(AdminCommand::Leadership { order, reply }) => {
                // A hand-over may wait for a safe moment in the slot. It runs in its own task, so that a request that cancels
                // or repeats it is not blocked.
                let (log, leadership) = (log.clone(), leadership.clone());
                tokio::spawn(async move {
                    // The client may have disconnected. The status still shows the outcome.
                    let _ = reply.send(execute_leadership_request(&log, &leadership, order).await);
                });
            }
            Some(AdminCommand::CreateCluster { order, reply }) => {
                let outcome = sources.create_when_all_reachable(&order).await.map_err(explain);
                if let Err(refused) = &outcome {
                    tracing::warn!(reason = %refused, "cluster not created");
                }
                // The client may have disconnected. The log and the status still show the outcome.
                let _ = reply.send(outcome);
            }
            Some(AdminCommand::Duties { request, reply }) => {
                let _ = reply.send(duties::handle(sources, request).await);
            }
            Some(AdminCommand::DrainNode { request, reply }) => {
                let _ = reply.send(sources.drain_node(request).await);
            }
            Some(AdminCommand::Upgrade { reply }) => {
                // The client may have disconnected. The log and the status still show the outcome.
                let _ = reply.send(rules::raise_by_one(log).await);
            }
            Some(AdminCommand::SetVotePolicy { change, reply }) => {
                let _ = reply.send(sources.set_vote_policy(change).await);
            }
            Some(AdminCommand::ListOffences { rounds, reply }) => {
                let _ = reply.send(sources.list_offences(rounds).await);
            }
            Some(AdminCommand::ChangeMembers { change, reply }) => {
                let outcome = members::change(log, &leadership, change).await.map_err(explain);
                // The client may have disconnected. The log and the status still show the outcome.
                let _ = reply.send(outcome);
            }
            None => return,
        }
    }
}

fn proceed_without(log: &SigningLog, replica: ReplicaId) -> LeaderChangeResponse {
    match log.proceed_without(replica) {
        Ok(()) => {
            let message = format!(
                "replica {replica} is not waited for any more. The slots that have begun are closed: the next ones are signed again. \
                 Keep replica {replica} from starting with its old disk, or bring it back by `ollin cluster heal {replica}`"
            );
            LeaderChangeResponse::Done { leader: log.view().leader, still_leads: false, message }
        }
        Err(error) => LeaderChangeResponse::Refused(CommandRefused::new(RefusalCode::NotWaiting, error.to_string())),
    }
}

async fn execute_leadership_request(
    log: &SigningLog,
    leadership: &LeaderPolicyHandle,
    order: LeadershipRequest,
) -> Result<LeadershipRequestOutcome, CommandRefused> {
    let answer = match order {
        LeadershipRequest::Transfer { to } => leadership.request(None, LeaderChangeRequest::Transfer { to }).await,
        LeadershipRequest::Drain { replica, undo } => leadership.request(replica, LeaderChangeRequest::Drain { undo }).await,
        LeadershipRequest::ProceedWithout { replica } => proceed_without(log, replica),
    };
    match answer {
        LeaderChangeResponse::Done { leader, still_leads, message } => {
            Ok(LeadershipRequestOutcome { leader, still_leads, message })
        }
        LeaderChangeResponse::Refused(refusal) => {
            tracing::warn!(
                order = order.to_string(),
                code = refusal.code.as_str(),
                message = refusal.message,
                "leadership request refused"
            );
            Err(refusal)
        }
    }
}
