//! Reads the fuzzer's settings from the `OLLIN_FUZZ_*` environment variables.

use std::path::PathBuf;

/// The random seed that is used unless `OLLIN_FUZZ_SEED` is set.
const DEFAULT_SEED: u64 = 1;

/// The settings of a fuzz run, taken from the environment.
#[derive(Clone, Debug)]
pub(crate) struct FuzzSettings {
    pub(crate) seed: u64,
    pub(crate) trace: Option<PathBuf>,
    only: Option<String>,
}

impl FuzzSettings {
    /// Reads the settings from the environment. Panics if a numeric variable does not hold a number.
    pub(crate) fn read() -> Self {
        Self {
            seed: number("OLLIN_FUZZ_SEED").unwrap_or(DEFAULT_SEED),
            trace: std::env::var_os("OLLIN_FUZZ_TRACE").map(PathBuf::from),
            only: std::env::var("OLLIN_FUZZ_TARGET").ok(),
        }
    }

    /// Checks whether `target` should run. All targets run unless `OLLIN_FUZZ_TARGET` selects one.
    pub(crate) fn selects(&self, target: &str) -> bool {
        self.only.as_ref().is_none_or(|only| only == target)
    }
}

pub(crate) fn number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} is {text:?}, expected a number")))
}
