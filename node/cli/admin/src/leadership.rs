//! Implements the commands that change leadership through a replica's admin port.
//!
//! Exit codes:
//!
//! - 0: the request succeeded.
//! - 1: the outcome is unknown, or the replica could not be reached.
//! - 3: the request was refused, or did not have the intended effect (for example, a drained replica still leads).

use std::process::ExitCode;

use anyhow::Context;
use ollin_console::outln;
use ollin_schema::{LeadershipRequest, LeadershipRequestOutcome, RefusalCode};

use crate::cli::{AdminAccess, DrainArgs, ProceedWithoutArgs, TransferArgs};
use crate::http::{connect, uses_folder};
use crate::refusal::{CliError, EXIT_REFUSED, exit};

/// Runs `ollin cluster transfer`. The exit code is that of a refusal if `--to` names a replica that did not become leader.
pub(crate) async fn transfer(arguments: &TransferArgs) -> ExitCode {
    let missed = |done: &LeadershipRequestOutcome| arguments.to.is_some() && done.leader != arguments.to;
    send_and_print(&arguments.admin, LeadershipRequest::Transfer { to: arguments.to }, missed).await
}

/// Runs `ollin cluster drain`. The exit code is that of a refusal if the drained replica is still the leader.
pub(crate) async fn drain(arguments: &DrainArgs) -> ExitCode {
    let order = LeadershipRequest::Drain { replica: arguments.replica, undo: arguments.undo };
    send_and_print(&arguments.admin, order, |done| done.still_leads).await
}

pub(crate) async fn proceed_without(arguments: &ProceedWithoutArgs) -> ExitCode {
    let order = LeadershipRequest::ProceedWithout { replica: arguments.replica };
    send_and_print(&arguments.admin, order, |_| false).await
}

/// Sends a leadership request to a replica and prints the outcome. `missed` tests whether the outcome differs from what the
/// operator intended, in which case the exit code is that of a refusal.
async fn send_and_print(
    admin: &AdminAccess,
    order: LeadershipRequest,
    missed: impl Fn(&LeadershipRequestOutcome) -> bool,
) -> ExitCode {
    let concerns_asked_replica =
        matches!(order, LeadershipRequest::Drain { replica: None, .. } | LeadershipRequest::ProceedWithout { .. });
    if concerns_asked_replica && admin.via.is_none() && uses_folder(admin.admin_url.as_ref()) {
        return CliError::new(RefusalCode::Via, "this command acts on the replica that it asks: name that replica with --via")
            .report(admin.json);
    }
    let shown = async {
        let done = connect(admin).await?.change_leadership(order).await?;
        show(admin, &done)?;
        Ok(if missed(&done) { ExitCode::from(EXIT_REFUSED) } else { ExitCode::SUCCESS })
    };
    exit(admin.json, shown.await)
}

fn show(admin: &AdminAccess, done: &LeadershipRequestOutcome) -> Result<(), CliError> {
    if admin.json {
        outln!("{}", serde_json::to_string_pretty(done).context("the answer as JSON")?);
    } else {
        outln!("{}", done.message);
    }
    Ok(())
}
