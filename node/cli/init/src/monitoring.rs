//! Writes the metrics key, and the files with which Prometheus watches the new hosts.

use std::path::Path;

use anyhow::Result;
use sha2::{Digest, Sha256};

use crate::arguments::InitArgs;
use crate::folders::{FILE_MODE, random_secret, write_file};

pub(crate) const METRICS_KEY_HASH: &str = "OLLIN_METRICS_KEY_HASH";
const EXAMPLE: &str = include_str!("../../../../deploy/monitoring/prometheus.yml");
const EXAMPLE_TARGETS: &str = "one.example:8080, two.example:8080, three.example:8080";
const ALERTS: &str = include_str!("../../../../deploy/monitoring/alerts.yml");

/// Writes the files into `root`, and returns the hash of the key. No key is made if the operator has given a hash with `--set`.
pub(crate) fn write(root: &Path, arguments: &InitArgs) -> Result<Option<String>> {
    write_file(&root.join("prometheus.yml"), FILE_MODE, prometheus_config(arguments))?;
    write_file(&root.join("alerts.yml"), FILE_MODE, ALERTS)?;
    if arguments.settings.iter().any(|given| given.variable == METRICS_KEY_HASH) {
        return Ok(None);
    }
    let key = random_secret();
    write_file(&root.join("metrics.key"), FILE_MODE, &key)?;
    Ok(Some(hex::encode(Sha256::digest(key))))
}

/// Fills the hosts into the example. Its last paragraph is the companions' job, whose hosts this command does not know.
fn prometheus_config(arguments: &InitArgs) -> String {
    let targets = Vec::from_iter(arguments.hosts.iter().map(|host| format!("\"{}:8080\"", host.name))).join(", ");
    let (replicas, companions) = EXAMPLE.rsplit_once("\n\n").expect("the example has several jobs");
    let mut lines = vec![replicas.replace(EXAMPLE_TARGETS, &targets)];
    if !arguments.node_names().is_empty() {
        lines.push("\n# Write the hosts of your official nodes into this job, and remove the first `#` of each line.".to_owned());
        lines.extend(companions.lines().map(|line| format!("#{line}")));
    }
    lines.join("\n") + "\n"
}
