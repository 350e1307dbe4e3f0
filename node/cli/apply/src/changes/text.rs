//! Prints the changes of a run. Many changes of one kind become a count with examples.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use ollin_hosts::observed::HostName;
use ollin_text::{comma_separated, counted};

use super::{Change, Changes};

/// The number of changes of one kind, at the same hosts, up to which each is shown.
const MAX_LISTED: usize = 20;
/// The number of examples for more changes than that.
const EXAMPLES: usize = 5;

impl fmt::Display for Changes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.0.is_empty() {
            writeln!(f, "These changes are due:")?;
        }
        for kind in Vec::from_iter(&self.0).chunk_by(|left, right| left.0.title() == right.0.title()) {
            let mut by_hosts = BTreeMap::<_, Vec<_>>::new();
            kind.iter().for_each(|(change, hosts)| by_hosts.entry(*hosts).or_default().push(*change));
            by_hosts.iter().try_for_each(|(hosts, changes)| write_group(f, hosts, changes))?;
        }
        Ok(())
    }
}

/// Writes changes of one kind. There is at least one.
fn write_group(f: &mut fmt::Formatter<'_>, hosts: &BTreeSet<HostName>, changes: &[&Change]) -> fmt::Result {
    writeln!(f, "  {} at {}:", counted(changes.len(), changes[0].title()), comma_separated(hosts))?;
    if matches!(changes[0], Change::Setting { .. } | Change::CompanionSetting { .. }) {
        return writeln!(f, "      {}", comma_separated(changes));
    }
    if changes.len() <= MAX_LISTED {
        return changes.iter().try_for_each(|change| writeln!(f, "      {change}"));
    }
    changes.iter().take(EXAMPLES).try_for_each(|change| writeln!(f, "      {change}"))?;
    writeln!(f, "      and {} more, which --dry-run --json lists", changes.len() - EXAMPLES)
}

impl Change {
    const fn title(&self) -> &'static str {
        match self {
            Self::UnknownKeys { .. } => "unknown change",
            Self::AttesterRemoved { .. } => "removed attester",
            Self::AttesterAdded { .. } => "new attester",
            Self::Coinbase { .. } => "changed coinbase",
            Self::FeeRecipient { .. } => "changed fee recipient",
            Self::Signer { .. } => "changed remote signer",
            Self::PublisherRemoved { .. } => "removed publisher",
            Self::PublisherAdded { .. } => "new publisher",
            Self::FundingAccountRemoved { .. } => "removed funding account",
            Self::FundingAccountAdded { .. } => "new funding account",
            Self::LoginRemoved { .. } => "revoked login",
            Self::LoginAdded { .. } => "new secret",
            Self::Setting { .. } => "changed setting",
            Self::CompanionSetting { .. } => "changed companion setting",
            Self::Release { .. } => "changed release",
        }
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnknownKeys { reason } => {
                write!(f, "any attester or coinbase may change, because the present ones are unknown: {reason}")
            }
            Self::AttesterAdded { attester, coinbase } => write!(f, "{attester}, whose rewards go to {coinbase}"),
            Self::Coinbase { attester, old, new } => write!(f, "the rewards of {attester} go to {new} instead of {old}"),
            Self::FeeRecipient { attester, old, new } => write!(f, "{attester} has {new} instead of {old}"),
            Self::Signer { attester } => write!(f, "for {attester}"),
            Self::AttesterRemoved { attester: address }
            | Self::PublisherRemoved { address }
            | Self::PublisherAdded { address }
            | Self::FundingAccountRemoved { address }
            | Self::FundingAccountAdded { address } => write!(f, "{address}"),
            Self::LoginAdded { login } => write!(f, "for the login {}", login.escape_debug()),
            Self::LoginRemoved { login: name } | Self::Setting { name } | Self::CompanionSetting { name } => {
                write!(f, "{}", name.escape_debug())
            }
            Self::Release { old: Some(old), new: Some(new), .. } if old == new => write!(f, "another build of version {new}"),
            Self::Release { old, new, is_older } => {
                let old = old.as_deref().unwrap_or("no known version");
                let remark =
                    if *is_older { ", which is an older version: check in the changelog that you can go back" } else { "" };
                write!(f, "from {old} to {}{remark}", new.as_deref().unwrap_or("an unknown version"))
            }
        }
    }
}
