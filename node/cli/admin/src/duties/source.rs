//! Reads one rollup's duties, either from a running replica or from a stopped replica's data directory.

use alloy_primitives::Address;
use anyhow::anyhow;
use ollin_console::address::AddressArgument;
use ollin_console::errln;
use ollin_protocol::units::Slot;
use ollin_schema::view::{DutyList, MissedDuties};
use ollin_schema::{DutiesRequest, DutiesResponse};
use ollin_text::comma_separated;

use super::offline::StoppedReplica;
use crate::cli::duties::SourceArgs;
use crate::http::{AdminConnection, connect};
use crate::refusal::CliError;

/// The replica and the rollup that `ollin duties list`, `export` or `missed` reads.
pub(super) struct DutySource<'a> {
    arguments: &'a SourceArgs,
    replica: SourceReplica<'a>,
}

enum SourceReplica<'a> {
    Running(Box<AdminConnection>),
    Stopped(Box<StoppedReplica<'a>>),
}

impl<'a> DutySource<'a> {
    /// Opens the source. If the cluster has several rollups and none is named, it says on standard error which are left out.
    pub(super) async fn open(arguments: &'a SourceArgs) -> Result<Self, CliError> {
        let replica = match &arguments.data_directory {
            Some(directory) => SourceReplica::Stopped(StoppedReplica::read(directory)?.into()),
            None => SourceReplica::Running(connect(&arguments.admin).await?.into()),
        };
        let source = Self { arguments, replica };
        if arguments.rollup.is_none()
            && let DutyList { rollup: Some(first), other_rollups, .. } = source.list(None, None, 0).await?
            && !other_rollups.is_empty()
        {
            errln!(
                "ollin: warning: this covers only the cluster's first rollup, {first}. Repeat the command with --rollup for {}",
                comma_separated(other_rollups)
            );
        }
        Ok(source)
    }

    pub(super) async fn list(&self, attester: Option<Address>, slot: Option<Slot>, limit: usize) -> Result<DutyList, CliError> {
        let rollup = self.arguments.rollup.map(AddressArgument::get);
        let client = match &self.replica {
            SourceReplica::Running(client) => client,
            SourceReplica::Stopped(stopped) => return stopped.list(rollup, (attester, slot, limit)),
        };
        let response = client.duties_with_progress(&DutiesRequest::List { attester, slot, limit, rollup }).await?;
        if let DutiesResponse::List(list) = response { Ok(list) } else { Err(unexpected("a list of duties")) }
    }

    /// Returns the text of an interchange file.
    pub(super) async fn export(&self, attesters: &[Address]) -> Result<String, CliError> {
        let rollup = self.arguments.rollup.map(AddressArgument::get);
        let client = match &self.replica {
            SourceReplica::Running(client) => client,
            SourceReplica::Stopped(stopped) => return stopped.export(rollup, attesters),
        };
        let response = client.duties_with_progress(&DutiesRequest::Export { attesters: attesters.to_vec(), rollup }).await?;
        if let DutiesResponse::Exported(file) = response { Ok(file) } else { Err(unexpected("an export")) }
    }

    pub(super) async fn missed(&self) -> Result<MissedDuties, CliError> {
        let rollup = self.arguments.rollup.map(AddressArgument::get);
        let client = match &self.replica {
            SourceReplica::Running(client) => client,
            SourceReplica::Stopped(stopped) => return stopped.missed(rollup),
        };
        let response = client.duties_with_progress(&DutiesRequest::Missed { rollup }).await?;
        if let DutiesResponse::Missed(missed) = response { Ok(missed) } else { Err(unexpected("its missed duties")) }
    }
}

fn unexpected(expected: &str) -> CliError {
    anyhow!("the replica did not answer with {expected}: check that it runs the same release as this command").into()
}
