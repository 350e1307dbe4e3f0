//! Measures CPU time, so that a fuzz run does the same amount of work on a busy machine as on an idle one.

use std::fs;
use std::time::Duration;

/// Returns the CPU time that this thread has used so far.
pub(crate) fn thread_cpu_time() -> Duration {
    const FILE: &str = "/proc/thread-self/schedstat";
    let text = fs::read_to_string(FILE).unwrap_or_else(|error| panic!("{FILE}: {error}"));
    let nanoseconds = text.split(' ').next().and_then(|number| number.parse().ok());
    Duration::from_nanos(nanoseconds.unwrap_or_else(|| panic!("{FILE} is {text:?}, expected numbers")))
}
