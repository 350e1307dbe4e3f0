//! The `ollin sequencer exit` and `finalize` commands, which send the two transactions that withdraw a stake.

use alloy::primitives::Address;
use ollin_console::address::AddressArgument;
use ollin_l1::staking::abi::IStaking;
use ollin_l1::staking::{StakeExit, StakeState};
use ollin_schema::RefusalCode;

use crate::call::{StakeCall, StakePlan};
use crate::connection::StakeContext;
use crate::display::{date, stake};
use crate::error::StakeError;
use crate::wallet::{StakeWallet, WalletArgs};

#[derive(Debug, clap::Args)]
pub(crate) struct ExitArgs {
    /// Address of the attester that leaves the validator set
    #[arg(value_parser = AddressArgument::non_zero)]
    attester: AddressArgument,
    /// Address that receives the stake; defaults to the withdrawer
    #[arg(long, value_name = "ADDRESS", value_parser = AddressArgument::non_zero)]
    recipient: Option<AddressArgument>,
    #[command(flatten)]
    pub(crate) wallet: WalletArgs,
}

#[derive(Debug, clap::Args)]
pub(crate) struct FinalizeArgs {
    /// Address of the attester whose exit to complete
    #[arg(value_parser = AddressArgument::non_zero)]
    attester: AddressArgument,
    #[command(flatten)]
    pub(crate) wallet: WalletArgs,
}

pub(crate) async fn initiate(rollup: &StakeContext, arguments: &ExitArgs) -> Result<StakePlan, StakeError> {
    let (StakeContext { l1, terms, .. }, attester) = (rollup, arguments.attester.get());
    let wallet = StakeWallet::open(rollup, &arguments.wallet).await?;
    let stake_status = l1.stake_status(terms, attester).await?;
    let (StakeState::Validating | StakeState::Zombie, Some(withdrawer)) = (stake_status.state, stake_status.withdrawer) else {
        return Err(wrong_state(attester, stake_status.state));
    };
    if let Some(sender) = wallet.address().filter(|sender| *sender != withdrawer) {
        let message = format!("the key is that of {sender}, and the withdrawer is {withdrawer}: give its key, or --print");
        return Err(StakeError::refused(RefusalCode::NotWithdrawer, message));
    }
    let recipient = arguments.recipient.map_or(withdrawer, AddressArgument::get);
    let (amount, when, consequence) = match stake_status.exit {
        Some(exit) => (
            exit.amount,
            date(exit.finalizable_at),
            format!("Claims the stake of attester {attester}, which is out of the set already."),
        ),
        None => {
            let (now, schedule) = (l1.head().await?.timestamp, l1.schedule());
            let epoch_s = schedule.epoch_duration.saturating_mul(schedule.slot_duration);
            let free = date(now.saturating_add(epoch_s.saturating_mul(terms.lag_epochs.saturating_add(1))));
            let consequence = format!(
                "Takes attester {attester} out of the set for good: it cannot register again.\nIt stays in committees that are drawn \
                 already, and can still be slashed: if this is mined now, keep the replicas running until {free}."
            );
            (stake_status.effective_balance, format!("about {}", date(now.saturating_add(terms.exit_delay_s))), consequence)
        }
    };
    let explanation =
        format!("{consequence}\n{} go to {recipient}, from {when} on; the recipient cannot be changed.", stake(amount, terms));
    let call = StakeCall::new(rollup.address(), &IStaking::initiateWithdrawCall { attester, recipient }, explanation);
    wallet.execute(Some(withdrawer), vec![call], format!("From {when} on: `ollin sequencer finalize {attester}`.")).await
}

pub(crate) async fn finalize(rollup: &StakeContext, arguments: &FinalizeArgs) -> Result<StakePlan, StakeError> {
    let (StakeContext { l1, terms, .. }, attester) = (rollup, arguments.attester.get());
    let wallet = StakeWallet::open(rollup, &arguments.wallet).await?;
    let stake_status = l1.stake_status(terms, attester).await?;
    let Some(StakeExit { amount, recipient: Some(recipient), finalizable_at }) = stake_status.exit else {
        return Err(wrong_state(attester, stake_status.state));
    };
    let now = l1.head().await?.timestamp;
    if now < finalizable_at {
        let message = format!(
            "the stake is locked until {}, and L1 is at {}: run the command again after that",
            date(finalizable_at),
            date(now)
        );
        return Err(StakeError::refused(RefusalCode::TooEarly, message));
    }
    let explanation = format!("Pays {}, the stake of attester {attester}, to {recipient}.", stake(amount, terms));
    let call = StakeCall::new(rollup.address(), &IStaking::finalizeWithdrawCall { attester }, explanation);
    wallet.execute(None, vec![call], "That completes the exit.".to_owned()).await
}

fn wrong_state(attester: Address, state: StakeState) -> StakeError {
    let (code, remedy) = match state {
        StakeState::None => (
            RefusalCode::NoStake,
            "check the address and --rollup-version; an attester in the entry queue has to be admitted first",
        ),
        StakeState::Validating | StakeState::Zombie => (RefusalCode::NotExiting, "`ollin sequencer exit` comes first"),
        StakeState::Exiting => (RefusalCode::Exiting, "`ollin sequencer finalize` comes next"),
    };
    StakeError::refused(code, format!("the state of attester {attester} is {state}: {remedy}"))
}
