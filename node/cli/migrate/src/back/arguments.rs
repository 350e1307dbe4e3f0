//! The command line of `ollin cluster migrate-back`.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use anyhow::{Result, bail, ensure};
use clap::{Args, ValueEnum};
use ollin_console::address::AddressList;
use ollin_folder::source::{BeforeMove, Destination, SourceFolder};
use ollin_hosts::list::first_few;

use super::refusal::refusal;
use crate::order::RunMode;

/// The arguments of `ollin cluster migrate-back`.
#[derive(Debug, Args)]
pub struct WayBackArgs {
    /// The database that the nodes will share. Connect as the owner of its table validator_duties, or as a superuser
    /// [default: the nodes' database before the move]
    #[arg(long, value_name = "URL", hide_env_values = true, env = "OLLIN_TO_POSTGRES")]
    pub(super) to_postgres: Option<String>,
    /// Give the keys to this node alone, which then signs without a database
    #[arg(long, value_name = "NODE", conflicts_with_all = ["to_postgres", "node_url"])]
    to_node: Option<String>,
    /// The URL by which one node reaches that database [default: its URL before the move, or else that of --to-postgres]. Repeatable
    #[arg(long, value_name = "NODE=URL")]
    node_url: Vec<String>,
    /// Give these attesters to no node, so that they stop signing
    #[arg(long, value_name = "ADDRESS,...")]
    remove: Vec<AddressList>,
    /// Make all checks, and change nothing
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Do not ask. Releasing the attesters then needs `--accept release`
    #[arg(long)]
    pub(super) yes: bool,
    /// Give your word for a step that cannot be undone. Repeatable
    #[arg(long, value_name = "WORD")]
    pub(super) accept: Vec<WayBackWord>,
    /// Only write the nodes' files into the folder way-back, without SSH. This is for a cluster that has lost its quorum
    #[arg(long, conflicts_with = "dry_run")]
    pub(super) files_only: bool,
    /// Print the result, or the error, as one JSON object
    #[arg(long)]
    pub json: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum WayBackWord {
    /// This cluster is never to sign for the attesters again
    Release,
    /// A node that may still have old keys never signs with them, because its host is lost. Give them to other nodes anyway
    OldKeys,
}

impl WayBackArgs {
    /// Returns the destination that an earlier run has `recorded`, that the flags name, or that the nodes came from.
    pub(super) fn destination(&self, folder: &SourceFolder, recorded: Option<&Destination>) -> Result<Destination> {
        let nodes = &folder.description().nodes;
        // The value is not shown, because it has a password.
        let names_node = |given: &String| given.split_once('=').is_some_and(|(name, _)| nodes.contains_key(name));
        ensure!(self.node_url.iter().all(names_node), refusal("--node-url expects NODE=URL, with a node of cluster.toml"));
        let named = self.to_node.clone().map(Destination::Node).or(self.to_postgres.as_ref().map(|_| Destination::Postgres));
        let BeforeMove { databases: before, operator_url, .. } = folder.before_move()?;
        let destination = match (recorded, named) {
            // By hand, the operator stops all nodes first, and may have to replace a lost destination.
            (_, Some(named)) if self.files_only => named,
            (Some(recorded @ Destination::AsBefore(_)), Some(Destination::Node(_))) => return Ok(recorded.clone()),
            (Some(recorded), Some(named)) if *recorded != named => {
                bail!(refusal("an earlier run has chosen another destination: leave out --to-node and --to-postgres"))
            }
            (Some(recorded), _) => return Ok(recorded.clone()),
            (None, Some(named)) => named,
            (None, None) if operator_url.is_some() || before.values().any(Option::is_some) => Destination::Postgres,
            (None, None) => match Vec::from_iter(before.into_keys()).as_slice() {
                [only] => Destination::Node(only.clone()),
                _ => {
                    bail!(refusal(
                        "the folder does not say where the nodes came from: set OLLIN_TO_POSTGRES, or give --to-postgres or --to-node"
                    ))
                }
            },
        };
        if let Destination::Node(name) = &destination {
            ensure!(nodes.contains_key(name), refusal(format!("cluster.toml has no node {name:?}: name one with --to-node")));
        }
        Ok(destination)
    }

    /// Returns the URL by which this machine reaches the table.
    pub(super) fn database_url(&self, folder: &SourceFolder) -> Result<String> {
        let BeforeMove { databases, operator_url, .. } = folder.before_move()?;
        let before = operator_url.or_else(|| databases.into_values().flatten().next());
        Ok(self
            .to_postgres
            .clone()
            .or(before)
            .ok_or_else(|| refusal("name the nodes' database in OLLIN_TO_POSTGRES, or with --to-postgres"))?)
    }

    pub(super) const fn mode(&self) -> RunMode {
        if self.dry_run { RunMode::DryRun } else { RunMode::Real }
    }

    /// Returns the attesters of `--remove`. A mistyped address is refused, because the key that was meant would reach the nodes.
    pub(super) fn removed_attesters(&self, known: &BTreeSet<Address>) -> Result<BTreeSet<Address>> {
        let removed = BTreeSet::from_iter(AddressList::join(&self.remove)?);
        let unknown = &removed - known;
        ensure!(
            unknown.is_empty(),
            refusal(format!(
                "--remove names {}, which is no attester of this folder: correct the address. If only a node's own keystore has that \
                 key, take it out there",
                first_few(&unknown)
            ))
        );
        Ok(removed)
    }

    /// Checks that the flags name no other URL than an earlier run in this folder has used.
    pub(super) fn repeats_urls(&self, earlier: &BeforeMove) -> bool {
        let keeps_url =
            |(node, url): (&String, &Option<String>)| self.url_of(node).is_none_or(|given| url.as_deref() == Some(given));
        (self.to_postgres.is_none() || self.to_postgres == earlier.operator_url) && earlier.databases.iter().all(keeps_url)
    }

    pub(super) fn url_of(&self, node: &str) -> Option<&str> {
        self.node_url.iter().rev().find_map(|given| given.strip_prefix(node)?.strip_prefix('='))
    }
}
