//! Sending of staking transactions. Each transaction is simulated first. It is then either printed for an external wallet, or
//! confirmed by the operator, sent and awaited.

use std::io::{self, BufRead, Read};
use std::time::Duration;

use alloy::consensus::{SignableTransaction, TxEip1559};
use alloy::eips::Encodable2718;
use alloy::primitives::{Address, B256, U256};
use ollin_console::path::PathArgument;
use ollin_console::{errln, output};
use ollin_keys::{AccountKey, input};
use ollin_l1::simulation::TRANSACTION_GAS_LIMIT;
use ollin_l1::{L1, SendError};
use ollin_schema::RefusalCode;

use crate::call::{StakeCall, StakePlan};
use crate::connection::StakeContext;
use crate::display::ether;
use crate::error::StakeError;

/// The extra gas that is added to every estimate.
///
/// The staking escrow and governance contracts keep histories with one entry for each timestamp. A simulation at the same
/// timestamp as another staker's transaction only overwrites the newest entries, whereas the real transaction must append
/// entries. After Ethereum's fork Amsterdam, each takes about 120,000 gas more. Unused gas is not charged.
const HISTORY_GAS: u64 = 1_500_000;
/// The highest gas limit of a transaction whose estimate is only possible after that fork. Endpoints estimate no more.
const AMSTERDAM_GAS_LIMIT: u64 = 50_000_000;
const RECEIPT_POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, clap::Args)]
pub(crate) struct WalletArgs {
    /// File that holds the sender's private key (- for standard input, which also needs --yes)
    #[arg(long, value_name = "FILE", required_unless_present = "print", value_parser = PathArgument::input())]
    pub(crate) key_file: Option<PathArgument>,
    /// Print the calldata for a hardware wallet or a Safe instead of sending anything
    #[arg(long, conflicts_with_all = ["key_file", "yes"])]
    print: bool,
    /// Send without asking for confirmation
    #[arg(long)]
    yes: bool,
    /// Time to wait for each transaction to be mined
    #[arg(long, value_name = "SECONDS", default_value_t = 300, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    timeout: u64,
}

/// The sender of a staking command's transactions. It signs with the key from `--key-file`, or only simulates if `--print` is
/// set.
pub(crate) struct StakeWallet<'a> {
    l1: &'a L1,
    arguments: &'a WalletArgs,
    /// The key from `--key-file`, or `None` if the transactions are printed for an external wallet.
    key: Option<AccountKey>,
}

impl<'a> StakeWallet<'a> {
    pub(crate) async fn open(rollup: &'a StakeContext, arguments: &'a WalletArgs) -> Result<Self, StakeError> {
        let key = arguments.key_file.as_ref().map(|path| input::private_key("--key-file", path)).transpose()?;
        let wallet = Self { l1: &rollup.l1, arguments, key };
        if let Some(sender) = wallet.address() {
            if rollup.ours.iter().any(|attester| attester.publishers.contains(&sender)) {
                let remedy = "use another account, or stop the replicas and give --key-store-directory ''";
                return Err(StakeError::refused(
                    RefusalCode::Publisher,
                    format!("{sender} is a publisher, whose nonces the cluster manages: {remedy}"),
                ));
            }
            // Fail on a pending transaction before L1 is read for the plan. It may be from an earlier run of this command, and
            // the plan would then repeat it.
            wallet.free_nonce(sender).await?;
        }
        Ok(wallet)
    }

    /// Returns the address of the key from `--key-file`, or `None` if the transactions are only printed.
    pub(crate) fn address(&self) -> Option<Address> {
        self.key.as_ref().map(AccountKey::address)
    }

    /// Simulates the calls and, if the wallet has a key, sends them in order. `from` is the account that must send them, or
    /// `None` if any account may. `next` is advice to print afterwards.
    pub(crate) async fn execute(
        &self,
        from: Option<Address>,
        calls: Vec<StakeCall>,
        next: String,
    ) -> Result<StakePlan, StakeError> {
        let (chain_id, from) = (self.l1.constants().chain_id, self.address().or(from));
        let mut plan = StakePlan { chain_id, from, transactions: calls, next };
        for call in plan.transactions.iter_mut().filter(|call| !call.awaits_approval) {
            call.gas = Some(self.simulate(from.unwrap_or_default(), call).await?);
        }
        let Some(key) = &self.key else { return Ok(plan) };
        for (mined, call) in plan.transactions.iter_mut().enumerate() {
            let sent = self.send(key, call).await;
            call.hash = Some(sent.map_err(|error| if mined == 0 { error } else { StakeError::HalfDone(mined, error.into()) })?);
        }
        Ok(plan)
    }

    async fn simulate(&self, from: Address, call: &StakeCall) -> Result<u64, StakeError> {
        Ok(self.l1.estimate_gas(call.function, from, call.to, call.data.clone()).await?)
    }

    async fn send(&self, key: &AccountKey, call: &mut StakeCall) -> Result<B256, StakeError> {
        let sender = key.address();
        let gas = *call.gas.insert(self.simulate(sender, call).await?);
        let market = self.l1.market_fees().await?;
        let transaction = TxEip1559 {
            chain_id: self.l1.constants().chain_id,
            nonce: self.free_nonce(sender).await?,
            gas_limit: gas_limit(gas),
            max_fee_per_gas: market.base_fee_wei.saturating_mul(2).saturating_add(market.priority_fee_wei),
            max_priority_fee_per_gas: market.priority_fee_wei,
            to: call.to.into(),
            input: call.data.clone(),
            ..TxEip1559::default()
        };
        let (cost, balance) =
            (U256::from(transaction.gas_limit) * U256::from(transaction.max_fee_per_gas), self.l1.balance(sender).await?);
        if balance < cost {
            let message = format!("{sender} holds {}, and gas may cost {}: send it ether", ether(balance), ether(cost));
            return Err(StakeError::refused(RefusalCode::Funds, message));
        }
        errln!("{}\n  from {sender} to {} on chain {}", call.explanation, call.to, transaction.chain_id);
        errln!("  simulated: succeeds with {gas} gas, and costs at most {}", ether(cost));
        self.confirm()?;
        let signature = key.sign(&transaction.signature_hash());
        let signed = transaction.into_signed(signature);
        match self.l1.send_raw(&signed.encoded_2718()).await {
            // Wait for a receipt even if the endpoint did not respond, because it may still have accepted the transaction.
            Ok(_) | Err(SendError::AlreadyKnown | SendError::Unreachable(_)) => self.wait_until_mined(*signed.hash()).await,
            Err(refusal) => Err(StakeError::Unknown(*signed.hash(), refusal.to_string())),
        }
    }

    async fn free_nonce(&self, sender: Address) -> Result<u64, StakeError> {
        let (pending, mined) = (self.l1.pending_transaction_count(sender).await?, self.l1.transaction_count(sender).await?);
        if pending > mined {
            let remedy = "wait until it is mined, or replace it with your wallet";
            return Err(StakeError::refused(
                RefusalCode::Pending,
                format!("a transaction of {sender} is pending at nonce {mined}: {remedy}"),
            ));
        }
        Ok(mined)
    }

    fn confirm(&self) -> Result<(), StakeError> {
        if self.arguments.yes {
            return Ok(());
        }
        output::print_error(format_args!("Type yes to send it: "));
        let mut answer = String::new();
        match io::stdin().lock().take(64).read_line(&mut answer) {
            Ok(_) if answer.trim() == "yes" => Ok(()),
            Ok(_) | Err(_) => Err(StakeError::refused(RefusalCode::NotConfirmed, "it was not sent: type yes, or give --yes")),
        }
    }

    async fn wait_until_mined(&self, hash: B256) -> Result<B256, StakeError> {
        errln!("  sent as {hash}, waiting for a block");
        let receipt = async {
            loop {
                tokio::time::sleep(RECEIPT_POLL_INTERVAL).await;
                // Keep polling after an error, because a temporary endpoint failure does not mean that the transaction failed.
                if let Ok(Some(receipt)) = self.l1.receipt(hash).await {
                    return receipt;
                }
            }
        };
        match tokio::time::timeout(Duration::from_secs(self.arguments.timeout), receipt).await {
            Ok(receipt) if receipt.succeeded => Ok(hash),
            Ok(_) => Err(StakeError::Reverted(hash)),
            Err(_) => Err(StakeError::Unknown(hash, format!("no receipt within {} s", self.arguments.timeout))),
        }
    }
}

/// Returns the gas limit for an `estimate`, with as much of the margin as L1 accepts.
fn gas_limit(estimate: u64) -> u64 {
    let highest = if estimate > TRANSACTION_GAS_LIMIT { AMSTERDAM_GAS_LIMIT.max(estimate) } else { TRANSACTION_GAS_LIMIT };
    estimate.saturating_add(estimate / 4).saturating_add(HISTORY_GAS).min(highest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_gas_limit_is_never_below_the_estimate() {
        let limits = [400_000, 16_000_000, 20_000_000, 55_000_000].map(gas_limit);
        assert_eq!(limits, [2_000_000, TRANSACTION_GAS_LIMIT, 26_500_000, 55_000_000]);
    }
}
