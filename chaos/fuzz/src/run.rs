//! The fuzzing loop, which mutates inputs, runs the target on them and reports failures.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use crate::allocation;
use crate::corpus;
use crate::cpu_time;
use crate::mutation::mutate;
use crate::random::Random;
use crate::settings::FuzzSettings;

/// The number of times that a default run calls the fuzz target, unless `SHORT_RUN_DURATION` passes first. Every machine tries
/// the same sequence of inputs, but a slow machine may not reach its end.
const SHORT_RUN_EXECUTIONS: u64 = 20_000;
const SHORT_RUN_DURATION: Duration = Duration::from_millis(1000);
/// The minimum number of times that a default run calls the fuzz target, even if a busy machine exceeds the run's time limit.
const MIN_EXECUTIONS: u64 = 100;
/// The time limit for one execution. No correct decoder comes close to it, even on a slow machine.
const EXECUTION_TIMEOUT: Duration = Duration::from_secs(20);
/// The default number of bytes that a target may allocate regardless of its input's size. Serde preallocates up to 1 MiB for a
/// list with an untrusted length prefix, once for each level of nesting.
const BASE_MEMORY_BYTES: usize = 4 << 20;
/// The maximum number of candidates tried when shrinking a failing input.
const MAX_SHRINK_ATTEMPTS: usize = 300;

/// The configuration for fuzzing one target, with its starting inputs and its size and memory limits.
#[derive(Debug)]
pub struct Fuzz {
    target: &'static str,
    seeds: Vec<Vec<u8>>,
    dictionary: Vec<Vec<u8>>,
    max_input_bytes: usize,
    base_memory_bytes: usize,
    bytes_per_byte: usize,
}

/// The result of running the target on one input.
enum TargetOutcome {
    Passed,
    Failed(String),
}

impl Fuzz {
    /// Creates the default configuration for the target with this name. The name also selects the target's folder in the
    /// committed corpus, if there is one.
    pub fn new(target: &'static str) -> Self {
        Self {
            target,
            seeds: Vec::new(),
            dictionary: Vec::new(),
            max_input_bytes: 16 << 10,
            base_memory_bytes: BASE_MEMORY_BYTES,
            bytes_per_byte: 64,
        }
    }

    /// Adds inputs to start from, typically the output of the real encoder.
    #[must_use]
    pub fn seeds(mut self, seeds: impl IntoIterator<Item = Vec<u8>>) -> Self {
        self.seeds.extend(seeds);
        self
    }

    /// Adds dictionary tokens that mutations insert, such as field names or selectors that the decoder recognises.
    #[must_use]
    pub fn dictionary(mut self, words: &[&str]) -> Self {
        self.dictionary.extend(words.iter().map(|word| word.as_bytes().to_vec()));
        self
    }

    /// Sets the maximum input length. The default is 16 KiB.
    #[must_use]
    pub const fn max_input_bytes(mut self, bytes: usize) -> Self {
        self.max_input_bytes = bytes;
        self
    }

    /// Sets how many bytes the target may have allocated at once, regardless of its input's size. The default is 4 MiB.
    #[must_use]
    pub const fn base_memory_bytes(mut self, bytes: usize) -> Self {
        self.base_memory_bytes = bytes;
        self
    }

    /// Sets how many additional bytes the target may allocate for each byte of input. The default is 64.
    #[must_use]
    pub const fn bytes_per_byte(mut self, bytes: usize) -> Self {
        self.bytes_per_byte = bytes;
        self
    }

    /// Calls `target` with the seeds, the committed inputs and mutations of both.
    ///
    /// # Panics
    /// If the target panics, allocates too much memory or takes too long. The message includes the failing input.
    pub fn run(self, target: impl Fn(&[u8])) {
        let settings = FuzzSettings::read();
        if !settings.selects(self.target) {
            return;
        }
        let mut pool = self.seeds.clone();
        pool.extend(corpus::read(&corpus::committed(self.target)));
        pool.retain(|input| input.len() <= self.max_input_bytes);
        assert!(!pool.is_empty(), "{} starts from nothing", self.target);
        pool.iter().for_each(|input| self.execute(&target, input, &settings, "start"));
        #[cfg(feature = "libfuzzer")]
        if let Some(folder) = std::env::var_os("OLLIN_FUZZ_CORPUS") {
            return self.run_guided(&target, &pool, &settings, &std::path::Path::new(&folder).join(self.target));
        }
        let (began, mut executions) = (Instant::now(), 0);
        while !is_finished(executions, began) {
            let mut random = Random::new(settings.seed, executions);
            let mut input = random.pick(&pool).cloned().unwrap_or_default();
            mutate(&mut random, &mut input, &pool, &self.dictionary, self.max_input_bytes);
            executions += 1;
            self.execute(&target, &input, &settings, &executions.to_string());
        }
    }

    /// Runs libFuzzer, which starts from `pool` and from the inputs in `folder`, and adds there those that reach new code.
    #[cfg(feature = "libfuzzer")]
    fn run_guided(&self, target: &impl Fn(&[u8]), pool: &[Vec<u8>], settings: &FuzzSettings, folder: &std::path::Path) {
        pool.iter().try_for_each(|input| corpus::write(folder, input).map(drop)).expect("the corpus can be written");
        let mut arguments = vec![
            format!("-seed={}", settings.seed),
            format!("-max_len={}", self.max_input_bytes),
            format!("-max_total_time={}", crate::settings::number("OLLIN_FUZZ_SECONDS").unwrap_or_default()),
            format!("-artifact_prefix={}.", folder.display()),
            folder.display().to_string(),
        ];
        if !self.dictionary.is_empty() {
            let escaped = |word: &Vec<u8>| String::from_iter(word.iter().map(|byte| format!("\\x{byte:02x}")));
            let lines = String::from_iter(self.dictionary.iter().map(|word| format!("\"{}\"\n", escaped(word))));
            let path = folder.with_extension("dictionary");
            std::fs::write(&path, lines).expect("the dictionary can be written");
            arguments.push(format!("-dict={}", path.display()));
        }
        crate::libfuzzer::run(arguments, &|input| self.execute(target, input, settings, "by libFuzzer"));
    }

    /// Runs the target on one input. On a failure, shrinks the input, saves it to a file and panics.
    fn execute(&self, target: &impl Fn(&[u8]), input: &[u8], settings: &FuzzSettings, number: &str) {
        if let Some(trace) = &settings.trace {
            std::fs::write(trace, input).expect("the trace can be written");
        }
        if let TargetOutcome::Failed(first) = self.judge(target, input) {
            let short = self.shrink(target, input);
            let folder = std::env::temp_dir().join("ollin-fuzz").join(self.target);
            let place = corpus::write(&folder, &short).map_or_else(|error| error.to_string(), |path| path.display().to_string());
            panic!(
                "{}: {first}\nexecution {number} of seed {}; {} bytes in {place}: {}",
                self.target,
                settings.seed,
                short.len(),
                format_input(&short)
            );
        }
    }

    fn judge(&self, target: &impl Fn(&[u8]), input: &[u8]) -> TargetOutcome {
        let began = Instant::now();
        let done = catch_unwind(AssertUnwindSafe(|| allocation::peak_bytes(|| target(input))));
        allocation::stop();
        let most = self.base_memory_bytes + self.bytes_per_byte * input.len();
        match done {
            Err(panic) => TargetOutcome::Failed(message(panic.as_ref())),
            Ok(peak) if peak > most => {
                TargetOutcome::Failed(format!("held {peak} bytes for an input of {}, at most {most} expected", input.len()))
            }
            Ok(_) if began.elapsed() > EXECUTION_TIMEOUT => recheck_cpu_time(target, input),
            Ok(_) => TargetOutcome::Passed,
        }
    }

    /// Shrinks a failing input by removing pieces of it. The result still fails, though possibly for a different reason.
    fn shrink(&self, target: &impl Fn(&[u8]), input: &[u8]) -> Vec<u8> {
        let mut best = input.to_vec();
        let (mut piece, mut tries) = (best.len() / 2, 0);
        while piece > 0 && tries < MAX_SHRINK_ATTEMPTS {
            let mut at = 0;
            while at < best.len() && tries < MAX_SHRINK_ATTEMPTS {
                let mut candidate = best.clone();
                candidate.drain(at..(at + piece).min(best.len()));
                tries += 1;
                if matches!(self.judge(target, &candidate), TargetOutcome::Failed(_)) { best = candidate } else { at += piece }
            }
            piece /= 2;
        }
        best
    }
}

/// Reruns an input that exceeded the time limit and measures its CPU time, so that a busy machine is not mistaken for a slow
/// target.
fn recheck_cpu_time(target: &impl Fn(&[u8]), input: &[u8]) -> TargetOutcome {
    let spent = cpu_time::thread_cpu_time();
    target(input);
    let took = cpu_time::thread_cpu_time() - spent;
    if took > EXECUTION_TIMEOUT { TargetOutcome::Failed(format!("took {took:?}")) } else { TargetOutcome::Passed }
}

fn is_finished(executions: u64, began: Instant) -> bool {
    executions >= SHORT_RUN_EXECUTIONS || (began.elapsed() >= SHORT_RUN_DURATION && executions >= MIN_EXECUTIONS)
}

fn message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str).or_else(|| panic.downcast_ref::<&str>().copied());
    text.unwrap_or("panicked").to_owned()
}

fn format_input(input: &[u8]) -> String {
    const SHOWN: usize = 512;
    match std::str::from_utf8(input) {
        Ok(text) if text.chars().all(|letter| !letter.is_control() || letter == '\n') => text.chars().take(SHOWN).collect(),
        Ok(_) | Err(_) => input.iter().take(SHOWN).map(|byte| format!("{byte:02x}")).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failure(fuzz: Fuzz, target: impl Fn(&[u8])) -> String {
        let panic = catch_unwind(AssertUnwindSafe(|| fuzz.run(target))).unwrap_err();
        message(panic.as_ref())
    }

    #[test]
    fn the_fuzzer_finds_an_unchecked_length_prefix_and_minimizes_the_input() {
        let fuzz = Fuzz::new("test-length").seeds([b"\x00\x00\x00\x04abcd and more behind it".to_vec()]);
        let found = failure(fuzz, |bytes| {
            let Some((length, rest)) = bytes.split_first_chunk::<4>() else { return };
            let _ = rest[..usize::try_from(u32::from_be_bytes(*length)).unwrap()].to_vec();
        });
        assert!(found.contains("out of range") && found.contains("4 bytes in "), "{found}");
    }

    #[test]
    fn the_fuzzer_detects_an_oversized_allocation_from_an_untrusted_length() {
        let fuzz = Fuzz::new("test-reserve").seeds([b"\x00\x00\x00\x04abcd".to_vec()]);
        let found = failure(fuzz, |bytes| {
            let Some((length, _)) = bytes.split_first_chunk::<4>() else { return };
            let length = usize::try_from(u32::from_be_bytes(*length)).unwrap().min(100 << 20);
            drop(std::hint::black_box(Vec::<u8>::with_capacity(length)));
        });
        assert!(found.contains("bytes for an input of"), "{found}");
    }

    #[test]
    fn the_fuzzer_detects_a_decoder_that_accepts_a_non_canonical_encoding() {
        let found = failure(Fuzz::new("test-spelling").seeds([b"17".to_vec()]), |bytes| {
            let Some(number) = std::str::from_utf8(bytes).ok().and_then(|text| text.parse::<u64>().ok()) else { return };
            assert_eq!(number.to_string().as_bytes(), bytes);
        });
        assert!(found.contains("execution"), "{found}");
    }

    #[test]
    fn fuzzing_a_correct_target_finishes_without_a_failure() {
        Fuzz::new("test-holds").seeds([vec![1, 2, 3]]).run(|bytes| assert!(bytes.len() <= 16 << 10));
    }
}
