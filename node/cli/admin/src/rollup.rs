//! Defines and implements `ollin rollup`. Its exit codes are those of `ollin duties`.

use std::process::ExitCode;

use clap::{Args, Subcommand};
use ollin_console::address::AddressArgument;
use ollin_schema::{AcceptedRisk, DutiesRequest};

use crate::cli::{AdminAccess, risk_among};
use crate::duties::request_and_print;
use crate::refusal::exit;

/// The subcommands of `ollin rollup`.
#[derive(Debug, Subcommand)]
pub enum RollupCommand {
    /// Sign on a further rollup of version 5 or 6, for all attesters that are not released. This cannot be undone
    Add(AddRollupArgs),
}

/// The arguments of `ollin rollup add`.
#[derive(Debug, Args)]
pub struct AddRollupArgs {
    /// The address of the rollup contract. The registry need not list it yet
    #[arg(value_name = "ADDRESS")]
    rollup: AddressArgument,
    /// Confirm with `unheard` that no other cluster or database signs on that rollup with these keys
    #[arg(long, value_name = "WORD", value_parser = risk_among(&[AcceptedRisk::Unheard]))]
    accept: Vec<AcceptedRisk>,
    #[command(flatten)]
    admin: AdminAccess,
}

pub(crate) async fn run(RollupCommand::Add(AddRollupArgs { rollup, accept, admin }): &RollupCommand) -> ExitCode {
    let request = DutiesRequest::AddRollup { rollup: rollup.get(), accept: accept.clone() };
    exit(admin.json, request_and_print(admin, request).await)
}
