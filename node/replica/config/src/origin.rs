//! The origin of a setting's value, shown in error messages and in the printed configuration.

/// The place from which a setting's value came: a flag, the environment, the configuration file, the network or the default.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
pub(crate) enum SettingOrigin {
    #[display("--{_0}")]
    Flag(&'static str),
    Environment(&'static str),
    File(String),
    /// The network's file, with the words that name it.
    NetworkFile(String),
    /// The built-in profile of the named network.
    #[display("the profile of {_0}")]
    Profile(&'static str),
    /// The default that holds on a public L1 chain.
    #[display("default on a public chain")]
    PublicChain,
    #[display("default")]
    Default,
}

impl SettingOrigin {
    /// Checks whether the operator has set the value, as opposed to the network or a default.
    pub(crate) const fn is_operator(&self) -> bool {
        matches!(self, Self::Flag(_) | Self::Environment(_) | Self::File(_))
    }
}
