//! Injects every planned disk fault into the scripted run of each role, using several worker processes in parallel.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::thread;

use parking_lot::Mutex;

use super::case::{Crash, FailedCall, before_late, fingerprint, points, told, with_subject};
use super::flip::{Flip, bits, flips, without_anchor};
use super::image::{Dirty, Disk, Image};
use super::inspect::{Found, Held};
use super::journal::{Change, FileKind, Operation};
use super::judge::{self, Verdict};
use super::life::{Bit, Delay, Late, Mishap, Role};
use super::tally::{Made, Tally};
use super::told::{Ended, Grant, Told, grants, voted};
use super::workshop::{Recording, Workshop, WorkshopError};

/// The delays injected into a write or sync. The first exceeds the limit after which a replica stops granting, and the second
/// exceeds `LOST_MS`.
const DELAYS_MS: [u64; 2] = [1_500, 12_000];
/// The duration of a write or sync after which the replica's disk watchdog ends the process.
const LOST_MS: u64 = 10_000;
/// The maximum number of times a worker repeats the fault-free run to get the same sequence of file operations as the first
/// worker.
const LIVES: u32 = 20;
/// The sampling rate for the slower follow-up check. After one in this many failed system calls, all three replicas are restarted
/// and claims are repeated.
const AFTERWARDS_ONE_IN: u64 = 8;

/// A runner that injects many disk faults, one per test, and collects the results.
pub struct Campaign {
    /// The path of the `chaos` binary, which is started for each scripted run and for inspecting its files.
    pub program: PathBuf,
    /// The path of the `ollin-faulty-disk` library, which is loaded with `LD_PRELOAD`.
    pub layer: PathBuf,
    /// The number of workers that run in parallel, each in its own directories.
    pub threads: usize,
}

/// The selection of disk faults to inject.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The roles in which the replica under test is run.
    pub roles: Vec<Role>,
    /// The name of the only fault to inject, or `None` for all kinds of fault.
    pub fault: Option<String>,
    /// The index of the only file operation at which to inject faults, or `None` for all operations.
    pub point: Option<usize>,
    /// The seed that selects the sampled faults and the flipped bits.
    pub seed: u64,
    /// The share of the faults to inject.
    pub sample: Sample,
}

/// The share of the possible disk faults that is injected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sample {
    /// Every fault is injected.
    All,
    /// Crashes are injected at every sync, and one in this many of the other faults is sampled.
    OneIn(u64),
}

/// An error that stopped a series of disk fault tests before it finished.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "each message explains its fields")]
pub enum CampaignError {
    /// A worker's directories or child processes cannot be used.
    #[error(transparent)]
    Workshop(#[from] WorkshopError),
    /// The scripted run did not complete even though no fault was injected.
    #[error("the life of a {role} without faults did not end well: {how}")]
    Life { role: &'static str, how: String },
    /// Two fault-free runs made different file operations, so an operation's index does not identify it across runs.
    #[error("two lives of a {role} differ at change {at}")]
    Differs {
        role: &'static str,
        /// The index of the first file operation that differs.
        at: usize,
    },
    /// The replica's store cannot be read after a fault-free run that completed.
    #[error("the store of a {role} without faults cannot be read: {how}")]
    Unreadable { role: &'static str, how: String },
}

/// One disk fault to inject and check.
#[derive(Clone, Debug)]
enum Job {
    Crash {
        crash: Crash,
        at: usize,
    },
    Flip(Flip),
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
    role: Role,
    seed: u64,
    workshop: Workshop,
    changes: Vec<Change>,
    /// The modelled disk after the first `made` entries of `changes`. It is kept so that each crash need not replay the recording
    /// from the start.
    disk: Disk,
    made: usize,
    end: Image,
    held: Held,
}

impl Campaign {
    /// Injects the faults that `plan` selects and returns their outcomes.
    ///
    /// # Errors
    /// Returns a [`CampaignError`] if a fault could not be injected, because a skipped fault proves nothing.
    pub fn run(&self, plan: &Plan) -> Result<Tally, CampaignError> {
        let mut tally = Tally::default();
        for role in &plan.roles {
            self.run_role(*role, plan, &mut tally)?;
        }
        Ok(tally)
    }

    fn run_role(&self, role: Role, plan: &Plan, tally: &mut Tally) -> Result<(), CampaignError> {
        let first = self.worker(role, plan)?;
        let jobs = first.jobs(plan);
        tally.points(role, points(&first.changes).len());
        let shape = first.shape();
        let (next, images) = (AtomicUsize::new(0), Mutex::new(BTreeSet::new()));
        let (sender, results) = mpsc::sync_channel::<Result<Made, CampaignError>>(64);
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
                            if let Some(made) = worker.make(job, images)?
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
                            println!("{} {} {}: {:?}", role.name(), made.fault, made.place, made.verdict);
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

    /// Creates a worker whose fault-free run has the sequence of file operations in `shape`, retrying up to `LIVES` times.
    ///
    /// Runs can differ because RocksDB deletes obsolete files on a background thread, whose timing varies.
    fn same_worker(&self, role: Role, plan: &Plan, shape: &[(Operation, FileKind)]) -> Result<Worker, CampaignError> {
        let mut tries = 1;
        loop {
            let worker = self.worker(role, plan)?;
            match worker.compare(shape) {
                Ok(()) => return Ok(worker),
                Err(_) if tries < LIVES => tries += 1,
                Err(error) => return Err(error),
            }
        }
    }

    fn worker(&self, role: Role, plan: &Plan) -> Result<Worker, CampaignError> {
        let mut workshop = Workshop::new(&self.program, &self.layer)?;
        let Recording { changes, died, complained } = workshop.record(&life(role, None), None)?;
        let mut disk = Disk::default();
        changes.iter().for_each(|change| disk.make(change));
        let end = disk.seen();
        if judge::ended(&Told::parse_all(told(&end)), died.as_deref(), None) != Verdict::GoesOn {
            let how = format!("{} {complained}", String::from_utf8_lossy(told(&end)).lines().last().unwrap_or_default());
            return Err(CampaignError::Life { role: role.name(), how });
        }
        workshop.lay_out(&end, false)?;
        let held = match workshop.inspect()? {
            Found::Held(held) if held.proven => held,
            other @ (Found::Held(_) | Found::Refused { .. } | Found::Died { .. }) => {
                return Err(CampaignError::Unreadable { role: role.name(), how: format!("{other:?}") });
            }
        };
        Ok(Worker { role, seed: plan.seed, workshop, changes, disk: Disk::default(), made: 0, end, held })
    }
}

/// Returns the `chaos io-life` arguments for a complete scripted run in `role`.
fn life(role: Role, mishap: Option<Mishap>) -> Vec<String> {
    let mut arguments = vec!["--role".to_owned(), role.name().to_owned()];
    arguments.extend(mishap.map(|mishap| format!("--mishap={mishap}")));
    arguments
}

impl Worker {
    fn jobs(&self, plan: &Plan) -> Vec<Job> {
        let points = points(&self.changes);
        let flips_per_file = match plan.sample {
            Sample::All => 600,
            Sample::OneIn(_) => 6,
        };
        let crashes = points.keys().flat_map(|at| Crash::at(&self.changes[*at]).into_iter().map(|crash| (crash, *at)));
        let mut jobs: Vec<Job> = crashes.map(|(crash, at)| Job::Crash { crash, at }).collect();
        jobs.extend(flips(&self.end, flips_per_file, plan.seed).into_iter().map(Job::Flip));
        jobs.extend(points.iter().flat_map(|(at, calls)| calls.iter().map(|call| Job::Call { call: call.clone(), at: *at })));
        let is_log_sync = |at: &&usize| {
            let change = &self.changes[**at];
            change.operation == Operation::Sync && FileKind::of(&change.path).name() == "wal"
        };
        let syncs = u64::try_from(points.keys().filter(is_log_sync).count()).unwrap_or(0);
        for late in [Late::Write, Late::Sync] {
            jobs.extend(DELAYS_MS.into_iter().flat_map(|ms| (0..syncs).map(move |sync| Job::Delay(Delay { late, sync, ms }))));
        }
        let of_stored = bits(self.held.snapshot_bytes, flips_per_file, plan.seed).into_iter();
        jobs.extend(of_stored.flat_map(|bit| [true, false].map(|anchored| Job::StoredSnapshot { bit, anchored })));
        let sent = Told::parse_all(told(&self.end)).into_iter().find_map(|told| match told {
            Told::Sent { bytes } => Some(bytes),
            Told::Granted(_) | Told::Delayed { .. } | Told::Endured | Told::Voted(_) | Told::Ended(_) => None,
        });
        jobs.extend(bits(sent.unwrap_or(0), flips_per_file, plan.seed).into_iter().map(Job::SentSnapshot));
        jobs.retain(|job| self.is_wanted(job, plan));
        jobs
    }

    fn is_wanted(&self, job: &Job, plan: &Plan) -> bool {
        if plan.fault.as_ref().is_some_and(|fault| *fault != job.name()) {
            return false;
        }
        if let Some(point) = plan.point {
            return job.point() == Some(point);
        }
        let Sample::OneIn(many) = plan.sample else { return true };
        let at_sync = |at: usize| self.changes[at].operation == Operation::Sync;
        match job {
            Job::Flip(_) | Job::StoredSnapshot { .. } | Job::SentSnapshot(_) => true,
            Job::Crash { at, .. } if at_sync(*at) => true,
            // Always test a slow write during cluster creation, because no other replica can take over at that point.
            Job::Delay(Delay { late: Late::Write, sync: 0..=3, ms: 1_500 }) => true,
            Job::Crash { .. } | Job::Call { .. } | Job::Delay(_) => draw(plan.seed, self.role, job).is_multiple_of(many),
        }
    }

    fn shape(&self) -> Vec<(Operation, FileKind)> {
        self.changes.iter().map(|change| (change.operation, FileKind::of(&change.path))).collect()
    }

    fn compare(&self, shape: &[(Operation, FileKind)]) -> Result<(), CampaignError> {
        let own = self.shape();
        if own == shape {
            return Ok(());
        }
        let at = own.iter().zip(shape).position(|(one, other)| one != other).unwrap_or(own.len().min(shape.len()));
        Err(CampaignError::Differs { role: self.role.name(), at })
    }

    /// Injects one fault and judges the result. Returns `None` if the same disk image was already checked or the delay was never
    /// reached.
    fn make(&mut self, job: &Job, images: &Mutex<BTreeSet<u64>>) -> Result<Option<Made>, CampaignError> {
        let verdict = match job {
            Job::Crash { crash, at } => self.crash(*crash, *at, images)?,
            Job::Flip(flip) => Some(self.flip(flip)?),
            Job::Call { call, at } => Some(self.call(call, *at)?),
            Job::Delay(delay) => self.delay(*delay)?,
            Job::StoredSnapshot { bit, anchored } => Some(self.stored_snapshot(*bit, *anchored)?),
            Job::SentSnapshot(bit) => Some(self.sent_snapshot(*bit)?),
        };
        let place = match job {
            Job::Crash { at, .. } | Job::Call { at, .. } => {
                let change = &self.changes[*at];
                format!("--point {at} ({} {})", change.operation, change.path)
            }
            Job::Flip(Flip { path, byte, bit, .. }) => format!("{path} byte {byte} bit {bit}"),
            Job::Delay(Delay { late, sync, ms }) => format!("{} {sync} by {ms} ms", late.name()),
            Job::StoredSnapshot { bit: Bit { byte, bit }, .. } | Job::SentSnapshot(Bit { byte, bit }) => {
                format!("snapshot byte {byte} bit {bit}")
            }
        };
        Ok(verdict.map(|verdict| Made { role: self.role, fault: job.name(), place, verdict }))
    }

    fn crash(&mut self, crash: Crash, at: usize, images: &Mutex<BTreeSet<u64>>) -> Result<Option<Verdict>, CampaignError> {
        if at < self.made {
            (self.disk, self.made) = (Disk::default(), 0);
        }
        for change in &self.changes[self.made..at] {
            self.disk.make(change);
        }
        self.made = at;
        let left = crash.left(&self.disk, &self.changes, at);
        // Skip an image that was already checked. Random names and numbers in the files differ between workers, so some images
        // are still checked twice.
        if !images.lock().insert(fingerprint(&left.image, left.disk)) {
            return Ok(None);
        }
        self.open(&left.image, left.disk).map(Some)
    }

    /// Writes a disk image to the worker's directories and judges what a replica would find in it at startup.
    fn open(&mut self, image: &Image, disk: judge::Disk) -> Result<Verdict, CampaignError> {
        self.workshop.lay_out(image, false)?;
        let told = Told::parse_all(told(image));
        Ok(judge::found(&self.workshop.inspect()?, &needed(&told), voted(&told), disk))
    }

    fn flip(&mut self, flip: &Flip) -> Result<Verdict, CampaignError> {
        let mut image = self.end.clone();
        let may_cut = flip.looks_torn(&image);
        flip.make(&mut image);
        self.workshop.lay_out(&image, false)?;
        Ok(judge::flipped(&self.workshop.inspect()?, &self.held, may_cut))
    }

    fn stored_snapshot(&mut self, bit: Bit, anchored: bool) -> Result<Verdict, CampaignError> {
        let mut image = self.end.clone();
        if !anchored {
            without_anchor(&mut image);
        }
        self.workshop.lay_out(&image, false)?;
        Ok(judge::damaged_snapshot(&self.workshop.inspect_damaged(bit)?))
    }

    /// Runs the script with one bit flipped in a snapshot in transit. The replica must reject the snapshot, receive it again, and
    /// end up with every granted claim.
    fn sent_snapshot(&mut self, bit: Bit) -> Result<Verdict, CampaignError> {
        let recording = self.workshop.record(&life(self.role, Some(Mishap::SentSnapshot(bit))), None)?;
        let told = self.workshop.told()?;
        let ended = judge::ended(&told, recording.died.as_deref(), None);
        if ended != Verdict::GoesOn {
            let reason = format!("the life did not go on after a snapshot was damaged on its way: {ended:?}");
            return Ok(Verdict::Violation { reason });
        }
        let granted: Vec<Grant> = grants(&told).into_values().collect();
        Ok(judge::found(&self.workshop.inspect()?, &granted, voted(&told), judge::Disk::Honest))
    }

    /// Checks that every granted claim on `disk` survives both a process restart and a power cut. Returns the reason if it does
    /// not.
    fn lasting(&mut self, disk: &Disk) -> Result<Option<String>, CampaignError> {
        let seen = disk.seen();
        let cut = with_subject(seen.clone(), disk.after_power_cut(Dirty::Lost), false);
        for (after, image) in [("restart", &seen), ("power cut", &cut)] {
            if let Verdict::Violation { reason } = self.open(image, judge::Disk::Honest)? {
                return Ok(Some(format!("after the {after}: {reason}")));
            }
        }
        Ok(None)
    }

    fn call(&mut self, call: &FailedCall, at: usize) -> Result<Verdict, CampaignError> {
        let recording = self.workshop.record(&life(self.role, None), Some(&call.spec))?;
        let mut disk = Disk::default();
        recording.changes.iter().for_each(|change| disk.make(change));
        let seen = disk.seen();
        let told = Told::parse_all(told(&seen));
        let ended = judge::ended(&told, recording.died.as_deref(), call.error);
        if matches!(ended, Verdict::Violation { .. }) {
            return Ok(ended);
        }
        if let Some(reason) = self.lasting(&disk)? {
            return Ok(Verdict::Violation { reason });
        }
        if draw(self.seed, self.role, &(at, &call.spec)).is_multiple_of(AFTERWARDS_ONE_IN)
            && let Some(reason) = self.afterwards(&seen)?
        {
            return Ok(Verdict::Violation { reason });
        }
        Ok(ended)
    }

    /// Restarts all three replicas from `image` and repeats claims that were granted earlier. Returns the reason if that run
    /// fails.
    fn afterwards(&mut self, image: &Image) -> Result<Option<String>, CampaignError> {
        self.workshop.lay_out(image, true)?;
        let before = Told::parse_all(told(image)).len();
        let Recording { died, complained, .. } = self.workshop.live(&[], None)?;
        let told = self.workshop.told()?;
        let verdict = judge::ended(told.get(before..).unwrap_or_default(), died.as_deref(), None);
        Ok((verdict != Verdict::GoesOn).then(|| format!("the cluster afterwards: {verdict:?} {complained}")))
    }

    fn delay(&mut self, delay: Delay) -> Result<Option<Verdict>, CampaignError> {
        let Recording { changes, died, .. } = self.workshop.record(&life(self.role, Some(Mishap::Late(delay))), None)?;
        let told = self.workshop.told()?;
        if !told.iter().any(|told| matches!(told, Told::Delayed { .. })) {
            return Ok(None);
        }
        let ended = judge::ended(&told, died.as_deref(), None);
        let early = judge::delayed(&told);
        let gave_up = told.iter().any(|told| matches!(told, Told::Ended(Ended::Stopped { how, .. }) if how == "fatal"));
        if early != Verdict::GoesOn {
            return Ok(Some(early));
        }
        // The script may stop the replica before the watchdog fires, so a missing abort counts only if the replica outlived the
        // delay.
        let is_lost = delay.ms > LOST_MS;
        if gave_up && !is_lost || is_lost && told.contains(&Told::Endured) {
            let reason = format!("the process ended: {gave_up}, after a {} of {} ms", delay.late.name(), delay.ms);
            return Ok(Some(Verdict::Violation { reason }));
        }
        // Every granted claim and the anchor must be backed by durable data. Check this just before the delayed write reaches the
        // disk, and again at the end.
        let (before, after) = changes.split_at(before_late(&changes));
        let mut disk = Disk::default();
        for part in [before, after] {
            part.iter().for_each(|change| disk.make(change));
            if let Some(reason) = self.lasting(&disk)? {
                return Ok(Some(Verdict::Violation { reason }));
            }
        }
        Ok(Some(ended))
    }
}

impl Job {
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

fn needed(told: &[Told]) -> Vec<Grant> {
    let granted = told.iter().filter_map(|told| match told {
        Told::Granted(grant) if grant.needed => Some(grant.clone()),
        Told::Granted(_) | Told::Delayed { .. } | Told::Endured | Told::Voted(_) | Told::Sent { .. } | Told::Ended(_) => None,
    });
    granted.collect()
}

/// Returns a pseudo-random number that depends only on the seed, the role and `thing`.
fn draw(seed: u64, role: Role, thing: &impl std::fmt::Debug) -> u64 {
    let mut hasher = DefaultHasher::new();
    (seed, role.name(), format!("{thing:?}")).hash(&mut hasher);
    hasher.finish()
}
