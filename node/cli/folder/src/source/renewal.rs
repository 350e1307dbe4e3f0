//! Keeps renewed certificates from the hosts until their replicas' turn has come.
//!
//! A replica starts only if `cluster.json` has the fingerprint of its own certificate, and finds the others by theirs. While a
//! renewal is due, each host must therefore get a `cluster.json` with the certificates that are in use.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};
use ollin_consensus::ClusterFile;
use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

use super::absorb::CERTIFICATE_FILES;
use super::{Files, RenderedCluster, SourceFolder, text_of};

/// The path on a host of the certificate that the signing log records.
pub const CERTIFICATE: &str = "cluster/cert.pem";
const AUTHORITIES: &str = "cluster/ca.pem";
const HOSTS_CLUSTER_FILE: &str = "cluster/cluster.json";

/// The state of a replica before the renewal of its certificate, which that renewal must restore. It is stored as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewal {
    pub replica: u64,
    pub is_voter: bool,
    /// The names by which each node's companion has reached the replica.
    pub reached_before: BTreeMap<String, BTreeSet<String>>,
    /// The logins that have reached the replica, also from nodes whose hosts cannot be asked.
    #[serde(default)]
    pub logins_before: BTreeSet<String>,
}

/// Checks whether a host's file changes with a renewal.
pub fn is_certificate_file(path: &str) -> bool {
    path == HOSTS_CLUSTER_FILE || path.strip_prefix("cluster/").is_some_and(|name| CERTIFICATE_FILES.contains(&name))
}

impl SourceFolder {
    /// Checks whether the `cluster.json` among a host's `files` has another certificate for replica `id` than this folder.
    pub fn is_renewed_since(&self, id: u64, files: &Files) -> bool {
        let own = self.cluster.replica(ReplicaId::new(id));
        fingerprint_in(files, id).zip(own).is_some_and(|(listed, own)| listed != own.fingerprint)
    }

    /// Makes `rendered` leave each replica in `waiting` its present certificates. Each comes with the files of its host, or with
    /// those of another host if its own was not reached.
    ///
    /// # Errors
    /// If such files do not list that replica.
    pub fn hold_back_certificates(&self, rendered: &mut RenderedCluster, waiting: &BTreeMap<u64, &Files>) -> Result<()> {
        let Some(first) = waiting.values().next() else { return Ok(()) };
        // The folder may have retired the authority of the waiting certificates already.
        let trusted = with_authorities_of(&self.text("certificates/ca.pem"), &text_of(first, AUTHORITIES));
        let of_nodes = rendered.nodes.values_mut().flat_map(|node| [&mut node.companion_files, &mut node.signing_files]);
        for (path, file) in rendered.replicas.values_mut().chain(of_nodes).flatten() {
            if path == AUTHORITIES || path == "companion/ca.pem" {
                *file = trusted.clone().into_bytes();
            }
        }
        let mut cluster = self.cluster.clone();
        for listed in &mut cluster.replicas {
            let id = listed.id.get();
            let Some((present, wanted)) = waiting.get(&id).zip(rendered.replicas.get_mut(&id)) else { continue };
            listed.fingerprint =
                fingerprint_in(present, id).with_context(|| format!("the hosts' cluster.json lacks replica {id}"))?;
            wanted.retain(|path, _| !is_certificate_file(path));
            wanted.extend(
                present.iter().filter(|(path, _)| is_certificate_file(path)).map(|(path, file)| (path.clone(), file.clone())),
            );
        }
        let in_use = (serde_json::to_string_pretty(&cluster)? + "\n").into_bytes();
        for files in rendered.replicas.values_mut() {
            files.insert(HOSTS_CLUSTER_FILE.to_owned(), in_use.clone());
        }
        Ok(())
    }
}

fn fingerprint_in(files: &Files, id: u64) -> Option<String> {
    let cluster: ClusterFile = serde_json::from_slice(files.get(HOSTS_CLUSTER_FILE)?).ok()?;
    Some(cluster.replica(ReplicaId::new(id))?.fingerprint.clone())
}

/// Returns a `ca.pem` with the authorities of both files. It is one of the two, if that has them all.
fn with_authorities_of(wanted: &str, present: &str) -> String {
    let missing = |from: &str, file: &str| {
        String::from_iter(from.split_inclusive("-----END CERTIFICATE-----\n").filter(|authority| !file.contains(authority)))
    };
    if missing(present, wanted).is_empty() { wanted.to_owned() } else { [present, &missing(wanted, present)].concat() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_authority_is_dropped_while_a_certificate_waits() {
        let [old, new] = ["old", "new"].map(|name| format!("-----BEGIN CERTIFICATE-----\n{name}\n-----END CERTIFICATE-----\n"));
        let both = format!("{old}{new}");
        for (wanted, present) in [(&both, &old), (&new, &both), (&new, &old), (&both, &both)] {
            assert_eq!(with_authorities_of(wanted, present), both);
        }
        assert_eq!(with_authorities_of(&old, &old), old);
    }
}
