//! Declares how a setting's value depends on the host. `ollin cluster init` and the Helm chart write the settings of several
//! hosts at once, and follow this declaration.

use super::{SETTINGS, SettingSpec};

/// The way in which a setting's value depends on the host. There is no default, so that a new setting must choose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettingNature {
    /// The value means the same on every host.
    Portable,
    /// The value selects the chain, and must be the same on every host.
    Chain,
    /// The value belongs to one host, and must agree with that host's entry in `cluster.json`.
    Membership,
    /// The value belongs to one host, and identifies that host to others.
    Identity,
    /// The value names the servers or peers to which the process connects.
    Endpoints,
    /// The value is an address on which the process listens for other hosts.
    ListenAddress,
    /// The value is an address on which the process listens for clients, which may be on the same host. Compose publishes the
    /// ports at this address of the host.
    PublishedAddress,
    /// The value names a file that is only read.
    InputFile,
    /// The value names a file that belongs to one host. The process creates the file if it is missing.
    IdentityFile,
    /// The value names a program or a folder that must be installed on the host.
    InstalledPath,
    /// The value names a file or a folder that the process writes.
    OutputPath,
}

impl SettingNature {
    /// Returns the nature of `value` in a replica's setting `variable`, or `None` if there is no such setting.
    pub fn of(variable: &str, value: &str) -> Option<Self> {
        SETTINGS.iter().find(|setting| setting.env == variable).map(|setting| setting.nature_of(value))
    }
}

impl SettingSpec {
    /// Returns the nature of one value. An empty value and the default fit every host unless they select the chain, and a file
    /// at a URL is on a server.
    pub(crate) fn nature_of(&self, value: &str) -> SettingNature {
        let is_off_by_default = self.default == Some("false") && crate::parse::switch(value) == Ok(false);
        let is_default = value.is_empty() || self.default == Some(value) || is_off_by_default;
        if is_default && self.nature != SettingNature::Chain {
            SettingNature::Portable
        } else if self.nature == SettingNature::InputFile && value.contains("://") && !value.starts_with("file:") {
            SettingNature::Endpoints
        } else {
            self.nature
        }
    }
}
