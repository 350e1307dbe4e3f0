//! Implements `ollin node drain`. It succeeds once the official node can be stopped without losing a slot that it has begun.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use ollin_console::{errln, outln};
use ollin_schema::{NodeDrainAction, NodeDrainRequest, NodeDrainState};

use crate::cli::node::NodeDrainArgs;
use crate::http::post_admin_request;
use crate::refusal::{CliError, exit};

/// The number of times that the command waits for the node's slots. The second wait covers a claim that was under way when the
/// node was drained. A node that has new slots even then is being replaced by no other node.
const MAX_WAITS: usize = 2;

pub(crate) async fn run(arguments: &NodeDrainArgs) -> ExitCode {
    exit(arguments.admin.json, drain_and_print(arguments).await.map(|()| ExitCode::SUCCESS))
}

async fn drain_and_print(arguments: &NodeDrainArgs) -> Result<(), CliError> {
    let state = if arguments.undo { send(arguments, NodeDrainAction::Undo).await? } else { drain(arguments).await? };
    if arguments.admin.json {
        outln!("{}", serde_json::to_string_pretty(&state).context("the answer as JSON")?);
    } else if state.drained {
        outln!("{} is drained, and its slots have ended. The drain lasts until you run this command with --undo", state.node);
    } else {
        outln!("{} is not drained", state.node);
    }
    Ok(())
}

async fn drain(arguments: &NodeDrainArgs) -> Result<NodeDrainState, CliError> {
    let name = &arguments.name;
    let show = async || {
        let shown = send(arguments, NodeDrainAction::Show).await;
        shown.map_err(|error| error.after_change("The node is drained, but may still be building: run this command again"))
    };
    send(arguments, if arguments.unseen { NodeDrainAction::DrainUnseen } else { NodeDrainAction::Drain }).await?;
    let mut state = show().await?;
    for _ in 0..MAX_WAITS {
        let Some(seconds) = state.busy_for_s.filter(|_| state.drained) else { break };
        errln!("{name} is drained: waiting {seconds} s for its slots to end");
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        state = show().await?;
    }
    match state {
        NodeDrainState { drained: false, .. } => {
            Err(CliError::new("undone", format!("another command has ended the drain of {name} meanwhile")))
        }
        NodeDrainState { busy_for_s: Some(_), .. } => Err(CliError::timed_out(format!(
            "{name} is drained, but keeps building, because no other node claims its slots in time: check the other nodes in \
             `ollin status` before you stop it"
        ))),
        NodeDrainState { busy_for_s: None, .. } => Ok(state),
    }
}

async fn send(arguments: &NodeDrainArgs, action: NodeDrainAction) -> Result<NodeDrainState, CliError> {
    let request = NodeDrainRequest { node: arguments.name.clone(), action };
    post_admin_request(&arguments.admin, "/nodes/drain", &request, "refused").await
}
