//! The `ollin sequencer register` and `flush` commands. `register` puts attesters in the rollup's entry queue, and `flush` moves
//! them from there to the validator set.

use alloy::primitives::U256;
use ollin_console::address::AddressArgument;
use ollin_console::errln;
use ollin_console::path::PathArgument;
use ollin_keys::Registration;
use ollin_l1::staking::StakeState;
use ollin_l1::staking::abi::{IErc20, IStaking};
use ollin_schema::RefusalCode;
use ollin_text::{counted, counted_as};

use crate::call::{StakeCall, StakePlan};
use crate::connection::StakeContext;
use crate::display::stake;
use crate::error::StakeError;
use crate::wallet::{StakeWallet, WalletArgs};

/// The maximum number of attesters admitted in one transaction. Each admission verifies a BLS proof, and all of them must fit
/// within the gas limit.
const ADMISSIONS_PER_FLUSH_MAX: u64 = 10;

#[derive(Debug, clap::Args)]
pub(crate) struct RegisterArgs {
    /// File written by `ollin keys new --staker-output`
    #[arg(long, value_name = "FILE", default_value = Registration::FILE, value_parser = PathArgument::input())]
    staker_output: PathArgument,
    /// The only account that can withdraw the stake; keep its key off the replicas
    #[arg(long, value_name = "ADDRESS", value_parser = AddressArgument::non_zero)]
    withdrawer: AddressArgument,
    /// Account that pays the stake when --print is used; defaults to the withdrawer
    #[arg(long, value_name = "ADDRESS", value_parser = AddressArgument::non_zero, conflicts_with = "key_file")]
    from: Option<AddressArgument>,
    /// Leave the stake with this rollup when governance moves to a newer one
    #[arg(long)]
    stay: bool,
    #[command(flatten)]
    pub(crate) wallet: WalletArgs,
}

pub(crate) async fn register(rollup: &StakeContext, arguments: &RegisterArgs) -> Result<StakePlan, StakeError> {
    let (StakeContext { l1, terms, .. }, spender) = (rollup, rollup.address());
    let wallet = StakeWallet::open(rollup, &arguments.wallet).await?;
    let owner = wallet.address().unwrap_or(arguments.from.unwrap_or(arguments.withdrawer).get());
    let newcomers = filter_unregistered(rollup, Registration::read_all(&arguments.staker_output)?).await?;
    let amount = terms.activation_threshold.saturating_mul(U256::from(newcomers.len()));
    let held = l1.view(terms.asset, IErc20::balanceOfCall { owner }).await?;
    if held < amount {
        let (held, amount, asset) = (stake(held, terms), stake(amount, terms), terms.asset);
        return Err(StakeError::refused(
            RefusalCode::Funds,
            format!("{owner} holds {held}, and the stake is {amount}: send it the token {asset}"),
        ));
    }
    let awaits_approval = l1.view(terms.asset, IErc20::allowanceCall { owner, spender }).await? < amount;
    let mut calls = Vec::new();
    if awaits_approval {
        let explanation = format!("Allows the rollup {spender} to take {}.", stake(amount, terms));
        calls.push(StakeCall::new(terms.asset, &IErc20::approveCall { spender, amount }, explanation));
    }
    for newcomer in newcomers {
        let mut call = deposit(rollup, arguments, newcomer);
        call.awaits_approval = awaits_approval;
        calls.push(call);
    }
    let next =
        "A deposit waits in the entry queue: see `ollin sequencer status`. If nobody moves the queue: `ollin sequencer flush`.";
    wallet.execute(Some(owner), calls, next.to_owned()).await
}

/// Returns the registrations of attesters that have no deposit yet. The rollup would accept a second deposit, and refund it only
/// after it has passed through the entry queue.
async fn filter_unregistered(rollup: &StakeContext, all: Vec<Registration>) -> Result<Vec<Registration>, StakeError> {
    let (queue, mut newcomers) = (rollup.l1.entry_queue().await?, Vec::new());
    for registration in all {
        let attester = registration.attester;
        let stake_status = rollup.l1.stake_status(&rollup.terms, attester).await?;
        if stake_status.state == StakeState::Validating || queue.contains(&attester) {
            errln!("attester {attester} has its deposit already");
        } else if stake_status.withdrawer.is_some() {
            let message = format!("attester {attester} was registered before, and no address is admitted twice: make new keys");
            return Err(StakeError::refused(RefusalCode::Used, message));
        } else {
            newcomers.push(registration);
        }
    }
    if newcomers.is_empty() {
        return Err(StakeError::refused(
            RefusalCode::Registered,
            "every attester of the file has its deposit: see `ollin sequencer status`",
        ));
    }
    Ok(newcomers)
}

fn deposit(rollup: &StakeContext, &RegisterArgs { withdrawer, stay, .. }: &RegisterArgs, newcomer: Registration) -> StakeCall {
    let Registration { attester, public_key_g1: g1, public_key_g2: g2, proof_of_possession: proof } = newcomer;
    let withdrawer = withdrawer.get();
    let explanation = format!(
        "Stakes {} on attester {attester}.\nOnly {withdrawer} can take it out again. It {}.\n\
         Once admitted, an attester that misses its duties can be slashed.",
        stake(rollup.terms.activation_threshold, &rollup.terms),
        if stay { "stays with this rollup" } else { "moves along to each newer rollup" },
    );
    StakeCall::new(
        rollup.address(),
        &IStaking::depositCall { attester, withdrawer, g1, g2, proof, moveWithLatestRollup: !stay },
        explanation,
    )
}

pub(crate) async fn flush(rollup: &StakeContext, arguments: &WalletArgs) -> Result<StakePlan, StakeError> {
    let wallet = StakeWallet::open(rollup, arguments).await?;
    let waiting = rollup.l1.view(rollup.address(), IStaking::getEntryQueueLengthCall {}).await?;
    let places = rollup.l1.view(rollup.address(), IStaking::getAvailableValidatorFlushesCall {}).await?;
    let count = waiting.min(places).min(U256::from(ADMISSIONS_PER_FLUSH_MAX));
    if count.is_zero() {
        let queue = counted_as(waiting, "attester waits", "attesters wait");
        let message = format!("{queue}, and this epoch admits {places} more: see `ollin sequencer status`");
        return Err(StakeError::refused(RefusalCode::NothingToFlush, message));
    }
    let explanation =
        format!("Admits the first {count} of {} in the entry queue, whoever they belong to.", counted(waiting, "attester"));
    let call = StakeCall::new(rollup.address(), &IStaking::flushEntryQueueCall { toAdd: count }, explanation);
    let next = format!("They can be drawn for committees after this epoch and {} more.", rollup.terms.lag_epochs);
    wallet.execute(None, vec![call], next).await
}
