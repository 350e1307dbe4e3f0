//! Defines every metric once, for the `# HELP` lines of `/metrics` and for the manual's tables.
//!
//! Other crates emit metrics with the macros of the `metrics` crate, and write the name and the label keys in the call as string
//! literals. A test reads those calls from the source, and fails unless their names, types and labels match the definitions.

mod table;

use metrics_exporter_prometheus::{BuildError, PrometheusBuilder, PrometheusHandle};

pub use table::{COMPANION, REPLICA};

/// The definition of one metric.
#[derive(Debug)]
pub struct MetricSpec {
    /// The metric's name with its label keys, in the form `name` or `name{label,label}`.
    name_and_labels: &'static str,
    kind: MetricKind,
    /// The description, in Markdown.
    description: &'static str,
}

/// The type under which Prometheus sees a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MetricKind {
    Counter,
    Gauge,
    /// The exporter serves a histogram of the `metrics` crate as a summary with quantiles.
    Summary,
}

impl MetricSpec {
    fn name(&self) -> &'static str {
        self.name_and_labels.split_once('{').map_or(self.name_and_labels, |(name, _)| name)
    }
}

/// Installs the process-wide recorder, with the descriptions of `table`.
///
/// # Errors
/// If the process has a recorder already.
pub fn install_recorder(table: &[MetricSpec]) -> Result<PrometheusHandle, BuildError> {
    let handle = PrometheusBuilder::new().install_recorder()?;
    describe(table);
    Ok(handle)
}

/// Gives the descriptions of `table` to the current recorder. This creates no series.
pub fn describe(table: &[MetricSpec]) {
    for metric in table {
        let (name, help) = (metric.name(), ollin_config::without_links(metric.description));
        match metric.kind {
            MetricKind::Counter => metrics::describe_counter!(name, help),
            MetricKind::Gauge => metrics::describe_gauge!(name, help),
            MetricKind::Summary => metrics::describe_histogram!(name, help),
        }
    }
}

const fn counter(name_and_labels: &'static str, description: &'static str) -> MetricSpec {
    MetricSpec { name_and_labels, kind: MetricKind::Counter, description }
}

const fn gauge(name_and_labels: &'static str, description: &'static str) -> MetricSpec {
    MetricSpec { name_and_labels, kind: MetricKind::Gauge, description }
}

const fn summary(name_and_labels: &'static str, description: &'static str) -> MetricSpec {
    MetricSpec { name_and_labels, kind: MetricKind::Summary, description }
}

#[cfg(test)]
mod tests;
