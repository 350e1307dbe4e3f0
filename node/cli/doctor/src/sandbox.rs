//! Checks that the sandbox of a systemd unit lets a replica write where its settings say.

use std::path::PathBuf;

use ollin_config::NodeConfig;
use ollin_console::sandbox::{Restriction, is_in_private_tmp};

/// A file or folder that a replica writes, with the setting that names it.
#[derive(Clone, Debug)]
pub struct WrittenPath {
    setting: &'static str,
    path: PathBuf,
}

impl WrittenPath {
    /// Returns the data directory, and the paths outside it that the settings name for writing.
    pub fn all(config: &NodeConfig) -> Vec<Self> {
        // A peer key file that exists is only read.
        let new_peer_key = config.p2p.as_ref().filter(|p2p| p2p.key.is_none() && !p2p.key_path.exists());
        let others = [
            ("OLLIN_ANCHOR_DIRECTORY", config.cluster.anchor_directory.as_ref()),
            ("OLLIN_OUTLET_RECORD", config.outlet_record.as_ref()),
            ("PEER_ID_PRIVATE_KEY_PATH", new_peer_key.map(|p2p| &p2p.key_path)),
        ];
        let others = others.into_iter().filter_map(|(setting, path)| Some(Self { setting, path: path?.clone() }));
        let data = Self { setting: "DATA_DIRECTORY", path: config.data_directory.clone() };
        [data].into_iter().chain(others.filter(|other| !other.path.starts_with(&config.data_directory))).collect()
    }

    /// Returns the fault and its remedy if a restriction keeps this process from writing the path.
    pub fn fault(&self) -> Option<String> {
        let Self { setting, path } = self;
        Restriction::on_writing(path)
            .map(|restriction| format!("{setting} is {}, which cannot be written: {restriction}", path.display()))
    }

    /// Returns a warning if systemd deletes the path when this process stops.
    pub fn warning(&self) -> Option<String> {
        let Self { setting, path } = self;
        is_in_private_tmp(path).then(|| format!("{setting} is {}, but {}", path.display(), Restriction::PrivateTmp))
    }
}
