//! The origin of a setting's value, shown in error messages and in the printed configuration.

use std::fmt;

/// The place from which a setting's value came: a flag, the environment, the configuration file, the network or the default.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SettingOrigin {
    Flag(&'static str),
    Environment(&'static str),
    File(String),
    /// The network's file, with the words that name it.
    NetworkFile(String),
    /// The built-in profile of the named network.
    Profile(&'static str),
    /// The default that holds on a public L1 chain.
    PublicChain,
    Default,
}

impl SettingOrigin {
    /// Checks whether the operator has set the value, as opposed to the network or a default.
    pub(crate) const fn is_operator(&self) -> bool {
        matches!(self, Self::Flag(_) | Self::Environment(_) | Self::File(_))
    }
}

impl fmt::Display for SettingOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Flag(flag) => write!(f, "--{flag}"),
            Self::Environment(name) => f.write_str(name),
            Self::File(path) => f.write_str(path),
            Self::NetworkFile(description) => f.write_str(description),
            Self::Profile(network) => write!(f, "the profile of {network}"),
            Self::PublicChain => f.write_str("default on a public chain"),
            Self::Default => f.write_str("default"),
        }
    }
}
