//! The simulation's single-threaded executor. It runs tasks in a seeded order and advances the clock only when no task is ready.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::task::Poll;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{Rng, RngExt, SeedableRng};

use super::task::{Joined, ReadyQueue, Task};
use super::timer::{SimulatedClock, SimulatedSleep};

/// The maximum number of polls without the clock advancing. More polls are reported as a livelock.
const MAX_POLLS_PER_INSTANT: u64 = 200_000;
/// The uptime at the start of a simulation.
const INITIAL_UPTIME: Duration = Duration::from_secs(86_400);
/// The maximum number of live tasks. More are reported as a livelock, in which tasks spawn each other endlessly.
const MAX_LIVE_TASKS: usize = 20_000;

thread_local! {
    static CURRENT: RefCell<Option<SimulatedWorld>> = const { RefCell::new(None) };
}

/// The id of a simulated process, a group of tasks that are killed, paused and resumed together. Ids are never reused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProcessId(u64);

/// A handle to one simulation. Clones share the same simulation, which cannot leave its thread.
#[derive(Clone)]
pub struct SimulatedWorld {
    inner: Rc<Inner>,
}

struct Inner {
    started: Instant,
    timers: SimulatedClock,
    ready: ReadyQueue,
    /// The tasks, indexed by id. An element is `None` while its task is being polled and after the task has ended.
    tasks: RefCell<Vec<Option<Task>>>,
    /// The number of tasks that have not ended.
    living: Cell<usize>,
    /// The paused processes, each with its tasks that became ready during the pause.
    paused: RefCell<BTreeMap<ProcessId, Vec<usize>>>,
    /// The milliseconds by which the monotonic clock and the uptime of a process are ahead of the simulated time.
    clock_offsets_ms: RefCell<BTreeMap<ProcessId, i64>>,
    /// The monotonic time at which the machine of a process has booted, if that was during the simulation.
    boot_times: RefCell<BTreeMap<ProcessId, Duration>>,
    /// The processes that called `abort_current`. They are killed after the current poll.
    doomed: RefCell<Vec<ProcessId>>,
    dead: RefCell<BTreeSet<ProcessId>>,
    panics: RefCell<Vec<ProcessId>>,
    current: Cell<ProcessId>,
    random: RefCell<StdRng>,
    next: Cell<u64>,
}

/// An error from a simulation whose tasks would run forever.
#[derive(Debug, thiserror::Error)]
pub enum Livelock {
    /// Tasks kept waking each other without the clock advancing.
    #[error("{MAX_POLLS_PER_INSTANT} polls at one time, {at_ms} ms after the start")]
    Polls {
        /// The simulated time of detection, in milliseconds since the start.
        at_ms: u128,
    },
    /// Tasks kept spawning more tasks until the limit was exceeded.
    #[error("more than {MAX_LIVE_TASKS} tasks, {at_ms} ms after the start")]
    Tasks {
        /// The simulated time of detection, in milliseconds since the start.
        at_ms: u128,
    },
}

impl SimulatedWorld {
    /// Creates an empty simulation. The whole run is determined by `seed` and by the tasks that are spawned.
    pub fn new(seed: u64) -> Self {
        let started = Instant::now();
        let inner = Inner {
            started,
            timers: SimulatedClock::new(started),
            ready: ReadyQueue::default(),
            tasks: RefCell::default(),
            living: Cell::default(),
            paused: RefCell::default(),
            clock_offsets_ms: RefCell::default(),
            boot_times: RefCell::default(),
            doomed: RefCell::default(),
            dead: RefCell::default(),
            panics: RefCell::default(),
            current: Cell::default(),
            random: RefCell::new(StdRng::seed_from_u64(seed)),
            next: Cell::new(1),
        };
        Self { inner: Rc::new(inner) }
    }

    /// Returns the simulation that is running on this thread, if any.
    pub fn current() -> Option<Self> {
        CURRENT.with_borrow(Option::clone)
    }

    /// Returns the monotonic clock of the current process, if a simulation is running on this thread.
    pub(crate) fn time() -> Option<Instant> {
        CURRENT.with_borrow(|world| world.as_ref().map(|world| world.inner.started + world.monotonic_time()))
    }

    pub fn now(&self) -> Instant {
        self.inner.timers.now()
    }

    /// Returns the simulated time elapsed since the simulation was created.
    pub fn elapsed(&self) -> Duration {
        self.now().saturating_duration_since(self.inner.started)
    }

    /// Returns the time since the machine of the current process has booted.
    pub(crate) fn uptime(&self) -> Duration {
        match self.inner.boot_times.borrow().get(&self.current_process()) {
            Some(boot_time) => self.monotonic_time().saturating_sub(*boot_time),
            None => self.monotonic_time() + INITIAL_UPTIME,
        }
    }

    /// Sets the value that the monotonic clock of `process` had when its machine booted.
    pub fn set_boot_time(&self, process: ProcessId, boot_time: Duration) {
        self.inner.boot_times.borrow_mut().insert(process, boot_time);
    }

    /// Returns the time since the simulation was created, by the clock of the current process.
    fn monotonic_time(&self) -> Duration {
        let offset_ms = self.inner.clock_offsets_ms.borrow().get(&self.current_process()).copied().unwrap_or_default();
        let offset = Duration::from_millis(offset_ms.unsigned_abs());
        if offset_ms < 0 { self.elapsed().saturating_sub(offset) } else { self.elapsed() + offset }
    }

    /// Sets how far the monotonic clock and the uptime of `process` are ahead. Timers that are running are not moved.
    pub fn set_clock_offset(&self, process: ProcessId, offset_ms: i64) {
        self.inner.clock_offsets_ms.borrow_mut().insert(process, offset_ms);
    }

    /// Returns the next number from the seeded generator.
    pub fn random(&self) -> u64 {
        self.inner.random.borrow_mut().next_u64()
    }

    /// Returns a random number in `0..bound`, or 0 if `bound` is 0.
    pub fn below(&self, bound: u64) -> u64 {
        if bound == 0 { 0 } else { self.inner.random.borrow_mut().random_range(0..bound) }
    }

    /// Returns a future that completes at `deadline` on the simulated clock.
    pub fn sleep_until(&self, deadline: Instant) -> SimulatedSleep {
        self.inner.timers.sleep_until(deadline)
    }

    /// Returns a future that completes after `duration` of simulated time.
    pub fn sleep(&self, duration: Duration) -> SimulatedSleep {
        self.sleep_until(self.now() + duration)
    }

    /// Creates a simulated process with no tasks.
    pub fn process(&self) -> ProcessId {
        ProcessId(self.number())
    }

    /// Returns the simulated process that the running task belongs to. Outside any task, returns the root process, which stands
    /// for the code that drives the simulation.
    pub fn current_process(&self) -> ProcessId {
        self.inner.current.get()
    }

    /// Spawns a task in the current process.
    pub fn spawn<F>(&self, future: F) -> Joined<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        self.spawn_in(self.current_process(), future)
    }

    /// Spawns a task in `process`. If that process is dead, the task never runs.
    pub fn spawn_in<F>(&self, process: ProcessId, future: F) -> Joined<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        let id = self.inner.tasks.borrow().len();
        let (task, joined) = Task::new(id, process, &self.inner.ready, future);
        if !self.is_dead(process) {
            self.inner.living.update(|living| living + 1);
            self.inner.tasks.borrow_mut().push(Some(task));
        }
        joined
    }

    /// Kills a process by dropping its tasks at their current await points. Any state that it has not shared outside the process
    /// is lost.
    pub fn kill(&self, process: ProcessId) {
        self.inner.dead.borrow_mut().insert(process);
        self.inner.paused.borrow_mut().remove(&process);
        let of_process = |task: &mut Task| task.process == process;
        let gone: Vec<_> = self.inner.tasks.borrow_mut().iter_mut().filter_map(|task| task.take_if(of_process)).collect();
        self.inner.living.update(|living| living - gone.len());
        let before = self.inner.current.replace(process);
        drop(gone);
        self.inner.current.set(before);
    }

    /// Kills the current process as soon as the running task yields or ends. This simulates `abort`.
    pub fn abort_current(&self) {
        self.inner.doomed.borrow_mut().push(self.current_process());
    }

    /// Checks whether a process was killed or has aborted.
    pub fn is_dead(&self, process: ProcessId) -> bool {
        self.inner.dead.borrow().contains(&process)
    }

    /// Checks whether a process has no tasks left.
    pub fn is_idle(&self, process: ProcessId) -> bool {
        !self.inner.tasks.borrow().iter().flatten().any(|task| task.process == process)
    }

    /// Suspends all tasks of the process until it is resumed. The clock keeps advancing.
    pub fn pause(&self, process: ProcessId) {
        self.inner.paused.borrow_mut().entry(process).or_default();
    }

    /// Lets the tasks of a paused process run again, including those that were woken during the pause.
    pub fn resume(&self, process: ProcessId) {
        let held = self.inner.paused.borrow_mut().remove(&process).unwrap_or_default();
        held.into_iter().for_each(|id| self.inner.ready.add(id));
    }

    /// Returns the processes in which a task has panicked since the last call.
    pub fn take_panics(&self) -> Vec<ProcessId> {
        std::mem::take(&mut self.inner.panics.borrow_mut())
    }

    /// Runs the simulation until `elapsed` of simulated time has passed since its creation.
    ///
    /// # Errors
    /// [`Livelock`] if tasks keep waking or spawning each other without end.
    pub fn run_until(&self, elapsed: Duration) -> Result<(), Livelock> {
        let limit = self.inner.started + elapsed;
        let before = CURRENT.replace(Some(self.clone()));
        let result = self.run(limit);
        CURRENT.set(before);
        result
    }

    /// Runs `f` with this simulation set as the current one, so that `runtime` functions use it.
    pub fn enter<R>(&self, f: impl FnOnce() -> R) -> R {
        let before = CURRENT.replace(Some(self.clone()));
        let result = f();
        CURRENT.set(before);
        result
    }

    fn run(&self, limit: Instant) -> Result<(), Livelock> {
        loop {
            let mut polls = 0;
            while let Some(id) = self.pick() {
                self.poll(id);
                polls += 1;
                if polls > MAX_POLLS_PER_INSTANT {
                    return Err(Livelock::Polls { at_ms: self.elapsed().as_millis() });
                }
            }
            if self.inner.living.get() > MAX_LIVE_TASKS {
                return Err(Livelock::Tasks { at_ms: self.elapsed().as_millis() });
            }
            if !self.inner.timers.advance(limit) {
                return Ok(());
            }
        }
    }

    /// Removes a randomly chosen task from the ready queue and returns its id.
    fn pick(&self) -> Option<usize> {
        self.inner.ready.take(|count| self.inner.random.borrow_mut().random_range(0..count))
    }

    fn poll(&self, id: usize) {
        let inner = &self.inner;
        let taken = inner.tasks.borrow_mut().get_mut(id).and_then(Option::take);
        let Some(mut task) = taken else { return };
        let process = task.process;
        let put_back = |task| inner.tasks.borrow_mut()[id] = Some(task);
        if let Some(held) = inner.paused.borrow_mut().get_mut(&process) {
            held.push(id);
            put_back(task);
            return;
        }
        let before = inner.current.replace(process);
        let polled = catch_unwind(AssertUnwindSafe(|| task.poll()));
        if matches!(polled, Ok(Poll::Pending)) && !inner.dead.borrow().contains(&process) {
            put_back(task);
        } else {
            if polled.is_err() {
                inner.panics.borrow_mut().push(process);
            }
            inner.living.update(|living| living - 1);
            drop(task);
        }
        inner.current.set(before);
        let doomed = std::mem::take(&mut *inner.doomed.borrow_mut());
        doomed.into_iter().for_each(|process| self.kill(process));
    }

    fn number(&self) -> u64 {
        let number = self.inner.next.get();
        self.inner.next.set(number + 1);
        number
    }
}

impl Drop for Inner {
    /// Drops the tasks before the rest of the simulation, because they hold wakers, handles and references to each other.
    fn drop(&mut self) {
        let tasks = std::mem::take(&mut *self.tasks.borrow_mut());
        drop(tasks);
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::sync::Arc;

    use parking_lot::Mutex;

    use super::*;
    use crate::runtime;

    /// Returns a task that spawns two copies of itself after a millisecond.
    fn breed() -> futures::future::BoxFuture<'static, ()> {
        Box::pin(async {
            runtime::sleep(Duration::from_millis(1)).await;
            for _ in 0..2 {
                drop(SimulatedWorld::current().unwrap().spawn(breed()));
            }
        })
    }

    #[test]
    fn the_simulation_reports_unbounded_task_spawning_as_a_livelock() {
        let world = SimulatedWorld::new(1);
        drop(world.spawn(breed()));
        let error = world.run_until(Duration::from_secs(60)).unwrap_err();
        assert_matches!(error, Livelock::Tasks { at_ms: 14..=16 });
    }

    /// Runs three tasks for a minute of simulated time, and returns a trace of when each task ran.
    fn story(seed: u64) -> Vec<(u64, u128)> {
        let world = SimulatedWorld::new(seed);
        let told = Arc::new(Mutex::new(Vec::new()));
        for task in 0..3 {
            let told = Arc::clone(&told);
            drop(world.spawn(async move {
                for _ in 0..20 {
                    runtime::sleep(Duration::from_millis(runtime::random() % 50 * 10)).await;
                    let world = SimulatedWorld::current().unwrap();
                    told.lock().push((task, world.elapsed().as_millis()));
                }
            }));
        }
        world.run_until(Duration::from_secs(60)).unwrap();
        Arc::into_inner(told).unwrap().into_inner()
    }

    #[test]
    fn a_simulation_repeats_with_the_same_seed_and_differs_with_another_seed() {
        assert_eq!(story(1), story(1));
        assert_ne!(story(1), story(2));
        assert_eq!(story(1).len(), 60);
    }

    #[test]
    fn a_killed_simulated_process_stops_for_good_and_a_paused_one_can_resume() {
        let world = SimulatedWorld::new(3);
        let ticks = Arc::new(Mutex::new(BTreeMap::<ProcessId, u32>::new()));
        let (killed, paused) = (world.process(), world.process());
        for process in [killed, paused] {
            let ticks = Arc::clone(&ticks);
            drop(world.spawn_in(process, async move {
                // The counting task inherits the process.
                let counting = runtime::spawn(async move {
                    loop {
                        runtime::sleep(Duration::from_millis(100)).await;
                        *ticks.lock().entry(process).or_default() += 1;
                    }
                });
                let _: Result<(), _> = counting.await;
            }));
        }
        let at = |ms| world.run_until(Duration::from_millis(ms)).unwrap();
        let count = |process| ticks.lock().get(&process).copied().unwrap_or_default();
        at(1050);
        assert_eq!((count(killed), count(paused)), (10, 10));
        world.kill(killed);
        world.pause(paused);
        at(2050);
        assert_eq!((count(killed), count(paused)), (10, 10));
        world.resume(paused);
        at(3050);
        assert_eq!(count(killed), 10);
        assert!((20..=21).contains(&count(paused)), "the deadline of the pause has passed: {}", count(paused));
    }

    #[test]
    fn a_panic_in_a_simulated_task_ends_only_that_task_and_is_reported() {
        let world = SimulatedWorld::new(4);
        let process = world.process();
        let joined = world.spawn_in(process, async { panic!("expected by this test") });
        let without_output = Arc::new(Mutex::new(false));
        let seen = Arc::clone(&without_output);
        drop(world.spawn(async move {
            let output: Option<()> = joined.await;
            *seen.lock() = output.is_none();
        }));
        world.run_until(Duration::from_secs(1)).unwrap();
        assert_eq!(world.take_panics(), [process]);
        assert!(*without_output.lock());
    }

    #[test]
    fn the_simulation_fails_if_a_task_wakes_itself_forever() {
        let world = SimulatedWorld::new(5);
        drop(world.spawn(std::future::poll_fn(|context| {
            context.waker().wake_by_ref();
            Poll::<()>::Pending
        })));
        assert!(world.run_until(Duration::from_secs(1)).is_err());
    }
}
