//! Implements `ollin sequencer rewards`, which compares each delegated attester's `coinbase` with its Split contract.

mod keystore_text;
mod report;
mod scan;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, Read};
use std::path::Path;

use alloy::primitives::Address;
use keystore_text::KeystoreTexts;
use ollin_console::address::AddressArgument;
use ollin_console::{errln, output};
use ollin_l1::diagnostics::Delegation;
use ollin_schema::RefusalCode;
pub(crate) use report::RewardsReport;
use report::{CoinbaseFinding, CoinbaseVerdict};
use scan::FoundDelegations;

use crate::connection::ConnectionArgs;
use crate::error::StakeError;

#[derive(Debug, clap::Args)]
pub(crate) struct RewardsArgs {
    /// Your number as a provider in the staking registry
    #[arg(long, value_name = "NUMBER")]
    provider: u64,
    /// The wallet that is meant to get all rewards, if you pay your delegators yourself
    #[arg(long, value_name = "ADDRESS", value_parser = AddressArgument::non_zero)]
    wallet: Option<AddressArgument>,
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
    let found = scan::find_delegations(arguments, &connection).await?;
    let mut report = compare(&coinbases, &found, arguments.wallet.map(AddressArgument::get));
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
    Ok(report)
}

/// Judges each pair of an attester and its coinbase. An attester has several if the keystores of several nodes disagree.
fn compare(coinbases: &BTreeSet<(Address, Address)>, found: &FoundDelegations, wallet: Option<Address>) -> RewardsReport {
    let mut delegations = BTreeMap::<Address, Vec<&Delegation>>::new();
    found.all.iter().for_each(|delegation| delegations.entry(delegation.attester).or_default().push(delegation));
    let attesters = BTreeSet::from_iter(coinbases.iter().map(|(attester, _)| *attester));
    let (delegated, not_in_keystore): (Vec<Address>, _) = delegations.keys().partition(|attester| attesters.contains(*attester));
    let finding = |&(attester, coinbase): &(Address, Address)| {
        let own = delegations.get(&attester)?;
        let expected = BTreeSet::from_iter(own.iter().map(|delegation| wallet.unwrap_or(delegation.split)));
        let verdict = if expected.len() > 1 {
            CoinbaseVerdict::SeveralSplits
        } else if wallet.is_none() && own.iter().any(|delegation| delegation.block > found.settled_block) {
            CoinbaseVerdict::Recent
        } else {
            CoinbaseVerdict::Wrong
        };
        (expected != [coinbase].into()).then_some(CoinbaseFinding { attester, coinbase, expected, verdict })
    };
    let findings = coinbases.iter().filter_map(finding).collect();
    RewardsReport {
        block: found.block,
        attesters: attesters.len(),
        delegated: delegated.len(),
        not_in_keystore,
        findings,
        copies: Vec::new(),
    }
}

fn confirm() -> Result<(), StakeError> {
    output::print_error(format_args!("Type yes to write the corrections: "));
    let mut answer = String::new();
    match io::stdin().lock().take(64).read_line(&mut answer) {
        Ok(_) if answer.trim() == "yes" => Ok(()),
        Ok(_) | Err(_) => Err(StakeError::refused(RefusalCode::NotConfirmed, "nothing was written: type yes, or give --yes")),
    }
}
