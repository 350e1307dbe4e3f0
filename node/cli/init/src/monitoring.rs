//! Writes the metrics key, and the files with which Prometheus watches the new hosts.

use std::path::Path;

use anyhow::Result;
use sha2::{Digest, Sha256};

use crate::arguments::InitArgs;
use crate::folders::{FILE_MODE, random_secret, write_file};

pub(crate) const METRICS_KEY_HASH: &str = "OLLIN_METRICS_KEY_HASH";
const CONFIG_FILE: &str = "prometheus.yml";
const ALERTS_FILE: &str = "alerts.yml";
const KEY_FILE: &str = "metrics.key";
const EXAMPLE: &str = include_str!("../../../../deploy/monitoring/prometheus.yml");
const EXAMPLE_TARGETS: &str = "one.example:8080, two.example:8080, three.example:8080";
const ALERTS: &str = include_str!("../../../../deploy/monitoring/alerts.yml");

/// Writes the files into `root`, and returns the hash of the key. A file that the operator already has is left out, and so is the key
/// if its hash was given with `--set`.
pub(crate) fn write(root: &Path, arguments: &InitArgs) -> Result<Option<String>> {
    for (name, text) in [(CONFIG_FILE, prometheus_config(arguments).as_str()), (ALERTS_FILE, ALERTS)] {
        if !exists(arguments, name) {
            write_file(&root.join(name), FILE_MODE, text)?;
        }
    }
    if has_given_hash(arguments) || exists(arguments, KEY_FILE) {
        return Ok(None);
    }
    let key = random_secret();
    write_file(&root.join(KEY_FILE), FILE_MODE, &key)?;
    Ok(Some(hex::encode(Sha256::digest(key))))
}

/// Returns a warning for each file that is left out because the operator already has it.
pub(crate) fn warnings(arguments: &InitArgs) -> Vec<String> {
    let kept = [CONFIG_FILE, ALERTS_FILE].into_iter().filter(|name| exists(arguments, name));
    let mut warnings =
        Vec::from_iter(kept.map(|name| format!("{name} exists already, and is kept: check that it fits the new hosts")));
    if exists(arguments, KEY_FILE) && !has_given_hash(arguments) {
        warnings.push(format!("{KEY_FILE} exists already, and is kept: to use it, set {METRICS_KEY_HASH} in each host's .env"));
    }
    warnings
}

fn exists(arguments: &InitArgs, name: &str) -> bool {
    arguments.out.join(name).symlink_metadata().is_ok()
}

fn has_given_hash(arguments: &InitArgs) -> bool {
    arguments.settings.iter().any(|given| given.variable == METRICS_KEY_HASH)
}

/// Fills the hosts into the example. Its last paragraph is the companions' job, whose hosts this command does not know.
fn prometheus_config(arguments: &InitArgs) -> String {
    let port_of = |host| if arguments.is_shared(host) { crate::settings::SHARED_PUBLIC_PORT } else { 8080 };
    let targets = Vec::from_iter(arguments.hosts.iter().map(|host| format!("\"{}:{}\"", host.name, port_of(host)))).join(", ");
    let (replicas, companions) = EXAMPLE.rsplit_once("\n\n").expect("the example has several jobs");
    let mut lines = vec![replicas.replace(EXAMPLE_TARGETS, &targets)];
    if !arguments.node_names().is_empty() {
        lines.push("\n# Write the hosts of your official nodes into this job, and remove the first `#` of each line.".to_owned());
        lines.extend(companions.lines().map(|line| format!("#{line}")));
    }
    lines.join("\n") + "\n"
}
