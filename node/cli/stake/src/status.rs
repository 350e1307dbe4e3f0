//! The `ollin sequencer status` command, which reads the staking state from L1. The structs here define its JSON output.

#[cfg(test)]
mod endpoint;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use alloy::primitives::{Address, U256, uint};
use ollin_console::address::AddressArgument;
use ollin_l1::L1Error;
use ollin_l1::staking::{StakeState, StakingTerms};
use ollin_protocol::units::{CheckpointNumber, L1BlockNumber};
use serde::{Serialize, Serializer};

use crate::connection::StakeContext;
use crate::display::{date, decimal};
use crate::error::StakeError;
use crate::performance::{DutyRates, Performance};

/// The minimum balance that Aztec's guide recommends for a publisher, 0.1 ether.
pub const PUBLISHER_BALANCE_MIN_WEI: U256 = uint!(100_000_000_000_000_000_U256);

#[derive(Debug, clap::Args)]
pub(crate) struct StakeStatusArgs {
    /// Address of the attester to show; defaults to all attesters in the keystore
    #[arg(value_parser = AddressArgument::non_zero)]
    pub(crate) address: Option<AddressArgument>,
    /// Number of complete epochs before the current one to include in the attestation and proposal rates
    #[arg(long, value_name = "N", default_value_t = 8, value_parser = clap::value_parser!(u64).range(..=256))]
    epochs: u64,
}

#[derive(Debug, Serialize)]
pub(crate) struct StakeReport {
    pub(crate) chain_id: u64,
    pub(crate) l1_block: L1BlockNumber,
    pub(crate) registry: Address,
    pub(crate) rollup: Address,
    pub(crate) rollup_version: u64,
    #[serde(flatten, serialize_with = "terms")]
    pub(crate) terms: StakingTerms,
    pub(crate) checkpointed: CheckpointNumber,
    pub(crate) proven: CheckpointNumber,
    pub(crate) performance: Option<Performance>,
    /// The reason why the attestation and proposal rates could not be read from L1, or `None` if they were read. The command
    /// still succeeds, because an endpoint that serves no logs can still report the stake.
    pub(crate) performance_error: Option<String>,
    pub(crate) attesters: Vec<AttesterReport>,
}

#[derive(Debug, Serialize)]
pub(crate) struct AttesterReport {
    pub(crate) address: Address,
    pub(crate) state: StakeState,
    /// The attester's position in the entry queue, starting at 1, or `None` if it is not queued.
    pub(crate) queue_position: Option<usize>,
    #[serde(serialize_with = "decimal")]
    pub(crate) effective_balance: U256,
    pub(crate) withdrawer: Option<Address>,
    pub(crate) exit: Option<ExitReport>,
    pub(crate) publishers: Vec<PublisherFunds>,
    pub(crate) performance: Option<DutyRates>,
    /// The number of checkpoints that this attester should have attested, but whose attestations could not be read. They are left
    /// out of its attestation rate.
    pub(crate) unread_checkpoints: Option<u64>,
}

#[derive(Debug, Serialize)]
pub(crate) struct ExitReport {
    #[serde(serialize_with = "decimal")]
    pub(crate) amount: U256,
    pub(crate) recipient: Option<Address>,
    finalizable_at: u64,
    pub(crate) date: String,
}

#[derive(Debug, Serialize)]
pub(crate) struct PublisherFunds {
    pub(crate) address: Address,
    #[serde(serialize_with = "decimal")]
    pub(crate) balance_wei: U256,
    pub(crate) low: bool,
}

pub(crate) async fn read(rollup: &StakeContext, arguments: &StakeStatusArgs) -> Result<StakeReport, StakeError> {
    let l1 = &rollup.l1;
    let head = l1.head().await?;
    let tips = l1.rollup_status(head.hash, CheckpointNumber::new(0)).await?;
    let performance = Performance::read(l1, &head, arguments.epochs).await;
    let ours = || rollup.ours.iter().map(|entry| entry.address).collect();
    let (queue, mut attesters, mut balances) = (l1.entry_queue().await?, Vec::new(), BTreeMap::new());
    for address in arguments.address.map_or_else(ours, |address| vec![address.get()]) {
        let publishers = publishers(rollup, address, performance.as_ref().ok(), &mut balances).await?;
        attesters.push(AttesterReport { publishers, ..attester(rollup, address, &queue, performance.as_ref().ok()).await? });
    }
    Ok(StakeReport {
        chain_id: l1.constants().chain_id,
        l1_block: head.number,
        registry: l1.contracts().registry,
        rollup: rollup.address(),
        rollup_version: l1.constants().rollup_version,
        terms: rollup.terms.clone(),
        checkpointed: tips.pending,
        proven: tips.proven,
        performance_error: performance.as_ref().err().map(ToString::to_string),
        performance: performance.ok(),
        attesters,
    })
}

/// Reads an attester's report, without its publishers.
async fn attester(
    rollup: &StakeContext,
    address: Address,
    queue: &[Address],
    past: Option<&Performance>,
) -> Result<AttesterReport, L1Error> {
    let stake_status = rollup.l1.stake_status(&rollup.terms, address).await?;
    Ok(AttesterReport {
        address,
        state: stake_status.state,
        queue_position: queue.iter().position(|queued| *queued == address).map(|index| index + 1),
        effective_balance: stake_status.effective_balance,
        withdrawer: stake_status.withdrawer,
        exit: stake_status.exit.map(|exit| ExitReport {
            amount: exit.amount,
            recipient: exit.recipient,
            finalizable_at: exit.finalizable_at,
            date: date(exit.finalizable_at),
        }),
        publishers: Vec::new(),
        performance: past.map(|past| past.members.get(&address).copied().unwrap_or_default()),
        unread_checkpoints: past.map(|past| past.unread_by_member.get(&address).copied().unwrap_or_default()),
    })
}

/// Returns the attester's publishers with their balances. If the keystore gave none for this attester, returns the account that
/// paid for its latest checkpoint. `balances` keeps the balances that were read, because many attesters share their publishers.
async fn publishers(
    rollup: &StakeContext,
    attester: Address,
    past: Option<&Performance>,
    balances: &mut BTreeMap<Address, U256>,
) -> Result<Vec<PublisherFunds>, L1Error> {
    let entry = rollup.ours.iter().find(|entry| entry.address == attester && !entry.publishers.is_empty());
    let payer = past.and_then(|past| past.payers.get(&attester).copied());
    let addresses = entry.map_or_else(|| Vec::from_iter(payer), |entry| entry.publishers.to_vec());
    let mut publishers = Vec::new();
    for address in addresses {
        let balance_wei = match balances.get(&address) {
            Some(known) => *known,
            None => rollup.l1.balance(address).await?,
        };
        balances.insert(address, balance_wei);
        publishers.push(PublisherFunds { address, balance_wei, low: balance_wei < PUBLISHER_BALANCE_MIN_WEI });
    }
    Ok(publishers)
}

fn terms<S: Serializer>(terms: &StakingTerms, serializer: S) -> Result<S::Ok, S::Error> {
    let fields = serde_json::json!({
        "gse": terms.gse,
        "staking_asset": {"address": terms.asset, "symbol": terms.symbol, "decimals": terms.decimals},
        "activation_threshold": terms.activation_threshold.to_string(),
        "ejection_threshold": terms.ejection_threshold.to_string(),
        "local_ejection_threshold": terms.local_ejection_threshold.to_string(),
        "exit_delay_s": terms.exit_delay_s,
    });
    fields.serialize(serializer)
}
