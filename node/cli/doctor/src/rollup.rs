//! Checks the rollup contract, and that each L1 endpoint provides the logs needed to follow the rollup and the fee data needed to
//! publish to it.

use futures::future::join_all;
use ollin_l1::{L1, L1ClientConfig, L1Error, RollupBasics, RollupId, RollupStatus};
use ollin_protocol::genesis::Genesis;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::CheckpointNumber;
use ollin_schema::view::RollupSummary;

use crate::check_code::CheckCode;
use crate::endpoint::{ProbedEndpoint, reason};
use crate::report::CheckResult;
use crate::settings::RollupSettings;

/// The sizes, in L1 blocks, of the `eth_getLogs` ranges with which the doctor tests an endpoint. The largest spans a hundred
/// mainnet checkpoints, which is how many a replica reads at a time.
const LOG_RANGE_SIZES: [u64; 4] = [600, 100, 10, 1];

/// Checks each endpoint's log and fee queries, and the rollup's compatibility. Returns an L1 client for the first usable
/// endpoint.
pub(crate) async fn examine(rollup: &RollupSettings, endpoints: &[ProbedEndpoint], lines: &mut Vec<CheckResult>) -> Option<L1> {
    let mut usable = None;
    for endpoint in endpoints {
        let basics =
            RollupBasics::connect(L1ClientConfig { rpc_urls: vec![endpoint.url.clone()], ..rollup.l1.clone() }, None).await;
        if let Ok(Err(other_release)) = basics.as_ref().map(RollupBasics::require_readable) {
            lines.push(CheckCode::RollupIncompatible.with_message(other_release));
            return None;
        }
        match async { L1::from_basics(basics?).await }.await {
            Ok(l1) => {
                let served = [check_logs(&l1, endpoint).await, check_fees(&l1, endpoint).await];
                usable = usable.or(served.iter().all(Result::is_ok).then_some(l1));
                lines.extend(served.map(|(Ok(line) | Err(line))| line));
            }
            Err(error @ (L1Error::NoContract { .. } | L1Error::NotARegistry { .. } | L1Error::NoSuchRollup { .. })) => {
                lines.push(CheckCode::RollupMissing.with_message(error));
                return None;
            }
            Err(error) => {
                lines.push(CheckCode::L1Unreachable.with_message(format!("{}: {}", endpoint.client.name, reason(&error))))
            }
        }
    }
    lines.push(match &usable {
        Some(l1) => compatibility(l1, rollup),
        None => {
            CheckCode::L1Missing.with_message("no endpoint is usable, so rollup, blobs, registration and funds are not examined")
        }
    });
    usable
}

/// Checks the rollups for a drop-in replica. Such a replica needs only a rollup's address, slot schedule and release
/// family. `served` holds the rollups of the running replica. If it is empty, the settings select the rollup.
pub(crate) async fn examine_for_signing_only(
    rollup: &RollupSettings,
    endpoints: &[ProbedEndpoint],
    served: &[RollupSummary],
) -> Vec<CheckResult> {
    if endpoints.is_empty() {
        return vec![CheckCode::L1Missing.with_message("no endpoint is usable, so the rollup is not examined")];
    }
    let config =
        L1ClientConfig { rpc_urls: endpoints.iter().map(|endpoint| endpoint.url.clone()).collect(), ..rollup.l1.clone() };
    let bound =
        served.first().zip(config.expected_chain_id).map(|(first, chain_id)| RollupId { chain_id, address: first.address });
    let line = match RollupBasics::connect_to(config, bound, rollup.address).await {
        Ok(l1) if bound.is_some() => return join_all(served.iter().map(|served| check_served(&l1, served))).await,
        Ok(l1) => slot_duration_mismatch(&l1.schedule()).unwrap_or_else(|| {
            let family = l1.family().map_or("a release that --family has to name".to_owned(), |family| family.to_string());
            CheckResult::ok("rollup", format!("the settings name {}, for official nodes of {family}", l1.rollup().address))
        }),
        Err(
            error @ (L1Error::NoContract { .. }
            | L1Error::NotARegistry { .. }
            | L1Error::NoSuchRollup { .. }
            | L1Error::OtherRollup { .. }),
        ) => CheckCode::RollupMissing.with_message(error),
        Err(error) => CheckCode::L1Unread.with_message(reason(&error)),
    };
    vec![line]
}

/// Checks that L1 has a rollup which the cluster serves, with the schedule that the cluster uses.
async fn check_served(l1: &RollupBasics, served: &RollupSummary) -> CheckResult {
    let address = served.address;
    let schedule = match l1.read_rollup(address).await {
        Ok(Some((schedule, _))) => schedule,
        Ok(None) => return CheckCode::RollupDiffers.with_message(format!("the cluster serves {address}, which is not on L1")),
        Err(error) => return CheckCode::L1Unread.with_message(reason(&error)),
    };
    let on_l1 @ (genesis, slot_s) = (schedule.genesis_time, schedule.slot_duration);
    if let Some((used_genesis, used_s)) = served.genesis_time.zip(served.slot_duration_s).filter(|used| *used != on_l1) {
        return CheckCode::RollupDiffers.with_message(format!(
            "{address} has slots of {slot_s} s from time {genesis} on L1, and of {used_s} s from {used_genesis} in the cluster"
        ));
    }
    let role = if served.canonical == Some(true) { ", the network's current rollup" } else { "" };
    slot_duration_mismatch(&schedule).unwrap_or_else(|| CheckResult::ok("rollup", format!("the cluster serves {address}{role}")))
}

/// Returns the rollup's tips at the current L1 head.
pub(crate) async fn tips(l1: &L1) -> Result<RollupStatus, L1Error> {
    l1.rollup_status(l1.head().await?.hash, CheckpointNumber::new(0)).await
}

/// Checks that the endpoint serves the rollup's logs. Returns the report line as `Err` if the rollup cannot be followed through
/// this endpoint.
async fn check_logs(l1: &L1, ProbedEndpoint { client, arrival: pulse, .. }: &ProbedEndpoint) -> Result<CheckResult, CheckResult> {
    let (name, rollup, start) = (&client.name, l1.contracts().rollup, l1.constants().l1_start_block.get());
    let mut refusal = None;
    for range in LOG_RANGE_SIZES {
        if let Err(error) = client.count_logs(rollup, pulse.head.saturating_sub(range - 1)..=pulse.head).await {
            refusal = Some(reason(&error));
            continue;
        }
        // The rollup's deployment block always has a log, for its first owner. An empty result means that the endpoint lacks old
        // logs.
        return Ok(match (client.count_logs(rollup, start..=start).await, refusal) {
            (Ok(0) | Err(_), _) => {
                CheckCode::L1NoHistory.with_message(format!("{name} shows no logs of the rollup's first block, {start}"))
            }
            (Ok(_), Some(refusal)) => {
                CheckCode::L1ShortRanges.with_message(format!("{name} gives logs of {range} blocks at a time: {refusal}"))
            }
            (Ok(_), None) => {
                CheckResult::ok("L1", format!("{name} gives logs of {range} blocks at a time, back to the rollup's first"))
            }
        });
    }
    Err(CheckCode::L1NoLogs.with_message(format!("{name} gives no logs: {}", refusal.unwrap_or_default())))
}

/// Checks that the endpoint serves the fee data for blob transactions. Returns the report line as `Err` if it does not, because
/// no checkpoint can then be published through it.
async fn check_fees(l1: &L1, endpoint: &ProbedEndpoint) -> Result<CheckResult, CheckResult> {
    let name = &endpoint.client.name;
    match l1.market_fees().await {
        Ok(_) => Ok(CheckResult::ok("L1", format!("{name} prices blob transactions"))),
        Err(error) => {
            Err(CheckCode::L1NoBlobFees.with_message(format!("{name} does not price blob transactions: {}", reason(&error))))
        }
    }
}

fn compatibility(l1: &L1, rollup: &RollupSettings) -> CheckResult {
    let constants = l1.constants();
    // Prefer the genesis state that matches the rollup's genesis root over the configured genesis settings, as the replica does
    // at startup.
    let deployed = Genesis::find_by_root(constants.genesis_archive_root, &rollup.genesis);
    let genesis = deployed.map_or_else(|| Genesis::new(&rollup.genesis), |(genesis, _)| Ok(genesis));
    match genesis.map(|genesis| l1.check_compatibility(&genesis)) {
        Err(error) => CheckCode::RollupIncompatible.with_message(format!("PREFUND_ADDRESSES: {error}")),
        Ok(Err(error)) => CheckCode::RollupIncompatible.with_message(error),
        Ok(Ok(())) => slot_duration_mismatch(&l1.schedule())
            .unwrap_or_else(|| CheckResult::ok("rollup", format!("{} is one that this release serves", l1.contracts().rollup))),
    }
}

fn slot_duration_mismatch(schedule: &Schedule) -> Option<CheckResult> {
    let (slot_s, l1_slot_s) = (schedule.slot_duration, schedule.ethereum_slot_duration);
    let line =
        || CheckCode::SlotDuration.with_message(format!("its slot of {slot_s} s is no multiple of an L1 slot of {l1_slot_s} s"));
    (!slot_s.is_multiple_of(l1_slot_s)).then(line)
}
