//! The command line of `ollin cluster apply`.

use std::time::Duration;

use clap::Args;
use ollin_console::path::PathArgument;

use crate::plan::{AcceptWord, Consent};

const DEFAULT_TIMEOUT_S: u32 = 180;

/// The arguments of `ollin cluster apply`.
#[derive(Clone, Debug, Args)]
pub struct ApplyArgs {
    /// The folder that `ollin cluster init` has written [default: the current folder]
    #[arg(long, value_name = "DIRECTORY")]
    pub(crate) out: Option<PathArgument>,
    /// Print the steps, and change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Do not ask before the first step. This gives none of the permissions of the other flags
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) consent: Consent,
    /// Take what a newer copy has applied and what was changed on the hosts into the folder, except for keys, and change no host
    #[arg(long, conflicts_with = "overwrite")]
    pub(crate) fetch: bool,
    /// Like --fetch, but take the keys too. It removes none
    #[arg(long, conflicts_with = "overwrite")]
    pub(crate) fetch_keys: bool,
    /// Only write the folders host-N and those of the nodes again, without SSH
    #[arg(long, conflicts_with_all = ["dry_run", "fetch", "fetch_keys"])]
    pub(crate) files_only: bool,
    /// Make a publisher key for each official node that has none
    #[arg(long, conflicts_with_all = ["dry_run", "fetch", "fetch_keys"])]
    pub(crate) make_publishers: bool,
    /// The time in which a restarted replica must work as well as before. Its previous files and release are restored otherwise
    #[arg(long, value_name = "SECONDS", default_value_t = DEFAULT_TIMEOUT_S)]
    pub(crate) timeout: u32,
    /// Print the result, or the error, as one JSON object
    #[arg(long)]
    pub json: bool,
    /// True if the run is a part of `cluster migrate`. The nodes' first files then need no question, and their old settings no warning.
    #[arg(skip)]
    pub(crate) finishes_move: bool,
    /// True if the run follows a renewal, whose question covers the steps that it leaves.
    #[arg(skip)]
    pub(crate) follows_renewal: bool,
}

impl ApplyArgs {
    /// Makes the run ask before any step other than giving a node its first files.
    pub fn asking_beyond_the_move(self) -> Self {
        Self { yes: false, ..self }
    }

    pub fn accepting(mut self, word: Option<AcceptWord>) -> Self {
        self.consent.accept.extend(word);
        self
    }

    pub(crate) const fn only_fetches(&self) -> bool {
        self.fetch || self.fetch_keys
    }

    /// Checks whether the run asks its questions, and prints for a person.
    pub const fn is_interactive(&self) -> bool {
        !(self.yes || self.json || self.dry_run)
    }

    /// Makes the cluster's folder the current one, and returns the arguments for a further run in it.
    pub fn enter_folder(&self) -> std::io::Result<Self> {
        self.out.as_deref().map(std::env::set_current_dir).transpose()?;
        Ok(Self { out: None, ..self.clone() })
    }

    pub fn timeout(&self) -> Duration {
        Duration::from_secs(self.timeout.into())
    }

    pub fn as_dry_run(&self) -> Self {
        Self { dry_run: true, ..self.clone() }
    }

    /// Returns the arguments of `ollin cluster apply --yes` as a part of the move.
    pub fn for_move() -> Self {
        Self {
            out: None,
            dry_run: false,
            yes: true,
            consent: Consent::default(),
            fetch: false,
            fetch_keys: false,
            files_only: false,
            make_publishers: false,
            timeout: DEFAULT_TIMEOUT_S,
            json: false,
            finishes_move: true,
            follows_renewal: false,
        }
    }
}
