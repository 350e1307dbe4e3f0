//! What the command line and the environment say, unchecked.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::fault::Fault;
use crate::setting::SettingFlags;

/// The environment, given as a value so that reading it is a pure function.
pub type Environment = BTreeMap<String, String>;

/// Which parts `ollin start` was asked for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Modules {
    /// `--node`.
    pub node: bool,
    /// `--archiver`: without effect beside `--node`, which contains one.
    pub archiver: bool,
    /// `--sequencer`: without it the replica only signs, for official nodes.
    pub sequencer: bool,
}

/// What was said on the command line.
#[derive(Clone, Debug, Default)]
pub struct StartRequest {
    /// Parts.
    pub modules: Modules,
    /// `--config`.
    pub file: Option<PathBuf>,
    /// Settings given as flags.
    pub flags: SettingFlags,
}

impl Modules {
    /// The official node's messages for combinations that make no replica.
    ///
    /// Source: npm @aztec/aztec 4.1.2, `src/cli/aztec_start_action.ts`.
    pub(crate) fn check(self) -> Option<Fault> {
        let message = match self {
            Self { node: true, .. } => return None,
            Self { node: false, sequencer: true, .. } => "Cannot run a standalone sequencer without a node: add --node",
            Self { archiver: true, .. } => "--archiver is given alone, expected --node --archiver --sequencer",
            Self { .. } => "No module specified to start: add --node --archiver --sequencer",
        };
        Some(Fault::plain(message))
    }
}
