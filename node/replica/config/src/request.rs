//! The raw input to the configuration, from the command line and the environment, before validation.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::fault::ConfigFault;
use crate::setting::SettingFlags;

/// The environment variables. They are passed in as a value, so that loading the configuration does not depend on the process's
/// own environment.
pub type Environment = BTreeMap<String, String>;

/// The components that `ollin start` is asked to run, by the flags `--node`, `--archiver` and `--sequencer`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Modules {
    /// True if `--node` was given.
    pub node: bool,
    /// True if `--archiver` was given. It has no effect together with `--node`, which already includes an archiver.
    pub archiver: bool,
    /// True if `--sequencer` was given. Without that flag, the replica is in drop-in mode.
    pub sequencer: bool,
}

/// The command line of `ollin start`, before validation.
#[derive(Clone, Debug, Default)]
pub struct StartRequest {
    pub modules: Modules,
    /// The configuration file given with `--config`.
    pub file: Option<PathBuf>,
    pub flags: SettingFlags,
}

impl Modules {
    /// Returns an error if `--node` is missing, without which no replica can start. The messages follow the official node's.
    ///
    /// Source: npm @aztec/aztec 4.1.2, `src/cli/aztec_start_action.ts`.
    pub(crate) fn check(self) -> Option<ConfigFault> {
        let message = match self {
            Self { node: true, .. } => return None,
            Self { node: false, sequencer: true, .. } => "Cannot run a standalone sequencer without a node: add --node",
            Self { archiver: true, .. } => "--archiver is given alone, expected --node --archiver --sequencer",
            Self { .. } => "No module specified to start: add --node --archiver --sequencer",
        };
        Some(ConfigFault::plain(message))
    }
}
