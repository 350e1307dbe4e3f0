//! Forwards the commands about attesters, rollups and official nodes to the leader, because admin ports are local to their hosts.
//!
//! The leader treats a forwarded command like one from its own admin port, and so makes every check with its own clock, keystore
//! and view of L1. It never forwards such a command again, and takes none from a witness (safety rule R24).

use std::time::Duration;

use ollin_consensus::{ServiceLink, SigningLog};
use ollin_link::{Encoded, MAX_ENVELOPE_BYTES, Message, Service, ServiceId, ServiceRequest};
use ollin_protocol::units::ReplicaId;
use ollin_schema::{AdminCommand, CommandRefused, DutiesRequest, NodeDrainAction, NodeDrainRequest, RefusalCode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::context::AdminContext;
use crate::refusal::refused;

/// Each message is a string of JSON, because the admin port's types have optional fields that postcard cannot encode. The response
/// to a probe has no bytes at all.
const SERVICE: Service<String, Encoded> = Service::new(ServiceId::AdminCommands);
/// The size up to which a command is forwarded. The response may be almost three times as large.
const MAX_COMMAND_BYTES: usize = MAX_ENVELOPE_BYTES / 3;
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// The time allowed for the leader's work, which may include a search of L1.
const LEADER_TIMEOUT: Duration = Duration::from_secs(160);
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);

type Reply<T> = oneshot::Sender<Result<T, CommandRefused>>;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum ForwardedCommand {
    /// This changes nothing. Without it, a leader that has never got the command could not be told from a lost response.
    Probe,
    Duties(DutiesRequest),
    DrainNode(NodeDrainRequest),
}

#[derive(Serialize, Deserialize)]
struct LeaderResponse<T> {
    result: Result<T, CommandRefused>,
    /// The index of the last log entry that the leader had applied after the command.
    applied: u64,
}

#[derive(Clone)]
struct Forwarder {
    log: SigningLog,
    link: ServiceLink<String, Encoded>,
    /// The queue of the commands that this replica carries out itself.
    local: mpsc::Sender<AdminCommand>,
}

/// Passes each of `commands` to the leader or to `local`, and each command of another replica to `local`. Returns when the admin
/// port has closed.
pub(crate) async fn route(context: &AdminContext, mut commands: mpsc::Receiver<AdminCommand>, local: mpsc::Sender<AdminCommand>) {
    let (link, mut requests) = context.log.link(SERVICE);
    let (forwarder, mut tasks) = (Forwarder { log: context.log.clone(), link, local }, JoinSet::new());
    loop {
        let has_room = tasks.len() < SERVICE.id.queue();
        tokio::select! {
            Some(_) = tasks.join_next() => {}
            request = requests.next(), if has_room => drop(tasks.spawn(forwarder.clone().answer(request))),
            command = commands.recv(), if has_room => {
                let Some(command) = command else { return };
                let leader = context.log.view().leader.filter(|leader| *leader != context.log.replica() && context.chain().is_ok());
                match (leader, command) {
                    (Some(leader), AdminCommand::Duties { request, reply }) if needs_leader(&request) => {
                        tasks.spawn(forwarder.clone().forward(leader, ForwardedCommand::Duties(request), reply));
                    }
                    (Some(leader), AdminCommand::DrainNode { request, reply }) if request.action != NodeDrainAction::Show => {
                        tasks.spawn(forwarder.clone().forward(leader, ForwardedCommand::DrainNode(request), reply));
                    }
                    // An error means that the replica is stopping, which the client learns from the dropped reply.
                    (_, command) => drop(forwarder.local.send(command).await),
                }
            }
        }
    }
}

const fn needs_leader(request: &DutiesRequest) -> bool {
    match request {
        DutiesRequest::AddAttester { .. }
        | DutiesRequest::AddAttesters(_)
        | DutiesRequest::ReleaseAttester { .. }
        | DutiesRequest::ReleaseAttesters { .. }
        | DutiesRequest::TryRelease { .. }
        | DutiesRequest::Unfreeze { .. }
        | DutiesRequest::AddRollup { .. } => true,
        DutiesRequest::List { .. }
        | DutiesRequest::Export { .. }
        | DutiesRequest::Import { .. }
        | DutiesRequest::TryCreation { .. }
        | DutiesRequest::Missed { .. } => false,
    }
}

impl Forwarder {
    async fn forward<T: DeserializeOwned>(self, leader: ReplicaId, command: ForwardedCommand, reply: Reply<T>) {
        // The client may have disconnected. The log and the status still show the outcome.
        drop(reply.send(self.ask_leader(leader, &command).await));
    }

    /// Has the leader carry out `command`, and waits until this replica has applied the change.
    async fn ask_leader<T: DeserializeOwned>(&self, leader: ReplicaId, command: &ForwardedCommand) -> Result<T, CommandRefused> {
        let not_sent = |cause: &str| {
            refused(RefusalCode::NotLeader, format!("replica {leader} leads, but {cause}: ask it, at its admin port"))
        };
        let message = to_json(command);
        if message.len() > MAX_COMMAND_BYTES {
            return Err(not_sent("this command names too many attesters to be forwarded"));
        }
        if self.link.ask(leader, &to_json(&ForwardedCommand::Probe), PROBE_TIMEOUT).await.is_err() {
            return Err(not_sent("it is busy or cannot be reached"));
        }
        let response = self.link.ask(leader, &message, LEADER_TIMEOUT).await.ok();
        let response = response.and_then(|response| serde_json::from_str(&String::from_message(&response.0)?).ok());
        let LeaderResponse::<T> { result, applied } = response.ok_or_else(|| {
            let advice = "it may still carry the command out, so list the duties before asking again";
            refused(RefusalCode::Unknown, format!("replica {leader} leads, and has not answered: {advice}"))
        })?;
        let done =
            result.map_err(|refusal| refused(refusal.code, format!("replica {leader} leads, and says: {}", refusal.message)))?;
        let mut progress = self.log.applied();
        let is_applied = timeout(APPLY_TIMEOUT, progress.wait_for(|own| *own >= applied)).await.is_ok_and(|seen| seen.is_ok());
        is_applied.then_some(done).ok_or_else(|| {
            refused(
                RefusalCode::Unknown,
                format!("replica {leader} has carried the command out, but this replica is behind: see `ollin status`"),
            )
        })
    }

    /// Answers another replica. A request that is not understood is dropped, which refuses it.
    async fn answer(self, ServiceRequest { from, message, reply }: ServiceRequest<String, Encoded>) {
        let response = match serde_json::from_str(&message).ok() {
            Some(ForwardedCommand::Probe) => Some(Encoded::default()),
            Some(ForwardedCommand::Duties(request)) if needs_leader(&request) => {
                self.execute(from, |reply| AdminCommand::Duties { request, reply }).await
            }
            Some(ForwardedCommand::DrainNode(request)) => {
                self.execute(from, |reply| AdminCommand::DrainNode { request, reply }).await
            }
            Some(ForwardedCommand::Duties(_)) | None => None,
        };
        if let Some(response) = response {
            reply.send(&response);
        }
    }

    /// Carries out a command of the replica `from`, and returns the encoded response. Returns `None` if this replica is stopping.
    async fn execute<T: Serialize>(&self, from: ReplicaId, command: impl FnOnce(Reply<T>) -> AdminCommand) -> Option<Encoded> {
        tracing::info!(%from, "another replica has forwarded an admin command");
        let (reply, result) = oneshot::channel();
        self.local.send(command(reply)).await.ok()?;
        let result = result.await.ok()?;
        Some(Encoded(to_json(&LeaderResponse { result, applied: *self.log.applied().borrow() }).to_message()))
    }
}

fn to_json(message: &impl Serialize) -> String {
    serde_json::to_string(message).expect("the admin port's types are JSON")
}
