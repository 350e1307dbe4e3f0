//! Runs the disk fault tests in parallel workers. Each test injects one fault into a fixed script of claims and restarts, which
//! the replica under test runs as a leader, follower or recovering replica.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::thread;

use anyhow::{Result, bail};
use parking_lot::Mutex;

use super::case::{Crash, FailedCall, count_before_delayed_write, event_file, fingerprint, points, with_subject_power_cut};
use super::flip::{BitFlip, bits, flips, remove_anchor};
use super::image::{FileSystemImage, FileSystemModel, UnsyncedData};
use super::inspect::{InspectionResult, StoreSummary};
use super::journal::{FileChange, FileKind, Operation};
use super::judge::{self, DiskFaultVerdict};
use super::run_event::{RecordedGrant, RunEvent, RunOutcome, grants, last_vote};
use super::sandbox::{Recording, Sandbox};
use super::scripted_run::{Bit, Delay, DelayedPhase, ScriptedFault, SubjectRole};
use super::tally::{DiskFaultTally, FaultResult};

/// The delays injected into a disk write or sync. The first is long enough that the replica must stop granting claims. The second
/// exceeds `WATCHDOG_TIMEOUT_MS`, so the replica must end its process.
const DELAYS_MS: [u64; 2] = [1_500, 12_000];
/// The duration of a write or sync after which the replica's disk watchdog ends the process.
const WATCHDOG_TIMEOUT_MS: u64 = 10_000;
/// The maximum number of times that a worker repeats its run without faults, until it makes the same sequence of file operations
/// as the first worker. The sequences must match, because faults are identified by an operation's index.
const MAX_RECORDING_TRIES: u32 = 20;
/// The sampling rate of an extra check that is too slow to run every time. After one in this many injected system call failures,
/// all three replicas are restarted and must grant the earlier claims again.
const AFTERWARDS_ONE_IN: u64 = 8;

/// A runner that injects many disk faults, one per test, and collects the results.
pub struct Campaign {
    /// The path of the `chaos` binary, which is started as a child process to run the replicas and to inspect their files.
    pub program: PathBuf,
    /// The path of the `ollin-faulty-disk` library, which is loaded with `LD_PRELOAD`.
    pub preload_library: PathBuf,
    /// The number of workers that run in parallel, each in its own directories.
    pub threads: usize,
}

/// The selection of disk faults to inject.
#[derive(Clone, Debug)]
pub struct DiskFaultPlan {
    /// The roles (leader, follower, recovering) in which the replica is tested.
    pub roles: Vec<SubjectRole>,
    /// The name of the only fault to inject, or `None` for all kinds of fault.
    pub fault: Option<String>,
    /// The index of the only file operation at which to inject faults, or `None` for all operations.
    pub point: Option<usize>,
    /// The seed that selects the sampled faults and the flipped bits.
    pub seed: u64,
    pub sample: FaultSampling,
}

/// The share of the possible disk faults that is injected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultSampling {
    /// Every fault is injected.
    All,
    /// Crashes are injected at every sync, and one in this many of the other faults is sampled.
    OneIn(u64),
}

/// One disk fault to inject and check.
#[derive(Clone, Debug)]
enum FaultJob {
    Crash {
        crash: Crash,
        at: usize,
    },
    Flip(BitFlip),
    Call {
        call: FailedCall,
        at: usize,
    },
    Delay(Delay),
    /// A bit is flipped in the stored snapshot before RocksDB computes its checksums, so RocksDB cannot detect it.
    StoredSnapshot {
        bit: Bit,
        anchored: bool,
    },
    /// A bit is flipped in a snapshot while it is sent to the replica under test.
    SentSnapshot(Bit),
}

/// A worker that injects faults one at a time. It has its own directories and its own recording of the fault-free run.
struct Worker {
    role: SubjectRole,
    seed: u64,
    workshop: Sandbox,
    changes: Vec<FileChange>,
    /// The modelled file system after the first `applied_changes` recorded file operations. It is cached so that each simulated
    /// crash need not replay the recording from the start.
    disk: FileSystemModel,
    applied_changes: usize,
    end: FileSystemImage,
    held: StoreSummary,
}

impl Campaign {
    /// Injects the faults that `plan` selects and returns their outcomes.
    ///
    /// # Errors
    /// Fails if a fault could not be injected, because a skipped fault proves nothing.
    pub fn run(&self, plan: &DiskFaultPlan) -> Result<DiskFaultTally> {
        let mut tally = DiskFaultTally::default();
        for role in &plan.roles {
            self.run_role(*role, plan, &mut tally)?;
        }
        Ok(tally)
    }

    fn run_role(&self, role: SubjectRole, plan: &DiskFaultPlan, tally: &mut DiskFaultTally) -> Result<()> {
        let first = self.worker(role, plan)?;
        let jobs = first.jobs(plan);
        tally.points(role, points(&first.changes).len());
        let shape = first.shape();
        let (next, images) = (AtomicUsize::new(0), Mutex::new(BTreeSet::new()));
        let (sender, results) = mpsc::sync_channel::<Result<FaultResult>>(64);
        let mut fault = None;
        thread::scope(|scope| {
            let mut first = Some(first);
            for _ in 0..self.threads.min(jobs.len().max(1)) {
                let (worker, sender) = (first.take(), sender.clone());
                let (jobs, next, images, shape) = (&jobs, &next, &images, &shape);
                scope.spawn(move || {
                    let worker = worker.map_or_else(|| self.same_worker(role, plan, shape), Ok);
                    let worked = worker.and_then(|mut worker| {
                        while let Some(job) = jobs.get(next.fetch_add(1, Ordering::Relaxed)) {
                            if let Some(made) = worker.inject(job, images)?
                                && sender.send(Ok(made)).is_err()
                            {
                                break;
                            }
                        }
                        Ok(())
                    });
                    if let Err(error) = worked {
                        drop(sender.send(Err(error)));
                    }
                });
            }
            drop(sender);
            for result in results {
                match result {
                    Ok(made) => {
                        if plan.point.is_some() {
                            println!("{} {} {}: {}", role.name(), made.fault, made.place, made.verdict);
                        }
                        tally.add(made);
                    }
                    Err(error) => {
                        next.store(jobs.len(), Ordering::Relaxed);
                        fault.get_or_insert(error);
                    }
                }
            }
        });
        fault.map_or(Ok(()), Err)
    }

    /// Creates a worker whose fault-free run has the sequence of file operations in `shape`, retrying up to `MAX_RECORDING_TRIES`
    /// times.
    ///
    /// Runs can differ because RocksDB deletes obsolete files on a background thread, whose timing varies.
    fn same_worker(&self, role: SubjectRole, plan: &DiskFaultPlan, shape: &[(Operation, FileKind)]) -> Result<Worker> {
        let mut at = 0;
        for _ in 0..MAX_RECORDING_TRIES {
            let worker = self.worker(role, plan)?;
            if worker.shape() == shape {
                return Ok(worker);
            }
            at = worker.shape().iter().zip(shape).take_while(|(one, other)| one == other).count();
        }
        bail!("two runs of a {} without faults differ at file operation {at}", role.name())
    }

    fn worker(&self, role: SubjectRole, plan: &DiskFaultPlan) -> Result<Worker> {
        let mut workshop = Sandbox::new(&self.program, &self.preload_library)?;
        let Recording { changes, died, stderr: complained } = workshop.record(&run_arguments(role, None), None)?;
        let mut disk = FileSystemModel::default();
        changes.iter().for_each(|change| disk.apply(change));
        let end = disk.live_image();
        if judge::check_run_end(&RunEvent::parse_all(event_file(&end)), died.as_deref(), None) != DiskFaultVerdict::Continues {
            let how = format!("{} {complained}", String::from_utf8_lossy(event_file(&end)).lines().last().unwrap_or_default());
            bail!("the run of a {} without faults did not end well: {how}", role.name());
        }
        workshop.restore(&end, false)?;
        let held = match workshop.inspect()? {
            InspectionResult::Held(held) if held.proven => held,
            other @ (InspectionResult::Held(_) | InspectionResult::Refused { .. } | InspectionResult::Died { .. }) => {
                bail!("the store of a {} without faults cannot be read: {other:?}", role.name());
            }
        };
        Ok(Worker { role, seed: plan.seed, workshop, changes, disk: FileSystemModel::default(), applied_changes: 0, end, held })
    }
}

/// Returns the arguments for the `chaos io-life` child process, which runs the whole test script with the replica under test in
/// `role`. `mishap` is a delay or snapshot corruption to inject.
fn run_arguments(role: SubjectRole, mishap: Option<ScriptedFault>) -> Vec<String> {
    let mut arguments = vec!["--role".to_owned(), role.name().to_owned()];
    arguments.extend(mishap.map(|mishap| format!("--mishap={mishap}")));
    arguments
}

impl Worker {
    fn jobs(&self, plan: &DiskFaultPlan) -> Vec<FaultJob> {
        let points = points(&self.changes);
        let flips_per_file = match plan.sample {
            FaultSampling::All => 600,
            FaultSampling::OneIn(_) => 6,
        };
        let crashes = points.keys().flat_map(|at| Crash::at(&self.changes[*at]).into_iter().map(|crash| (crash, *at)));
        let mut jobs: Vec<FaultJob> = crashes.map(|(crash, at)| FaultJob::Crash { crash, at }).collect();
        jobs.extend(flips(&self.end, flips_per_file, plan.seed).into_iter().map(FaultJob::Flip));
        jobs.extend(
            points.iter().flat_map(|(at, calls)| calls.iter().map(|call| FaultJob::Call { call: call.clone(), at: *at })),
        );
        let is_log_sync = |at: &&usize| {
            let change = &self.changes[**at];
            change.operation == Operation::Sync && FileKind::of(&change.path).name() == "wal"
        };
        let syncs = u64::try_from(points.keys().filter(is_log_sync).count()).unwrap_or(0);
        for late in [DelayedPhase::Write, DelayedPhase::Sync] {
            jobs.extend(
                DELAYS_MS.into_iter().flat_map(|ms| (0..syncs).map(move |sync| FaultJob::Delay(Delay { late, sync, ms }))),
            );
        }
        let of_stored = bits(self.held.snapshot_bytes, flips_per_file, plan.seed).into_iter();
        jobs.extend(of_stored.flat_map(|bit| [true, false].map(|anchored| FaultJob::StoredSnapshot { bit, anchored })));
        let sent = RunEvent::parse_all(event_file(&self.end)).into_iter().find_map(|told| match told {
            RunEvent::Sent { bytes } => Some(bytes),
            RunEvent::Granted(_) | RunEvent::Delayed { .. } | RunEvent::Endured | RunEvent::Voted(_) | RunEvent::Ended(_) => None,
        });
        jobs.extend(bits(sent.unwrap_or(0), flips_per_file, plan.seed).into_iter().map(FaultJob::SentSnapshot));
        jobs.retain(|job| self.is_wanted(job, plan));
        jobs
    }

    fn is_wanted(&self, job: &FaultJob, plan: &DiskFaultPlan) -> bool {
        if plan.fault.as_ref().is_some_and(|fault| *fault != job.name()) {
            return false;
        }
        if let Some(point) = plan.point {
            return job.point() == Some(point);
        }
        let FaultSampling::OneIn(many) = plan.sample else { return true };
        let at_sync = |at: usize| self.changes[at].operation == Operation::Sync;
        match job {
            FaultJob::Flip(_) | FaultJob::StoredSnapshot { .. } | FaultJob::SentSnapshot(_) => true,
            FaultJob::Crash { at, .. } if at_sync(*at) => true,
            // Always test a slow write during cluster creation, because no other replica can take over at that point.
            FaultJob::Delay(Delay { late: DelayedPhase::Write, sync: 0..=3, ms: 1_500 }) => true,
            FaultJob::Crash { .. } | FaultJob::Call { .. } | FaultJob::Delay(_) => {
                draw(plan.seed, self.role, job).is_multiple_of(many)
            }
        }
    }

    fn shape(&self) -> Vec<(Operation, FileKind)> {
        self.changes.iter().map(|change| (change.operation, FileKind::of(&change.path))).collect()
    }

    /// Injects one disk fault and judges the result. Returns `None` if there is nothing to judge, because the resulting disk
    /// image is already in `images`, or the run ended before the write or sync that was to be delayed.
    fn inject(&mut self, job: &FaultJob, images: &Mutex<BTreeSet<u64>>) -> Result<Option<FaultResult>> {
        let verdict = match job {
            FaultJob::Crash { crash, at } => self.crash(*crash, *at, images)?,
            FaultJob::Flip(flip) => Some(self.flip(flip)?),
            FaultJob::Call { call, at } => Some(self.call(call, *at)?),
            FaultJob::Delay(delay) => self.delay(*delay)?,
            FaultJob::StoredSnapshot { bit, anchored } => Some(self.stored_snapshot(*bit, *anchored)?),
            FaultJob::SentSnapshot(bit) => Some(self.sent_snapshot(*bit)?),
        };
        let place = match job {
            FaultJob::Crash { at, .. } | FaultJob::Call { at, .. } => {
                let change = &self.changes[*at];
                format!("--point {at} ({} {})", change.operation, change.path)
            }
            FaultJob::Flip(BitFlip { path, byte, bit, .. }) => format!("{path} byte {byte} bit {bit}"),
            FaultJob::Delay(Delay { late, sync, ms }) => format!("{} {sync} by {ms} ms", late.name()),
            FaultJob::StoredSnapshot { bit: Bit { byte, bit }, .. } | FaultJob::SentSnapshot(Bit { byte, bit }) => {
                format!("snapshot byte {byte} bit {bit}")
            }
        };
        Ok(verdict.map(|verdict| FaultResult { role: self.role, fault: job.name(), place, verdict }))
    }

    fn crash(&mut self, crash: Crash, at: usize, images: &Mutex<BTreeSet<u64>>) -> Result<Option<DiskFaultVerdict>> {
        if at < self.applied_changes {
            (self.disk, self.applied_changes) = (FileSystemModel::default(), 0);
        }
        for change in &self.changes[self.applied_changes..at] {
            self.disk.apply(change);
        }
        self.applied_changes = at;
        let left = crash.image_after(&self.disk, &self.changes, at);
        // Skip an image that was already checked. Random names and numbers in the files differ between workers, so some images
        // are still checked twice.
        if !images.lock().insert(fingerprint(&left.image, left.disk)) {
            return Ok(None);
        }
        self.open(&left.image, left.disk).map(Some)
    }

    /// Writes a disk image to the worker's directories and judges what a replica would find in it at startup.
    fn open(&mut self, image: &FileSystemImage, disk: judge::DiskReliability) -> Result<DiskFaultVerdict> {
        self.workshop.restore(image, false)?;
        let told = RunEvent::parse_all(event_file(image));
        Ok(judge::check_store(&self.workshop.inspect()?, &needed(&told), last_vote(&told), disk))
    }

    fn flip(&mut self, flip: &BitFlip) -> Result<DiskFaultVerdict> {
        let mut image = self.end.clone();
        let may_cut = flip.looks_torn(&image);
        flip.apply(&mut image);
        self.workshop.restore(&image, false)?;
        Ok(judge::check_bit_flip(&self.workshop.inspect()?, &self.held, may_cut))
    }

    fn stored_snapshot(&mut self, bit: Bit, anchored: bool) -> Result<DiskFaultVerdict> {
        let mut image = self.end.clone();
        if !anchored {
            remove_anchor(&mut image);
        }
        self.workshop.restore(&image, false)?;
        Ok(judge::check_damaged_snapshot(&self.workshop.inspect_damaged(bit)?))
    }

    /// Runs the test script while `bit` is flipped in a snapshot that is sent to the replica under test. The replica must reject
    /// the snapshot, receive it again, and end up with every granted claim.
    fn sent_snapshot(&mut self, bit: Bit) -> Result<DiskFaultVerdict> {
        let recording = self.workshop.record(&run_arguments(self.role, Some(ScriptedFault::SentSnapshot(bit))), None)?;
        let told = self.workshop.events()?;
        let ended = judge::check_run_end(&told, recording.died.as_deref(), None);
        if ended != DiskFaultVerdict::Continues {
            let reason = format!("the life did not go on after a snapshot was damaged on its way: {ended:?}");
            return Ok(DiskFaultVerdict::Violation { reason });
        }
        let granted: Vec<RecordedGrant> = grants(&told).into_values().collect();
        Ok(judge::check_store(&self.workshop.inspect()?, &granted, last_vote(&told), judge::DiskReliability::Honest))
    }

    /// Checks that every granted claim on `disk` survives both a process restart and a power cut. Returns the reason if it does
    /// not.
    fn check_durability(&mut self, disk: &FileSystemModel) -> Result<Option<String>> {
        let seen = disk.live_image();
        let cut = with_subject_power_cut(seen.clone(), disk.after_power_cut(UnsyncedData::Lost), false);
        for (after, image) in [("restart", &seen), ("power cut", &cut)] {
            if let DiskFaultVerdict::Violation { reason } = self.open(image, judge::DiskReliability::Honest)? {
                return Ok(Some(format!("after the {after}: {reason}")));
            }
        }
        Ok(None)
    }

    fn call(&mut self, call: &FailedCall, at: usize) -> Result<DiskFaultVerdict> {
        let recording = self.workshop.record(&run_arguments(self.role, None), Some(&call.spec))?;
        let mut disk = FileSystemModel::default();
        recording.changes.iter().for_each(|change| disk.apply(change));
        let seen = disk.live_image();
        let told = RunEvent::parse_all(event_file(&seen));
        let ended = judge::check_run_end(&told, recording.died.as_deref(), call.error);
        if matches!(ended, DiskFaultVerdict::Violation { .. }) {
            return Ok(ended);
        }
        if let Some(reason) = self.check_durability(&disk)? {
            return Ok(DiskFaultVerdict::Violation { reason });
        }
        if draw(self.seed, self.role, &(at, &call.spec)).is_multiple_of(AFTERWARDS_ONE_IN)
            && let Some(reason) = self.check_restart(&seen)?
        {
            return Ok(DiskFaultVerdict::Violation { reason });
        }
        Ok(ended)
    }

    /// Restarts all three replicas from `image` and repeats claims that were granted earlier. Returns the reason if that run
    /// fails.
    fn check_restart(&mut self, image: &FileSystemImage) -> Result<Option<String>> {
        self.workshop.restore(image, true)?;
        let before = RunEvent::parse_all(event_file(image)).len();
        let Recording { died, stderr: complained, .. } = self.workshop.run(&[], None)?;
        let told = self.workshop.events()?;
        let verdict = judge::check_run_end(told.get(before..).unwrap_or_default(), died.as_deref(), None);
        Ok((verdict != DiskFaultVerdict::Continues).then(|| format!("the cluster afterwards: {verdict} {complained}")))
    }

    fn delay(&mut self, delay: Delay) -> Result<Option<DiskFaultVerdict>> {
        let Recording { changes, died, .. } =
            self.workshop.record(&run_arguments(self.role, Some(ScriptedFault::Late(delay))), None)?;
        let told = self.workshop.events()?;
        if !told.iter().any(|told| matches!(told, RunEvent::Delayed { .. })) {
            return Ok(None);
        }
        let ended = judge::check_run_end(&told, died.as_deref(), None);
        let early = judge::check_delay(&told);
        let gave_up = told.iter().any(|told| matches!(told, RunEvent::Ended(RunOutcome::Stopped { how, .. }) if how == "fatal"));
        if early != DiskFaultVerdict::Continues {
            return Ok(Some(early));
        }
        // The script may stop the replica before the watchdog fires, so a missing abort counts only if the replica outlived the
        // delay.
        let is_lost = delay.ms > WATCHDOG_TIMEOUT_MS;
        if gave_up && !is_lost || is_lost && told.contains(&RunEvent::Endured) {
            let reason = format!("the process ended: {gave_up}, after a {} of {} ms", delay.late.name(), delay.ms);
            return Ok(Some(DiskFaultVerdict::Violation { reason }));
        }
        // Every granted claim and the anchor must be backed by durable data. Check this just before the delayed write reaches the
        // disk, and again at the end.
        let (before, after) = changes.split_at(count_before_delayed_write(&changes));
        let mut disk = FileSystemModel::default();
        for part in [before, after] {
            part.iter().for_each(|change| disk.apply(change));
            if let Some(reason) = self.check_durability(&disk)? {
                return Ok(Some(DiskFaultVerdict::Violation { reason }));
            }
        }
        Ok(Some(ended))
    }
}

impl FaultJob {
    fn name(&self) -> String {
        match self {
            Self::Crash { crash, .. } => crash.name().to_owned(),
            Self::Flip(flip) => flip.name(),
            Self::Call { call, .. } => call.name.clone(),
            Self::Delay(Delay { late, ms, .. }) => format!("{} takes {ms} ms", late.name()),
            Self::StoredSnapshot { anchored: true, .. } => "flip snapshot".to_owned(),
            Self::StoredSnapshot { anchored: false, .. } => "flip snapshot, no anchor".to_owned(),
            Self::SentSnapshot(_) => "flip sent snapshot".to_owned(),
        }
    }

    fn point(&self) -> Option<usize> {
        match self {
            Self::Crash { at, .. } | Self::Call { at, .. } => Some(*at),
            Self::Flip(_) | Self::Delay(_) | Self::StoredSnapshot { .. } | Self::SentSnapshot(_) => None,
        }
    }
}

fn needed(told: &[RunEvent]) -> Vec<RecordedGrant> {
    told.iter().filter_map(RunEvent::grant).filter(|grant| grant.needed).cloned().collect()
}

/// Returns a pseudo-random number that depends only on the seed, the role and `thing`.
fn draw(seed: u64, role: SubjectRole, thing: &impl std::fmt::Debug) -> u64 {
    let mut hasher = DefaultHasher::new();
    (seed, role.name(), format!("{thing:?}")).hash(&mut hasher);
    hasher.finish()
}
