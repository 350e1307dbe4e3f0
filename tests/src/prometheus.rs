//! A real Prometheus server that scrapes a test cluster with the configuration and the alert rules of `deploy/monitoring`.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use reqwest::Url;
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::child::{Child, ProcessSpec};
use crate::network::which;
use crate::port;
use crate::replica::ReplicaProcess;
use crate::rpc::Rpc;
use crate::wait::until;

/// The folder with the example configuration, the alert rules and the dashboard.
pub const MONITORING_DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/monitoring");
/// The key with which the job `ollin-attesters` scrapes. Only replicas that were given [`metrics_key_hash`] accept it.
pub const METRICS_KEY: &str = "scenario-metrics-key";
/// The setting that holds the hash of the metrics key.
pub const METRICS_KEY_SETTING: &str = "OLLIN_METRICS_KEY_HASH";
/// The time allowed for Prometheus to start.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// A Prometheus server on a loopback port. It is killed when this handle is dropped.
#[derive(Debug)]
pub struct Prometheus {
    /// True if the replicas have a metrics key, so that the job `ollin-attesters` gets data.
    pub scrapes_attesters: bool,
    api: Rpc,
    _process: Child,
}

impl Prometheus {
    /// Starts Prometheus with the example configuration. Only the targets and the intervals differ: it scrapes the three
    /// `replicas` and evaluates the rules every second. Its files go into a new folder in `parent`.
    ///
    /// # Errors
    /// When Prometheus is not installed (Debian: `prometheus`) or does not become ready.
    pub async fn start(parent: &Path, replicas: &[ReplicaProcess]) -> Result<Self> {
        Self::start_with_companions(parent, replicas, &[]).await
    }

    /// Starts Prometheus like [`Self::start`], and also scrapes the companions of `node-1` and `node-2`, as far as they are given.
    ///
    /// # Errors
    /// The same as for [`Self::start`].
    pub async fn start_with_companions(parent: &Path, replicas: &[ReplicaProcess], companions: &[SocketAddr]) -> Result<Self> {
        let (source, directory) = (Path::new(MONITORING_DIRECTORY), parent.join("prometheus"));
        std::fs::create_dir_all(&directory)?;
        std::fs::copy(source.join("alerts.yml"), directory.join("alerts.yml"))?;
        let mut config = std::fs::read_to_string(source.join("prometheus.yml"))?.replace("15s", "1s").replace("60s", "1s");
        std::fs::write(directory.join("metrics.key"), format!("{METRICS_KEY}\n"))?;
        for (name, replica) in ["one", "two", "three"].into_iter().zip(replicas) {
            config = config.replace(&format!("{name}.example:8080"), replica.public().url().trim_start_matches("http://"));
        }
        for (index, name) in ["node-1", "node-2"].into_iter().enumerate() {
            config = config
                .replace(&format!("{name}.example:18080"), &companions.get(index).map(ToString::to_string).unwrap_or_default());
        }
        ensure!(!config.contains(".example"), "the example configuration has a target that is not a test replica:\n{config}");
        std::fs::write(directory.join("prometheus.yml"), config)?;
        let address = format!("127.0.0.1:{}", port::free(1)?[0]);
        let arguments = [
            format!("--config.file={}", directory.join("prometheus.yml").display()),
            format!("--storage.tsdb.path={}", directory.join("data").display()),
            format!("--web.listen-address={address}"),
        ];
        let process = Child::start(ProcessSpec {
            name: "Prometheus".into(),
            program: which("prometheus")?,
            arguments: arguments.map(Into::into).into(),
            environment: [].into(),
            log: directory.join("log"),
        })?;
        let api = Rpc::new(format!("http://{address}"))?.with_long_timeout();
        until("Prometheus", START_TIMEOUT, || async { api.text("/-/ready").await.ok() })
            .await
            .with_context(|| process.tail(5))?;
        let scrapes_attesters = replicas.iter().any(|replica| replica.variable(METRICS_KEY_SETTING).is_some());
        Ok(Self { scrapes_attesters, api, _process: process })
    }

    /// Evaluates a PromQL expression now, and returns the labels of each series in the result.
    ///
    /// # Errors
    /// When Prometheus refuses the expression.
    pub async fn query(&self, expression: &str) -> Result<Vec<Value>> {
        let data = self.get("query", ("query", expression)).await?;
        let series = data["result"].as_array().with_context(|| format!("{expression}: {data}"))?;
        Ok(series.iter().map(|one| one["metric"].clone()).collect())
    }

    /// Returns the values that `label` has in the series that match `selector`.
    ///
    /// # Errors
    /// When Prometheus refuses the selector.
    pub async fn label_values(&self, selector: &str, label: &str) -> Result<Vec<String>> {
        Ok(serde_json::from_value(self.get(&format!("label/{label}/values"), ("match[]", selector)).await?)?)
    }

    /// Calls a route of the HTTP API with one parameter, and returns the data of the response.
    async fn get(&self, route: &str, parameter: (&str, &str)) -> Result<Value> {
        let url = Url::parse_with_params(self.api.url(), [parameter])?;
        let mut response: Value = self.api.get(&format!("/api/v1/{route}?{}", url.query().unwrap_or_default())).await?;
        ensure!(response["status"] == "success", "{}: {response}", parameter.1);
        Ok(response["data"].take())
    }
}

/// Returns the value of [`METRICS_KEY_SETTING`] for [`METRICS_KEY`].
pub fn metrics_key_hash() -> String {
    alloy::hex::encode(Sha256::digest(METRICS_KEY))
}
