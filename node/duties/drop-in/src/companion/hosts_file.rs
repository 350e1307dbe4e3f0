//! Follows the file that lists the replicas' hosts, so that a replica can be moved or replaced without a restart of any node.

use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use ollin_text::limit;
use tokio_rustls::TlsConnector;

use super::config::{CompanionConfig, CompanionError, ReplicaHost};
use super::forwarder::Forwarder;
use super::replica::ReplicaClient;
use crate::secrets::Secrets;

const READ_INTERVAL: Duration = Duration::from_secs(1);

/// The hosts in the file, `None` if there is no file, or the reason why it cannot be used.
type Reading = Result<Option<Vec<ReplicaHost>>, String>;

#[derive(Clone)]
pub(super) struct HostsFile {
    config: CompanionConfig,
    tls: Option<TlsConnector>,
    /// The latest reading that was applied or reported.
    handled: Reading,
}

impl HostsFile {
    pub(super) fn open(config: &CompanionConfig) -> Result<Self, CompanionError> {
        Ok(Self { config: config.clone(), tls: config.tls()?, handled: read(&config.hosts_file) })
    }

    /// Returns clients for the hosts in the file, or for those of the settings if there is no file.
    pub(super) fn replicas(&self) -> Result<Vec<ReplicaClient>, CompanionError> {
        let unusable = |fault| CompanionError::HostsFile { path: self.config.hosts_file.clone(), fault };
        let listed = self.handled.clone().map_err(unusable)?;
        self.config.replicas(listed.as_ref().unwrap_or(&self.config.replica_hosts), self.tls.as_ref())
    }

    /// Probes the replicas, and gives `forwarder` each new valid list.
    pub(super) async fn probe_and_follow(mut self, forwarder: &Forwarder, secrets: &Secrets) -> ! {
        loop {
            let replicas = tokio::select! {
                never = forwarder.probe_forever(secrets) => match never {},
                replicas = self.next_valid_list() => replicas,
            };
            let hosts = Vec::from_iter(replicas.iter().map(|replica| replica.endpoint.host.to_string())).join(",");
            tracing::info!(hosts, "the list of replicas has changed");
            forwarder.replace_replicas(replicas);
        }
    }

    async fn next_valid_list(&mut self) -> Vec<ReplicaClient> {
        loop {
            self.handled = self.next_change().await;
            if self.handled == Ok(None) {
                tracing::warn!(path = %self.config.hosts_file.display(), "the list of replicas is gone, and stays in use until a restart");
                continue;
            }
            match self.replicas() {
                Ok(replicas) => return replicas,
                Err(error) => tracing::warn!(%error, "the earlier list of replicas stays in use"),
            }
        }
    }

    /// Waits until a new reading has occurred twice in a row, because one reading may show a half-written file.
    async fn next_change(&self) -> Reading {
        let mut previous = self.handled.clone();
        loop {
            tokio::time::sleep(READ_INTERVAL).await;
            let path = self.config.hosts_file.clone();
            let current = tokio::task::spawn_blocking(move || read(&path)).await.unwrap_or_else(|error| Err(error.to_string()));
            if current == previous && current != self.handled {
                return current;
            }
            previous = current;
        }
    }
}

fn read(path: &Path) -> Reading {
    match ollin_text::read(path, limit::NODE_LIST) {
        Ok(text) => ReplicaHost::parse_file(&text).map(Some),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error.to_string()),
    }
}

impl ReplicaHost {
    /// Parses hosts that are separated by commas or line ends. A `#` starts a comment.
    ///
    /// # Errors
    /// A description of the fault. It does not quote an invalid entry, which may be a secret.
    pub fn parse_file(text: &str) -> Result<Vec<Self>, String> {
        let entries = ollin_text::lines(text).filter_map(|line| line.split('#').next()).flat_map(|line| line.split(','));
        let mut hosts = Vec::new();
        for (number, entry) in (1..).zip(entries.map(str::trim).filter(|entry| !entry.is_empty())) {
            let host = entry.parse().map_err(|_| format!("entry {number} is not a host name or an IP address"))?;
            if hosts.contains(&host) {
                return Err(format!("it names {host} twice"));
            }
            if number > CompanionConfig::MAX_REPLICA_HOSTS {
                return Err(format!("it names more than {} hosts", CompanionConfig::MAX_REPLICA_HOSTS));
            }
            hosts.push(host);
        }
        if hosts.is_empty() { Err("it names no host".to_owned()) } else { Ok(hosts) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_of_hosts_may_have_comments_commas_and_any_line_ends() {
        let hosts = ReplicaHost::parse_file("# replicas\rOne.example # old\r\n\n10.0.0.2, [fd00::3]").unwrap();
        assert_eq!(Vec::from_iter(hosts.iter().map(ToString::to_string)), ["one.example", "10.0.0.2", "fd00::3"]);
    }

    #[test]
    fn an_empty_invalid_repeated_or_overlong_list_of_hosts_is_refused() {
        let many = Vec::from_iter((0..17).map(|number| format!("h{number}"))).join("\n");
        for (text, fault) in
            [("# a", "no host"), ("a\nb:7000", "entry 2"), ("node-1 secret", "entry 1"), ("a,A", "twice"), (&many, "16")]
        {
            assert!(ReplicaHost::parse_file(text).unwrap_err().contains(fault), "{text}");
        }
    }
}
