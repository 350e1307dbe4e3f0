//! Implements `ollin cluster add`, `promote`, `demote`, `remove`, `replace`, `move` and `heal`. Each command sends one or a few
//! requests to the admin port of any replica.
//!
//! The replica keeps no state between these requests, and each request is safe on its own. An interrupted command can therefore
//! be run again.

use std::io::{IsTerminal, stdin};
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use ollin_client::AdminClient;
use ollin_consensus::{ClusterFile, MemberKind};
use ollin_console::{errln, outln};
use ollin_folder::source::{SourceFolder, Standing};
use ollin_hosts::session::confirm;
use ollin_judgement::{Facts, StopRule};
use ollin_protocol::units::ReplicaId;
use ollin_schema::{MemberChange, MembersChanged, RefusalCode};
use serde::Serialize;

use crate::cli::{AddMemberArgs, MemberArgs, MembersCommand, MembershipOptions, NewReplicaArgs, ReplaceArgs};
use crate::discard;
use crate::http::{connect, connect_beside};
use crate::refusal::{CliError, exit};

const NOTE_AFTER_MOVE: &str = "note: official nodes accept the replica under a new name only if its ports-cert.pem has that name. \
                               `ollin cluster extend --moves` makes such a certificate";

/// The result of a membership command, in the form that `--json` prints.
#[derive(Debug, Serialize)]
struct MembershipOutput {
    done: &'static str,
    #[serde(flatten)]
    changed: MembersChanged,
}

/// Runs a membership command and prints its result. The exit code is 0 for success, 1 for a failure or unknown outcome, 3 for a
/// refusal and 4 for a timeout.
pub(crate) async fn run(command: &MembersCommand) -> ExitCode {
    exit(command.wants_json(), change(command).await.map(|()| ExitCode::SUCCESS))
}

/// Makes the change, and prints what it has done.
pub(crate) async fn change(command: &MembersCommand) -> Result<(), CliError> {
    let done = match command {
        MembersCommand::Add(arguments) => add(arguments).await?,
        MembersCommand::Promote(arguments) => {
            change_member("promoted", arguments, MemberChange::Promote { replica: arguments.replica }).await?
        }
        MembersCommand::Demote(arguments) => {
            change_member("demoted", arguments, MemberChange::Demote { replica: arguments.replica }).await?
        }
        MembersCommand::Remove(arguments) if arguments.target.admin.uses_folder() => return remove_host(arguments).await,
        MembersCommand::Remove(arguments) => {
            change_member("removed", arguments, MemberChange::Remove { replica: arguments.replica }).await?
        }
        MembersCommand::Move(arguments) => {
            let change = MemberChange::Move { replica: arguments.member.replica, address: arguments.address.clone() };
            change_member("moved", &arguments.member, change).await.inspect(|_| errln!("{NOTE_AFTER_MOVE}"))?
        }
        MembersCommand::Replace(arguments) => replace(arguments).await?,
        MembersCommand::Heal(arguments) => heal(arguments).await?,
        MembersCommand::Discard(arguments) => return discard::run(arguments),
    };
    print(&done, command.wants_json());
    Ok(())
}

/// Removes a host from the members, if it is one, and marks it as removed in the current folder.
async fn remove_host(MemberArgs { replica, target }: &MemberArgs) -> Result<(), CliError> {
    let id = replica.get();
    let mut folder = SourceFolder::open(Path::new("."))?;
    let is_listed = folder.description().hosts.contains_key(&id);
    let client = connect_beside(&target.admin, id).await?;
    let status = client.status().await?;
    if let Some(obstacle) = StopRule::of(&status).removal_obstacle(id).filter(|_| Facts::of(&status).quorum_loss().is_none()) {
        let message = format!("replica {id} is not removed, because {obstacle}: see `ollin status`");
        return Err(CliError::new(RefusalCode::QuorumLost, message));
    }
    confirm_loss_of_spare(&client, *replica).await?;
    let changed = match send_change(&client, target, &MemberChange::Remove { replica: *replica }).await {
        // The leader says that this host has never joined.
        Err(refused) if refused.is(&RefusalCode::UnknownReplica) && is_listed => None,
        outcome => Some(outcome?),
    };
    if is_listed {
        folder.history.renewal.take_if(|renewal| renewal.replica == id);
        let marked = folder.set_standing(id, Standing::Removed).and_then(|()| folder.save());
        marked.map_err(|error| CliError::from(error).after_change("The replica is no member any more: repeat this command"))?;
    }
    match changed {
        Some(changed) => print(&MembershipOutput { done: "removed", changed }, target.admin.json),
        None if target.admin.json => outln!("{}", serde_json::json!({ "done": "removed", "replica": replica })),
        None => outln!("replica {id} had not joined, and is marked as removed"),
    }
    print_progress(target, "run `ollin cluster apply`, which takes it off the other hosts' lists");
    Ok(())
}

/// Asks at a terminal before `replica` ceases to be a voter, if the cluster could then lose no host.
async fn confirm_loss_of_spare(client: &AdminClient, replica: ReplicaId) -> Result<(), CliError> {
    if stdin().is_terminal() && Facts::of(&client.status().await?).takes_last_spare(replica) {
        errln!(
            "Without replica {replica}, the cluster stops signing if one more host fails. Add another host first, to keep a spare."
        );
        confirm("a terminal").await?;
    }
    Ok(())
}

fn print(done: &MembershipOutput, json: bool) {
    for warning in &done.changed.warnings {
        errln!("warning: {warning}");
    }
    if json {
        if let Ok(text) = serde_json::to_string(done) {
            outln!("{text}");
        }
        return;
    }
    let MembersChanged { replica, raft_id, voters, already, handed_over_to, .. } = &done.changed;
    if let Some(leader) = handed_over_to {
        outln!("leadership was handed over to replica {leader} first");
    }
    let voters: Vec<String> = voters.iter().map(ToString::to_string).collect();
    let already = if *already { "already " } else { "" };
    outln!("replica {replica} (Raft id {raft_id}) is {already}{}; voters: {}", done.done, voters.join(", "));
}

async fn add(arguments: &AddMemberArgs) -> Result<MembershipOutput, CliError> {
    let AddMemberArgs { replica, newcomer, target } = arguments;
    let change = newcomer.add_request(*replica)?;
    let changed = send_change(&*connect(&target.admin).await?, target, &change).await?;
    if !target.admin.json {
        errln!("start replica {replica}, if it does not run; when it has caught up: ollin cluster promote {replica}");
    }
    Ok(MembershipOutput { done: if changed.already { "a member" } else { "added as a learner" }, changed })
}

async fn change_member(done: &'static str, arguments: &MemberArgs, change: MemberChange) -> Result<MembershipOutput, CliError> {
    let client = connect(&arguments.target.admin).await?;
    if let MemberChange::Remove { replica } | MemberChange::Demote { replica } = change {
        confirm_loss_of_spare(&client, replica).await?;
    }
    Ok(MembershipOutput { done, changed: send_change(&client, &arguments.target, &change).await? })
}

async fn replace(arguments: &ReplaceArgs) -> Result<MembershipOutput, CliError> {
    let ReplaceArgs { old, new, newcomer, target } = arguments;
    let client = connect(&target.admin).await?;
    let status = client.status().await?;
    if !status.members.iter().any(|member| member.id == *new) {
        let changed = send_change(&client, target, &newcomer.add_request(*new)?).await?;
        print_progress(
            target,
            &format!("replica {new} is a learner under Raft id {}: start it, if it does not run", changed.raft_id),
        );
    }
    let changed = send_change(&client, target, &MemberChange::Replace { old: *old, new: *new }).await?;
    Ok(MembershipOutput { done: "in its place", changed })
}

async fn heal(arguments: &MemberArgs) -> Result<MembershipOutput, CliError> {
    let MemberArgs { replica, target } = arguments;
    let client = connect(&target.admin).await?;
    let before = client.status().await?;
    let renewed = match send_change(&client, target, &MemberChange::Renew { replica: *replica }).await {
        // An earlier, interrupted `heal` has already reserved the new Raft id, which the replica's store has not taken yet.
        Err(refused) if refused.is(&RefusalCode::Renewed) => None,
        outcome => Some(outcome?),
    };
    if let Some(changed) = &renewed {
        print_progress(
            target,
            &format!("replica {replica} comes back under Raft id {}: start it, if it does not run", changed.raft_id),
        );
    }
    let had_vote = before.members.iter().any(|member| member.id == *replica && member.voter);
    match renewed {
        Some(changed) if !had_vote => Ok(MembershipOutput { done: "a learner again", changed }),
        Some(_) | None => {
            let changed = send_change(&client, target, &MemberChange::Promote { replica: *replica }).await?;
            Ok(MembershipOutput { done: "a voter again", changed })
        }
    }
}

fn print_progress(target: &MembershipOptions, text: &str) {
    if !target.admin.json {
        errln!("{text}");
    }
}

async fn send_change(
    client: &AdminClient,
    target: &MembershipOptions,
    change: &MemberChange,
) -> Result<MembersChanged, CliError> {
    Ok(client.change_members(change, Duration::from_secs(target.timeout)).await?)
}

impl NewReplicaArgs {
    fn add_request(&self, replica: ReplicaId) -> Result<MemberChange, CliError> {
        let refused = |message: String| CliError::new(RefusalCode::ClusterFile, message);
        let path = self.cluster_file.as_deref().ok_or_else(|| {
            refused(format!(
                "replica {replica} is not a member: pass its cluster.json (--cluster-file), which has its address and certificate"
            ))
        })?;
        let file = ClusterFile::load(path).map_err(anyhow::Error::new)?;
        let unlisted = || {
            let how = "make its certificate first (`ollin cluster certificates --extend`)";
            refused(format!("{} lists no replica {replica}: {how}", path.display()))
        };
        let listed = file.replica(replica).ok_or_else(unlisted)?;
        Ok(MemberChange::Add {
            replica,
            address: listed.address.clone(),
            fingerprint: listed.fingerprint.clone(),
            witness: listed.kind == MemberKind::Witness,
        })
    }
}
