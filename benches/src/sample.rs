//! Computes quantiles and medians of measured latencies.

use ollin_bench_report::median;

use crate::load::CallLatencies;

/// The latency quantiles and the throughput of one load test.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Figures {
    pub(crate) latency: Quantiles,
    pub(crate) per_second: u64,
    /// The client's mean CPU time for one call, if it was measured.
    pub(crate) client_cpu_us: Option<u64>,
}

/// The 50th and 99th percentiles of latency, in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Quantiles {
    pub(crate) p50_us: u64,
    pub(crate) p99_us: u64,
}

impl Figures {
    /// Computes the quantiles and the throughput of a load test. Returns `None` if no call was measured.
    pub(crate) fn of(timed: CallLatencies) -> Option<Self> {
        let count = u64::try_from(timed.spent_us.len()).ok()?;
        Some(Self {
            latency: Quantiles::of(timed.spent_us)?,
            per_second: count.saturating_mul(1_000_000).checked_div(timed.elapsed_us)?,
            client_cpu_us: timed.client_cpu_us.and_then(|total| total.checked_div(count)),
        })
    }

    /// Returns the median of each figure over `rounds`, or `None` if there are no rounds.
    pub(crate) fn median(rounds: &[Self]) -> Option<Self> {
        let of = |figure: fn(&Self) -> u64| median(rounds.iter().map(figure).collect());
        let latency = Quantiles { p50_us: of(|one| one.latency.p50_us)?, p99_us: of(|one| one.latency.p99_us)? };
        let client_cpu_us = median(rounds.iter().filter_map(|one| one.client_cpu_us).collect());
        Some(Self { latency, per_second: of(|one| one.per_second)?, client_cpu_us })
    }
}

impl Quantiles {
    pub(crate) fn of(mut calls_us: Vec<u32>) -> Option<Self> {
        calls_us.sort_unstable();
        let of = |permille| quantile(&calls_us, permille);
        Some(Self { p50_us: of(500)?, p99_us: of(990)? })
    }
}

/// Returns the quantile `permille` / 1000 of the `sorted` values, or `None` if there are none.
fn quantile(sorted: &[u32], permille: usize) -> Option<u64> {
    let at = sorted.len().checked_mul(permille)?.checked_div(1000)?.min(sorted.len().checked_sub(1)?);
    sorted.get(at).map(|value| u64::from(*value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latency_quantiles_and_throughput_are_computed_from_unsorted_samples() {
        let timed = CallLatencies { spent_us: (0..1000).rev().collect(), elapsed_us: 500_000, client_cpu_us: Some(300_000) };
        let figures = Figures::of(timed).unwrap();
        assert_eq!(figures.latency, Quantiles { p50_us: 500, p99_us: 990 });
        assert_eq!(figures.per_second, 2000);
        assert_eq!(figures.client_cpu_us, Some(300));
        assert!(Figures::of(CallLatencies::default()).is_none());
    }

    #[test]
    fn the_median_across_benchmark_rounds_is_computed_separately_for_each_metric() {
        let round = |p50_us, per_second| Figures { latency: Quantiles { p50_us, p99_us: 1 }, per_second, client_cpu_us: None };
        let median = Figures::median(&[round(3, 10), round(1, 30), round(2, 20)]).unwrap();
        assert_eq!((median.latency.p50_us, median.per_second), (2, 20));
        assert!(Figures::median(&[]).is_none());
    }
}
