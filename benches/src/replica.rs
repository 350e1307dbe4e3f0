//! The child process of a benchmark cluster. It runs one replica's real signing log and keystore, and takes requests on standard
//! input.

use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use alloy_primitives::{Address, B256};
use anyhow::{Context, Result, bail};
use ollin_consensus::{
    Binding, ClaimRequest, ConsensusConfig, Duty, DutyKind, Grant, RecoveryStatus, SigningLog, SigningLogParts,
};
use ollin_keystore::{Keystore, OutletRecord};
use ollin_protocol::field::Fr;
use ollin_protocol::header::CheckpointHeader;
use ollin_protocol::payload::{AttestationPayload, DutyPayload};
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{ReplicaId, Slot};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::request::{BenchReplicaSpec, BenchReplicaStatus, BenchRequest, BenchResponse, CallLatencies, Load, SlotTime};
use crate::slow_disk::SlowDisk;

const CHAIN: u64 = 31337;
const ROLLUP: Address = Address::repeat_byte(0xcc);
const FLOOR: Slot = Slot::new(5);
/// The latest slot that may be claimed. It is far beyond any slot that a benchmark reaches.
const HORIZON: Slot = Slot::new(1 << 40);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// The interval between housekeeping passes, which set the horizon, raise the watermark and drop old payloads.
const HOUSEKEEPING_INTERVAL: Duration = Duration::from_millis(250);
/// The number of recent slots whose duty records the signing log keeps. A real cluster keeps this many if the chain is finalized
/// two epochs behind its tip.
const KEPT_SLOTS: u64 = 64;

/// The signing log and keystore of this process's replica.
#[derive(Clone)]
struct BenchReplica {
    log: SigningLog,
    keystore: Arc<Keystore>,
    attesters: Arc<Vec<Address>>,
    /// The sequence number of the next duty to claim. Duties are numbered by slot first, then by attester.
    next: Arc<AtomicU64>,
    /// True if old duty records must stay in the signing log instead of being deleted periodically, so that a benchmark can build
    /// up a large state.
    keep: Arc<AtomicBool>,
}

/// Runs the replica until it receives `BenchRequest::End` or its standard input closes.
pub(crate) async fn run(spec: BenchReplicaSpec) -> Result<()> {
    let replica = BenchReplica::open(&spec).await?;
    let tick = tokio::spawn(replica.clone().housekeep());
    let mut lines = lines();
    respond(&BenchResponse::Done)?;
    while let Some(line) = lines.recv().await {
        let order: BenchRequest = serde_json::from_str(&line).with_context(|| format!("an order: {line}"))?;
        let ends = matches!(order, BenchRequest::End);
        let answer = replica.serve(order).await.unwrap_or_else(|error| BenchResponse::Failed(format!("{error:#}")));
        respond(&answer)?;
        if ends {
            break;
        }
    }
    tick.abort();
    replica.log.shutdown().await;
    Ok(())
}

/// Returns a channel with the lines of standard input. A thread reads them until the input closes.
fn lines() -> mpsc::Receiver<String> {
    let (send, lines) = mpsc::channel(1);
    std::thread::spawn(move || {
        for line in std::io::stdin().lines() {
            let Ok(line) = line else { return };
            if send.blocking_send(line).is_err() {
                return;
            }
        }
    });
    lines
}

fn respond(answer: &BenchResponse) -> Result<()> {
    let mut line = serde_json::to_vec(answer)?;
    line.push(b'\n');
    let mut out = std::io::stdout().lock();
    out.write_all(&line)?;
    Ok(out.flush()?)
}

impl BenchReplica {
    async fn open(spec: &BenchReplicaSpec) -> Result<Self> {
        let id = ReplicaId::new(spec.id);
        let listen = ([127, 0, 0, 1], spec.port).into();
        let mut config = ConsensusConfig::new(spec.directory.join("data"), spec.certificates.clone(), id, listen);
        config.set_timers(spec.timers());
        config.anchor_directory = ollin_consensus::default_anchor_directory();
        let mut parts = SigningLogParts::of(&config)?;
        if spec.sync_delay_us > 0 {
            parts.disk = Box::new(SlowDisk::new(parts.disk, Duration::from_micros(spec.sync_delay_us)));
        }
        let log = SigningLog::open_with(config, parts).await?;
        let record = OutletRecord::open(&spec.directory.join("outlets.jsonl"))?;
        let keystore = Keystore::load(&spec.keystore)?.bind(id, CHAIN, ROLLUP, Some(record));
        let attesters: Vec<Address> = keystore.attesters().map(|entry| entry.address).collect();
        let replica = Self {
            log,
            keystore: Arc::new(keystore),
            attesters: Arc::new(attesters),
            next: Arc::default(),
            keep: Arc::default(),
        };
        replica.skip_claimed_slots();
        Ok(replica)
    }

    /// Advances the sequence number of the next duty past the highest slot that is claimed in the signing log. A previous leader
    /// may have claimed duties that this process has not counted.
    fn skip_claimed_slots(&self) {
        let highest = self.log.duties().iter().map(|(duty, _)| duty.slot.get()).max().unwrap_or(FLOOR.get());
        self.next.fetch_max((highest + 1) * self.attesters.len() as u64, Ordering::Relaxed);
    }

    /// Does the periodic housekeeping of a real replica: sets the horizon and, on the leader, raises the watermark and drops old
    /// payloads.
    async fn housekeep(self) {
        loop {
            self.log.set_slot_horizon(HORIZON);
            let slot = self.slot(self.next.load(Ordering::Relaxed));
            let acts = self.log.role().borrow().active_term().is_some();
            if acts && !self.keep.load(Ordering::Relaxed) {
                let deadline = Instant::now() + REQUEST_TIMEOUT;
                // Errors are ignored, because neither command matters if this replica has just lost leadership.
                drop(self.log.raise_watermark(Slot::new(slot.saturating_sub(KEPT_SLOTS)), deadline).await);
                drop(self.log.drop_payloads(Slot::new(slot.saturating_sub(3)), deadline).await);
            }
            tokio::time::sleep(HOUSEKEEPING_INTERVAL).await;
        }
    }

    fn slot(&self, number: u64) -> u64 {
        number / self.attesters.len() as u64
    }

    async fn serve(&self, order: BenchRequest) -> Result<BenchResponse> {
        match order {
            BenchRequest::Create => self.create().await.map(|()| BenchResponse::Done),
            BenchRequest::Look => Ok(BenchResponse::Look(self.status())),
            BenchRequest::Load(load) => self.load(load).await.map(BenchResponse::Load),
            BenchRequest::Slot { attesters } => self.sign_slot(attesters).await.map(BenchResponse::Slot),
            BenchRequest::Succeed { old } => self.wait_for_new_leader(old).await,
            BenchRequest::History { slots, keep } => self.history(slots, keep).await.map(|()| BenchResponse::Done),
            BenchRequest::End => Ok(BenchResponse::Done),
        }
    }

    async fn create(&self) -> Result<()> {
        let binding = Binding::native(CHAIN, ROLLUP, self.attesters.iter().copied());
        self.log.create_cluster(binding, FLOOR).await?;
        Ok(())
    }

    fn status(&self) -> BenchReplicaStatus {
        let view = self.log.view();
        BenchReplicaStatus {
            active: self.log.role().borrow().active_term().is_some(),
            whole: view.memory == RecoveryStatus::Whole,
            leader: view.leader.map(ReplicaId::get),
            applied: view.applied.map_or(0, |index| index.get()),
            halted: view.halted,
            duties: self.log.duties().len(),
        }
    }

    async fn claim(&self, duties: Vec<Duty>, payload: DutyPayload) -> Result<Vec<Grant>> {
        let answers = self.log.claim(vec![ClaimRequest { duties, payload }], Instant::now() + REQUEST_TIMEOUT).await?;
        answers.into_iter().map(|answer| answer.map_err(|refusal| anyhow::anyhow!("refused: {refusal:?}"))).collect()
    }

    /// Returns the next duty that has not been claimed yet.
    fn next_duty(&self) -> Result<Duty> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let at = usize::try_from(number % self.attesters.len() as u64)?;
        Ok(Duty { attester: self.attesters[at], slot: Slot::new(self.slot(number)), kind: DutyKind::Attestation })
    }

    async fn load(&self, load: Load) -> Result<CallLatencies> {
        self.skip_claimed_slots();
        let started = Instant::now();
        let until = started + Duration::from_millis(load.millis);
        let mut callers = JoinSet::new();
        for _ in 0..load.callers {
            let replica = self.clone();
            callers.spawn(async move { replica.call_until(until, load.signs).await });
        }
        let mut all = CallLatencies::default();
        while let Some(caller) = callers.join_next().await {
            let CallLatencies { claim_us, total_us, .. } = caller??;
            all.claim_us.extend(claim_us);
            all.total_us.extend(total_us);
        }
        all.elapsed_us = micros(started);
        Ok(all)
    }

    async fn call_until(&self, until: Instant, signs: bool) -> Result<CallLatencies> {
        let mut timed = CallLatencies::default();
        while Instant::now() < until {
            let duty = self.next_duty()?;
            let payload = attestation(duty.slot);
            let started = Instant::now();
            let grant = self.claim(vec![duty], payload).await?.pop().context("one answer for one duty")?;
            timed.claim_us.push(u32::try_from(micros(started))?);
            if signs {
                self.keystore.sign(grant, Instant::now() + REQUEST_TIMEOUT).await?;
            }
            timed.total_us.push(u32::try_from(micros(started))?);
        }
        Ok(timed)
    }

    /// Reserves and returns a slot in which nothing has been claimed yet.
    fn next_slot(&self) -> Slot {
        let attesters = self.attesters.len() as u64;
        let slot = self.slot(self.next.load(Ordering::Relaxed)) + 1;
        self.next.store((slot + 1) * attesters, Ordering::Relaxed);
        Slot::new(slot)
    }

    async fn claim_slot(&self, attesters: usize) -> Result<Vec<Grant>> {
        let slot = self.next_slot();
        let duty = |attester: &Address| Duty { attester: *attester, slot, kind: DutyKind::Attestation };
        self.claim(self.attesters.iter().take(attesters).map(duty).collect(), attestation(slot)).await
    }

    async fn sign_slot(&self, attesters: usize) -> Result<SlotTime> {
        let started = Instant::now();
        let grants = self.claim_slot(attesters).await?;
        let claim_us = micros(started);
        let asked = grants.len();
        let signed = self.keystore.sign_all(grants, Instant::now() + REQUEST_TIMEOUT).await;
        let total_us = micros(started);
        let count = signed.iter().filter(|one| one.is_ok()).count();
        if count != attesters || asked != attesters {
            bail!("{count} signatures of {attesters}");
        }
        Ok(SlotTime { claim_us, total_us })
    }

    async fn history(&self, slots: u64, keep: bool) -> Result<()> {
        self.keep.store(keep, Ordering::Relaxed);
        for _ in 0..slots {
            self.claim_slot(self.attesters.len()).await?;
        }
        Ok(())
    }

    async fn wait_for_new_leader(&self, old: u64) -> Result<BenchResponse> {
        let mut role = self.log.role();
        let until = Instant::now() + REQUEST_TIMEOUT;
        while Instant::now() < until {
            if role.borrow_and_update().active_term().is_some() {
                self.skip_claimed_slots();
                self.claim_slot(1).await?;
                return Ok(BenchResponse::Succeed { leads: true });
            }
            if self.log.view().leader.is_some_and(|leader| leader.get() != old && leader != self.log.replica()) {
                return Ok(BenchResponse::Succeed { leads: false });
            }
            // A change of this replica's role wakes the loop at once. Another replica's election is noticed by polling every 5
            // ms.
            drop(tokio::time::timeout(Duration::from_millis(5), role.changed()).await);
        }
        bail!("no leader but {old} within {} s", REQUEST_TIMEOUT.as_secs())
    }
}

fn attestation(slot: Slot) -> DutyPayload {
    let proposer_signature = Signature::new(B256::with_last_byte(1), B256::with_last_byte(2), 27).expect("a constant in range");
    let header = CheckpointHeader { slot, timestamp: slot.get() * 72, ..CheckpointHeader::default() };
    DutyPayload::Attestation(AttestationPayload {
        header,
        archive: Fr::from_u64(slot.get()),
        fee_asset_price_modifier: 0,
        proposer_signature,
    })
}

/// Returns the size of a claim's payload in bytes. The etcd benchmark writes values of the same size.
pub(crate) fn payload_bytes() -> usize {
    attestation(Slot::new(1000)).encode().len()
}

fn micros(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_micros()).unwrap_or(u64::MAX)
}
