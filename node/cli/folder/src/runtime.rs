//! Describes the files that a replica sees under Compose and under systemd.

use std::path::{Component, Path};

/// The folders that `ProtectHome` and `PrivateTmp` hide from the systemd unit.
const HIDDEN_FROM_UNIT: [&str; 5] = ["/home", "/root", "/run/user", "/tmp", "/var/tmp"];

/// The program that runs the replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Runtime {
    Compose,
    Systemd,
}

impl Runtime {
    /// Returns the path at which a running replica finds its host's folder `cluster`.
    pub(crate) const fn cluster_directory(self) -> &'static str {
        match self {
            Self::Compose => "/var/lib/cluster",
            Self::Systemd => "/etc/ollin/cluster",
        }
    }

    /// Returns the path at which a running replica finds its host's folder `keys`.
    pub(crate) const fn keys_directory(self) -> &'static str {
        match self {
            Self::Compose => "/var/lib/keystore",
            Self::Systemd => "/etc/ollin/keys",
        }
    }

    pub(crate) const fn data_directory(self) -> &'static str {
        match self {
            Self::Compose => "/var/lib/data",
            Self::Systemd => "/var/lib/ollin",
        }
    }

    /// Checks whether a replica can write `path`, and finds it again after a restart. A container's working directory is its data
    /// directory.
    pub(crate) fn can_write(self, path: &Path) -> bool {
        let is_in_data = path.starts_with(self.data_directory()) || (self == Self::Compose && path.is_relative());
        (is_in_data || path.starts_with("/dev/shm")) && path.components().all(|part| part != Component::ParentDir)
    }

    /// Checks whether a replica can see a file that the operator provides at the absolute `path`.
    pub(crate) fn can_read(self, path: &Path) -> bool {
        match self {
            Self::Compose => [self.cluster_directory(), self.data_directory()].iter().any(|folder| path.starts_with(folder)),
            Self::Systemd => path.is_absolute() && !HIDDEN_FROM_UNIT.iter().any(|folder| path.starts_with(folder)),
        }
    }
}
