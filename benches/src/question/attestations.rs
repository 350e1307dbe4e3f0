//! Measures how fast a cluster and an official validator attest when both receive the same proposals.
//!
//! The cluster holds two keys of a committee of four, and two official validators hold one each. When one official validator
//! proposes, both the cluster and the second official validator attest. The benchmark runs its own p2p peer, which connects to
//! the replicas and both validators, and records when each message arrives. Empty blocks are also measured among a
//! [`Crowd`] of 50 further peers.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use anyhow::{Context, Result, bail, ensure};
use futures::FutureExt;
use futures::future::try_join_all;
use ollin_dev_l1::{DevL1Info, RollupProfile};
use ollin_protocol::gossip::{ConsensusMessage, SigningDomain, unwrap_message};
use ollin_protocol::signature::recover;
use ollin_tests::failpoint::Failpoint;
use ollin_tests::peering::{Crowd, HarnessPeer, KeyOwner, MixedCommittee, OUR_KEYS, bundle_signed_ms, proposer};
use ollin_tests::traffic;
use ollin_tests::world::World;
use serde_json::json;

use crate::process::peak_memory_kib;
use crate::report::{ReportSection, ms, ratio};
use crate::sample::median;
use crate::setting::BenchSettings;

/// The number of transactions in a full block.
const FULL_BLOCK: usize = 32;
/// The number of slots that are observed for each row. Only those in which an official validator proposes can be measured.
const OBSERVED_SLOTS: u64 = 10;
/// The minimum number of measured slots in a row. Further slots are observed until it is reached, up to `MAX_OBSERVED_SLOTS`.
const MIN_MEASURED_SLOTS: u64 = 4;
const MAX_OBSERVED_SLOTS: u64 = 40;
const KILLS: u64 = 3;
/// The time allowed for the replicas to elect a leader and catch up.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(60);

/// The part of the benchmark that is run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Extent {
    All,
    /// Only empty blocks are measured, without the crowd and with it.
    Crowd,
}

/// The times from one slot's checkpoint proposal to its attestations, in microseconds.
struct SlotDelays {
    slot: u64,
    /// The number of transactions in the slot's only block.
    transactions: usize,
    /// The microseconds from the checkpoint proposal to the cluster's last attestation, and to the official validator's
    /// attestation. `None` if the cluster was the proposer.
    delays_us: Option<(u64, u64)>,
}

pub(super) fn answer(setting: &BenchSettings, extent: Extent) -> Result<ReportSection> {
    let mut section = ReportSection::new(match extent {
        Extent::All => "attestations",
        Extent::Crowd => "attestations-crowd",
    });
    if setting.peers.is_none() {
        section.line("Nothing is measured without official validators.");
        return Ok(section);
    }
    // An earlier benchmark may have installed the TLS crypto provider already, so the error is ignored.
    drop(rustls::crypto::ring::default_provider().install_default());
    tokio::runtime::Builder::new_multi_thread().enable_all().build()?.block_on(measure(setting, extent, &mut section))?;
    Ok(section)
}

async fn measure(setting: &BenchSettings, extent: Extent, section: &mut ReportSection) -> Result<()> {
    let mut world = World::unstarted(RollupProfile::Committee, &setting.path("attestations")).await?;
    let peering = MixedCommittee::start(&mut world, 2, &[], &[]).await?;
    world.wait_until_settled(SETTLE_TIMEOUT).await?;
    peering.join_mesh(&world).await?;
    let mut listener = listen_to_all(&world, &peering).await?;

    if cfg!(debug_assertions) {
        section.line("These figures are from a development build, in which libp2p and most of Ollin are not optimised.");
    }
    section.head(["from the proposal to the attestation, median ms", "Ollin", "official validator", "times faster", "slots"]);
    let quiet = add_row(&world, &mut listener, (setting, section), ("an empty block", 0)).await?;
    let crowd = Crowd::join(&world, &peering).await?;
    // The messages that arrived while the crowd joined were not timed, so they are discarded.
    for queue in [&mut listener.inbound.proposals, &mut listener.inbound.attestations] {
        while let Some(Some(_)) = queue.recv().now_or_never() {}
    }
    let crowded = add_row(&world, &mut listener, (setting, section), ("an empty block, among 50 further peers", 0)).await?;
    drop(crowd);
    if extent == Extent::All {
        add_row(&world, &mut listener, (setting, section), ("32 transfers", FULL_BLOCK)).await?;
    }
    let (ours, theirs) = (ratio(crowded.0, quiet.0), ratio(crowded.1, quiet.1));
    section
        .line(format!("\nAmong the further peers, Ollin takes {ours} times as long, and the official validator {theirs} times."));
    drop(listener);

    let ours = largest_peak_mib(world.replicas().iter().filter_map(|replica| Some(replica.child()?.pid())))?;
    let theirs = largest_peak_mib(peering.validators.iter().map(|(official, _)| official.pid()))?;
    section.line(format!("\nPeak resident memory: {ours} MiB for a replica, {theirs} MiB for an official validator."));
    if extent == Extent::All {
        add_recoveries(&mut world, &peering, (setting, section)).await?;
    }
    for (official, _) in &peering.validators {
        let offences = official.offences().await?;
        ensure!(offences.is_empty(), "an official validator lists offences: {offences:?}");
    }
    drop(peering);
    world.stop().await
}

/// Measures blocks of `size` transactions, and adds their row. Returns the medians of Ollin and of the official validator, in
/// microseconds.
async fn add_row(
    world: &World,
    listener: &mut HarnessPeer,
    (setting, section): (&BenchSettings, &mut ReportSection),
    (name, size): (&str, usize),
) -> Result<(u64, u64)> {
    let (ours, theirs): (Vec<u64>, Vec<u64>) = delays(world, listener, size, setting).await?.into_iter().unzip();
    let slots = ours.len();
    let (ours, theirs) = median(ours).zip(median(theirs)).context("no slot was measured")?;
    println!("{name}: medians of {} ms and {} ms", ms(ours), ms(theirs));
    section.row([name.to_owned(), ms(ours), ms(theirs), ratio(theirs, ours), slots.to_string()]);
    Ok((ours, theirs))
}

/// Kills several leaders, and adds a line with the times that their successors needed.
async fn add_recoveries(
    world: &mut World,
    peering: &MixedCommittee,
    (setting, section): (&BenchSettings, &mut ReportSection),
) -> Result<()> {
    let mut recoveries = Vec::new();
    for _ in 0..setting.repetitions(KILLS) {
        recoveries.push(kill_while_collecting(world, peering).await?.to_string());
    }
    section.line(format!(
        "From the kill of a leader that collects attestations to the signed bundle: {} ms.",
        recoveries.join(", ")
    ));
    Ok(())
}

async fn listen_to_all(world: &World, peering: &MixedCommittee) -> Result<HarnessPeer> {
    let mut records: Vec<_> = peering.validators.iter().map(|(_, identity)| identity.record(world.l1_info())).collect();
    for replica in world.replicas() {
        records.push(replica.public().call::<String>("node_getEncodedEnr", json!([])).await?.parse()?);
    }
    HarnessPeer::join(world.l1_info(), records).await
}

/// Measures the slots in which an official validator proposes a block of `size` transactions, after one slot of warm-up. Returns,
/// for each slot, the microseconds until the cluster and the other official validator attested.
async fn delays(world: &World, listener: &mut HarnessPeer, size: usize, setting: &BenchSettings) -> Result<Vec<(u64, u64)>> {
    let mut measured = Vec::new();
    for observed in 0..=MAX_OBSERVED_SLOTS {
        let round = tokio::time::timeout(world.clock().slots(8), next_round(world.l1_info(), listener)).await;
        let round = round.with_context(|| format!("no slot got its four attestations\n{}", world.log_tails(8)))??;
        println!("slot {}: {} transactions, microseconds {:?}", round.slot, round.transactions, round.delays_us);
        measured.extend(round.delays_us.filter(|_| observed > 0 && round.transactions == size));
        if observed >= setting.repetitions(OBSERVED_SLOTS)
            && u64::try_from(measured.len())? >= setting.repetitions(MIN_MEASURED_SLOTS)
        {
            return Ok(measured);
        }
        if proposer(world, round.slot + 1).await?.0 == KeyOwner::Official {
            let txs: Vec<_> = (0..size).map(|_| traffic::build_tx(world, |_| ())).collect();
            try_join_all(
                txs.iter().zip(world.replicas().iter().cycle()).map(|(tx, replica)| traffic::send(replica.public(), tx)),
            )
            .await?;
        }
    }
    bail!("only {} official slots had a block of {size} transactions", measured.len())
}

/// Waits until `listener` has received one slot's checkpoint proposal and the attestations of all four committee members. Returns
/// how long after the proposal the attestations arrived.
async fn next_round(facts: &DevL1Info, listener: &mut HarnessPeer) -> Result<SlotDelays> {
    let domain = SigningDomain::v4(facts.chain_id, facts.rollup);
    let is_ours = |attester: &Address| facts.validators[..OUR_KEYS].iter().any(|account| account.address == *attester);
    let mut proposals = BTreeMap::new();
    let mut attestations: BTreeMap<u64, BTreeMap<Address, Instant>> = BTreeMap::new();
    loop {
        let heard = tokio::select! {
            heard = listener.inbound.proposals.recv() => heard,
            heard = listener.inbound.attestations.recv() => heard,
        };
        let (heard, now) = (heard.context("the benchmark's peer has stopped")?, Instant::now());
        let (message, _) = ConsensusMessage::decode(heard.topic, unwrap_message(&heard.bytes)?)?;
        let slot = message.slot().get();
        match message {
            ConsensusMessage::Block(_) => {}
            ConsensusMessage::Checkpoint(proposal) => {
                let signer = recover(&domain.checkpoint_root(&proposal.terms), &proposal.signature)?;
                proposals.insert(slot, (now, signer, proposal.last_block.map_or(0, |block| block.tx_hashes.len())));
            }
            ConsensusMessage::Attestation(attestation) => {
                let signer = recover(&domain.attestation_root(&attestation.terms), &attestation.signature)?;
                attestations.entry(slot).or_default().insert(signer, now);
            }
        }
        let complete = attestations.get(&slot).filter(|attested| attested.len() == facts.validators.len());
        if let Some((attested, &(proposed_at, proposer, transactions))) = complete.zip(proposals.get(&slot)) {
            let delay_us = |of_ours: bool| {
                let times = attested.iter().filter(|(attester, _)| **attester != proposer && is_ours(attester) == of_ours);
                u64::try_from(times.map(|(_, at)| at.saturating_duration_since(proposed_at)).max()?.as_micros()).ok()
            };
            let delays_us = delay_us(true).zip(delay_us(false)).filter(|_| !is_ours(&proposer));
            return Ok(SlotDelays { slot, transactions, delays_us });
        }
    }
}

/// Kills the leader while it waits for attestations, and returns the milliseconds until its successor has signed the bundle.
async fn kill_while_collecting(world: &mut World, peering: &MixedCommittee) -> Result<u64> {
    peering.connect(world).await?;
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let failpoints = world.replica(leader).failpoints().clone();
    failpoints.arm(Failpoint::Collecting)?;
    let slot = failpoints.wait_for_hit(Failpoint::Collecting, world.clock().slots(24)).await?.slot;
    let killed_ms = world.kill(leader)?;
    ensure!(world.wait_for_slot_result(slot).await?.is_some(), "slot {slot} was lost with its leader\n{}", world.log_tails(8));
    failpoints.clear()?;
    world.restart(leader).await?;
    Ok(bundle_signed_ms(world, slot)?.saturating_sub(killed_ms))
}

fn largest_peak_mib(pids: impl Iterator<Item = u32>) -> Result<u64> {
    let peaks = pids.map(|pid| Ok(peak_memory_kib(pid)? / 1024)).collect::<Result<Vec<u64>>>()?;
    peaks.into_iter().max().context("no process runs")
}
