//! The result of `ollin sequencer rewards`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;

use alloy::primitives::Address;
use ollin_text::{comma_separated, counted};
use serde::Serialize;

use super::delegation::Delegation;

/// The exit code of a run after which some coinbase is wrong or uncertain.
const EXIT_WORK_REMAINS: u8 = 5;

#[derive(Serialize)]
pub(crate) struct RewardsReport {
    /// The last L1 block that was searched.
    pub(super) block: u64,
    pub(super) provider: u64,
    pub(super) wallet: Option<Address>,
    pub(super) attesters: usize,
    pub(super) delegated: usize,
    /// The keystore's attesters whose delegations to the provider the rollup has all rejected.
    pub(super) rejected: Vec<Address>,
    /// The provider's delegated attesters that the keystore does not list.
    pub(super) not_in_keystore: Vec<Address>,
    pub(super) findings: Vec<CoinbaseFinding>,
    /// The copies of the files as they were before `--write`.
    pub(super) copies: Vec<PathBuf>,
    /// All delegations to the provider, by attester.
    pub(super) delegations: BTreeMap<Address, Vec<Delegation>>,
}

#[derive(Serialize)]
pub(super) struct CoinbaseFinding {
    pub(super) attester: Address,
    pub(super) coinbase: Address,
    pub(super) expected: BTreeSet<Address>,
    pub(super) verdict: CoinbaseVerdict,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum CoinbaseVerdict {
    Wrong,
    Corrected,
    SeveralSplits,
    Recent,
    NeedsOwnEntry,
    Unclear,
    /// The coinbase is the Split of a rejected deposit, and no other delegation shows the right one.
    RejectedSplit,
}

impl RewardsReport {
    pub(crate) fn exit_code(&self) -> u8 {
        let has_keys_of_provider = self.delegated > 0 || !self.rejected.is_empty();
        if has_keys_of_provider && self.findings.iter().all(|finding| finding.verdict == CoinbaseVerdict::Corrected) {
            0
        } else {
            EXIT_WORK_REMAINS
        }
    }

    pub(super) fn with_verdict(&mut self, verdict: CoinbaseVerdict) -> impl Iterator<Item = &mut CoinbaseFinding> {
        self.findings.iter_mut().filter(move |finding| finding.verdict == verdict)
    }
}

impl fmt::Display for RewardsReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut open = 0;
        for CoinbaseFinding { attester, coinbase, expected, verdict } in &self.findings {
            let remedy = match verdict {
                CoinbaseVerdict::Corrected => continue,
                CoinbaseVerdict::Wrong => "--write corrects it",
                CoinbaseVerdict::SeveralSplits | CoinbaseVerdict::Unclear => {
                    "it is unclear which deposit gets this key, so --write leaves it alone. Try again later or with other endpoints"
                }
                CoinbaseVerdict::RejectedSplit => "this is the Split of a rejected deposit, so enter the right coinbase by hand",
                CoinbaseVerdict::Recent => "the delegation is not final yet, so try again in 15 minutes",
                CoinbaseVerdict::NeedsOwnEntry => "give the key an entry of its own, apart from its folder's other keys",
            };
            open += 1;
            let expected = if expected.is_empty() { "another address".to_owned() } else { comma_separated(expected) };
            writeln!(f, "{attester} pays {coinbase}, expected {expected}: {remedy}")?;
        }
        if let Some(wallet) = self.wallet {
            writeln!(f, "Provider {} collects all rewards in the wallet {wallet}.", self.provider)?;
        }
        let attesters = counted(self.attesters, "attester");
        writeln!(
            f,
            "Up to L1 block {}: {attesters}, {} delegated, {open} with a wrong or uncertain coinbase.",
            self.block, self.delegated
        )?;
        if let Some(first) = self.rejected.first() {
            let attesters = counted(self.rejected.len(), "attester");
            writeln!(
                f,
                "The rollup rejects the delegations of {attesters}, beginning with {first}. --write leaves such keys alone."
            )?;
        }
        if let Some(first) = self.not_in_keystore.first() {
            writeln!(
                f,
                "The keystore lacks {}, beginning with {first}.",
                counted(self.not_in_keystore.len(), "delegated attester")
            )?;
        }
        if !self.copies.is_empty() {
            let copies = comma_separated(self.copies.iter().map(|copy| copy.display()));
            writeln!(f, "Corrected {}, and kept {copies}.", counted(self.findings.len() - open, "coinbase"))?;
            writeln!(f, "Run `ollin cluster apply`, or let the nodes reload their keystores.")?;
        }
        Ok(())
    }
}
