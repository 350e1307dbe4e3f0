//! Derives the files with which Prometheus watches the hosts.

use anyhow::Result;

use super::{Files, SourceFolder, sha256};

pub(crate) const CONFIG_FILE: &str = "prometheus.yml";
pub(crate) const ALERTS_FILE: &str = "alerts.yml";
pub(super) const METRICS_KEY_FILE: &str = "metrics.key";
pub(super) const METRICS_KEY_HASH: &str = "OLLIN_METRICS_KEY_HASH";
const EXAMPLE: &str = include_str!("../../../../../deploy/monitoring/prometheus.yml");
const EXAMPLE_TARGETS: &str = "one.example:8080, two.example:8080, three.example:8080";
const ALERTS: &str = include_str!("../../../../../deploy/monitoring/alerts.yml");
/// The hash of the alerts that release 0.6.0 wrote.
const EARLIER_ALERTS_HASH: &str = "3306f9f24727dff51cd2db7ff678574904998acfaa992a0603c9b67e2bdd4680";

impl SourceFolder {
    pub(super) fn monitoring_files(&self) -> Result<Files> {
        let config = self.prometheus_config(&self.hosts_in_use())?;
        Ok([(CONFIG_FILE.to_owned(), config.into()), (ALERTS_FILE.to_owned(), ALERTS.into())].into())
    }

    /// Checks whether a file is as release 0.6.0 wrote it for the cluster's first hosts. That release kept no record of its files.
    pub(super) fn is_earlier_monitoring_file(&self, contents: &[u8]) -> bool {
        let hosts = Vec::from_iter(self.description.hosts.keys().copied());
        let is_config_of = |count| self.prometheus_config(&hosts[..count]).is_ok_and(|config| config.as_bytes() == contents);
        sha256(contents) == EARLIER_ALERTS_HASH || (1..=hosts.len()).any(is_config_of)
    }

    /// Fills the hosts into the example. Its last paragraph is the companions' job, whose ports are closed by default.
    fn prometheus_config(&self, hosts: &[u64]) -> Result<String> {
        let mut targets = Vec::new();
        for &id in hosts {
            let port = self.host_variables(id)?.get("AZTEC_PORT").and_then(|port| port.parse().ok()).unwrap_or(8080_u16);
            targets.push(format!("\"{}:{port}\"", self.address(id)?.name));
        }
        let (replicas, companions) = EXAMPLE.rsplit_once("\n\n").expect("the example has several jobs");
        let mut lines = vec![replicas.replace(EXAMPLE_TARGETS, &targets.join(", "))];
        if !self.description.nodes.is_empty() {
            lines.push(
                "\n# Write the hosts of your official nodes into this job, and remove the first `#` of each line.".to_owned(),
            );
            lines.extend(companions.lines().map(|line| format!("#{line}")));
        }
        Ok(lines.join("\n") + "\n")
    }
}
