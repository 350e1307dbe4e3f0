//! Implements `ollin sequencer rewards`, which compares each delegated attester's `coinbase` with its Split contract.

mod delegation;
mod json_file;
mod keystore_text;
mod pace;
mod progress;
mod provider;
mod report;
mod scan;
mod target;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, Read};
use std::path::Path;

use alloy::primitives::Address;
use delegation::{Delegation, DepositOutcome};
use keystore_text::KeystoreTexts;
use ollin_console::address::AddressArgument;
use ollin_console::{errln, output};
use ollin_schema::RefusalCode;
use provider::{Provider, RememberedProviders};
pub(crate) use report::RewardsReport;
use report::{CoinbaseFinding, CoinbaseVerdict};
use target::ScanTarget;

use crate::connection::ConnectionArgs;
use crate::error::StakeError;

#[derive(Debug, clap::Args)]
pub(crate) struct RewardsArgs {
    /// Your number as a provider in the staking registry; the current folder remembers it
    #[arg(long, value_name = "NUMBER")]
    provider: Option<u64>,
    /// The wallet that is meant to get all rewards, if you pay your delegators yourself; the current folder remembers it
    #[arg(long, value_name = "ADDRESS", value_parser = AddressArgument::non_zero)]
    wallet: Option<AddressArgument>,
    /// Expect each delegation's Split again, in place of the remembered wallet
    #[arg(long, conflicts_with = "wallet")]
    no_wallet: bool,
    /// Correct the keystore's files, and keep a copy of each
    #[arg(long)]
    write: bool,
    /// Do not ask before writing
    #[arg(long, requires = "write")]
    yes: bool,
    /// The staking registry; has a default for mainnet and the testnet on Sepolia
    #[arg(long, value_name = "ADDRESS")]
    staking_registry: Option<AddressArgument>,
    /// The first L1 block that is searched; defaults to that of the known staking registry, or else to 0
    #[arg(long, value_name = "NUMBER")]
    from_block: Option<u64>,
}

pub(crate) async fn run(arguments: &RewardsArgs, connection: &ConnectionArgs) -> Result<RewardsReport, StakeError> {
    let connection = connection.with_defaults_of_folder(Path::new("."))?;
    let texts = KeystoreTexts::read(connection.keystore()?)?;
    let coinbases = texts.coinbases()?;
    let remembered = RememberedProviders::read()?;
    let target = ScanTarget::find(arguments, &connection).await?;
    let provider = remembered.complete(arguments, target.chain_id)?;
    let delegations = find_delegations(&target, provider.number).await?;
    let mut report = compare(&coinbases, delegations, provider, &target);
    let wrong = report.findings.iter().filter(|finding| finding.verdict == CoinbaseVerdict::Wrong);
    let corrected =
        texts.with_coinbases(&wrong.filter_map(|finding| Some((finding.attester, *finding.expected.first()?))).collect())?;
    let afterwards = corrected.coinbases()?;
    for finding in
        report.with_verdict(CoinbaseVerdict::Wrong).filter(|finding| afterwards.contains(&(finding.attester, finding.coinbase)))
    {
        finding.verdict = CoinbaseVerdict::NeedsOwnEntry;
    }
    if arguments.write && afterwards != coinbases {
        errln!("{report}");
        if !arguments.yes {
            confirm()?;
        }
        report.copies = corrected.replace(&texts)?;
        report.with_verdict(CoinbaseVerdict::Wrong).for_each(|finding| finding.verdict = CoinbaseVerdict::Corrected);
    }
    // A mere check replaces no remembered wallet, and adds one only if the delegated keys pay it in place of their Splits.
    let mut delegated = report.delegations.keys().filter(|attester| !report.rejected.contains(attester));
    let pays_split =
        |(attester, own): (&Address, &Vec<Delegation>)| own.iter().any(|one| coinbases.contains(&(*attester, one.split)));
    let has_splits = report.delegations.iter().any(pays_split);
    let is_paid = |wallet| !has_splits && delegated.any(|attester| coinbases.contains(&(*attester, wallet)));
    let is_in_use = remembered.wallet_of(provider).is_none() && provider.wallet.is_none_or(is_paid);
    if report.delegated > 0 && (arguments.write || is_in_use) {
        remembered.remember(provider);
    } else if remembered.wallet_of(provider) != provider.wallet {
        errln!("warning: the folder has not remembered this choice of a wallet, so repeat the flag with --write");
    }
    Ok(report)
}

async fn find_delegations(target: &ScanTarget, provider: u64) -> Result<BTreeMap<Address, Vec<Delegation>>, StakeError> {
    let events = scan::read_events(target).await?;
    let withdrawers = scan::read_withdrawers(target, &events, provider).await?;
    let delegations = delegation::judge(&events, provider, &withdrawers);
    if delegations.is_empty() {
        let message = format!("L1 shows no delegation to provider {provider}: check that number");
        return Err(StakeError::refused(RefusalCode::NoDelegation, message));
    }
    Ok(delegations)
}

/// Judges each pair of an attester and its coinbase. An attester has several if the keystores of several nodes disagree.
fn compare(
    coinbases: &BTreeSet<(Address, Address)>,
    delegations: BTreeMap<Address, Vec<Delegation>>,
    provider: Provider,
    target: &ScanTarget,
) -> RewardsReport {
    let attesters = BTreeSet::from_iter(coinbases.iter().map(|(attester, _)| *attester));
    let is_rejected = |attester: &&Address| delegations[*attester].iter().all(|one| one.outcome == DepositOutcome::Rejected);
    let (mut rejected, others): (Vec<Address>, _) = delegations.keys().partition(is_rejected);
    rejected.retain(|attester| attesters.contains(attester));
    let (delegated, not_in_keystore): (Vec<Address>, _) = others.into_iter().partition(|attester| attesters.contains(attester));
    let findings =
        coinbases.iter().filter_map(|pair| finding(*pair, delegations.get(&pair.0)?, provider.wallet, target.settled_block));
    RewardsReport {
        block: target.last_block,
        provider: provider.number,
        wallet: provider.wallet,
        attesters: attesters.len(),
        delegated: delegated.len(),
        rejected,
        not_in_keystore,
        findings: findings.collect(),
        copies: Vec::new(),
        delegations,
    }
}

/// Compares an attester's coinbase with its delegations, and returns `None` if the coinbase needs no attention.
fn finding(
    (attester, coinbase): (Address, Address),
    delegations: &[Delegation],
    wallet: Option<Address>,
    settled_block: u64,
) -> Option<CoinbaseFinding> {
    let possible = Vec::from_iter(delegations.iter().filter(|one| one.outcome != DepositOutcome::Rejected));
    let expected = BTreeSet::from_iter(possible.iter().map(|one| wallet.unwrap_or(one.split)));
    let verdict = match possible[..] {
        _ if wallet == Some(coinbase) => return None,
        [] if delegations.iter().any(|one| one.split == coinbase) => CoinbaseVerdict::RejectedSplit,
        [] => return None,
        [_, _, ..] => CoinbaseVerdict::SeveralSplits,
        [one] if one.outcome == DepositOutcome::Unclear => CoinbaseVerdict::Unclear,
        [_] if expected.contains(&coinbase) => return None,
        [one] if wallet.is_none() && one.block > settled_block => CoinbaseVerdict::Recent,
        [_] => CoinbaseVerdict::Wrong,
    };
    Some(CoinbaseFinding { attester, coinbase, expected, verdict })
}

fn confirm() -> Result<(), StakeError> {
    output::print_error(format_args!("Type yes to write the corrections: "));
    let mut answer = String::new();
    match io::stdin().lock().take(64).read_line(&mut answer) {
        Ok(_) if answer.trim() == "yes" => Ok(()),
        Ok(_) | Err(_) => Err(StakeError::refused(RefusalCode::NotConfirmed, "nothing was written: type yes, or give --yes")),
    }
}
