//! Implements `ollin node drain`. It succeeds once the official node can be stopped without losing a slot that it has begun.

use std::process::ExitCode;

use anyhow::Context;
use ollin_console::outln;
use ollin_schema::{NodeDrainAction, NodeDrainState, RefusalCode};

use crate::cli::node::NodeDrainArgs;
use crate::http::connect;
use crate::refusal::{CliError, exit};

pub(crate) async fn run(arguments: &NodeDrainArgs) -> ExitCode {
    exit(arguments.admin.json, drain_and_print(arguments).await.map(|()| ExitCode::SUCCESS))
}

async fn drain_and_print(arguments: &NodeDrainArgs) -> Result<(), CliError> {
    let state = change_drain(arguments).await?;
    if arguments.admin.json {
        outln!("{}", serde_json::to_string_pretty(&state).context("the answer as JSON")?);
    } else if state.drained {
        outln!("{} is drained, and its slots have ended. The drain lasts until you run this command with --undo", state.node);
    } else {
        outln!("{} is not drained", state.node);
    }
    Ok(())
}

async fn change_drain(arguments: &NodeDrainArgs) -> Result<NodeDrainState, CliError> {
    let client = connect(&arguments.admin).await?;
    let node = &arguments.name;
    if arguments.undo {
        return Ok(client.set_drain(node, NodeDrainAction::Undo).await?);
    }
    client.set_drain(node, if arguments.unseen { NodeDrainAction::DrainUnseen } else { NodeDrainAction::Drain }).await?;
    client.wait_until_drained(node).await.map_err(CliError::from).map_err(|error| {
        let is_state_known = error.is(&RefusalCode::Undone) || error.is(&RefusalCode::TooLong);
        if is_state_known {
            error
        } else {
            error.after_change("The node is drained, but may still be building: run this command again")
        }
    })
}
