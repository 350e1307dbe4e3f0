//! Lets the folder follow `ollin cluster recover`, which gives the cluster a new id on one host (safety rule R12).

use anyhow::{Result, bail, ensure};
use ollin_folder::source::SourceFolder;
use ollin_hosts::observed::Observed;
use ollin_schema::{CommandRefused, RefusalCode};

use crate::plan::{AcceptWord, Consent};

const CLUSTER_FILE: &str = "cluster/cluster.json";
const CERTIFICATE: &str = "cluster/cert.pem";

/// Takes the new id into `folder`, in memory, if a host was recovered and the operator says so.
pub(crate) fn follow_recovery(folder: &mut SourceFolder, observed: &Observed, consent: &Consent) -> Result<()> {
    let is_accepted = consent.accept.contains(&AcceptWord::Recovered);
    let mut survivors = Vec::new();
    for (id, replica) in &observed.replicas {
        let Some(cluster_id) = replica.cluster_ids.first().filter(|_| replica.cluster_ids.len() == 1) else { continue };
        // The operator may have copied the new cluster.json into the folder already. Only the record has the old id then.
        let recorded = replica.host.record.folder.as_ref().filter(|_| is_accepted && *cluster_id == folder.cluster().cluster_id);
        let old_id = recorded.map_or(&folder.cluster().cluster_id, |recorded| &recorded.cluster_id);
        let is_known =
            cluster_id == old_id || [cluster_id, old_id].iter().any(|id| folder.history.retired_clusters.contains(*id));
        // A lost replica still has the file that a run has delivered, and a host of another cluster has another certificate.
        let is_rewritten = replica.has_data && !replica.host.record.knows(&replica.host.files, CLUSTER_FILE);
        if !is_known && is_rewritten && folder.replica_files(*id)?.get(CERTIFICATE) == replica.host.files.get(CERTIFICATE) {
            survivors.push((*id, old_id.clone(), cluster_id));
        }
    }
    let refusal = |message| CommandRefused::new(RefusalCode::OtherCluster, message);
    match survivors[..] {
        [] => Ok(()),
        [(id, ref old_id, cluster_id)] => {
            ensure!(
                is_accepted,
                refusal(format!(
                    "replica {id} has a new cluster id. If you have run `cluster recover` there, and the lost replicas will never run with \
                     their old data, add `--accept recovered`"
                ))
            );
            folder.absorb_recovery(id, old_id, cluster_id)
        }
        [(first, ..), (second, ..), ..] => bail!(refusal(format!(
            "replicas {first} and {second} both have a new cluster id, but only one may be the survivor. If they are members of \
             one recovered cluster, copy their cluster.json into `certificates`, and leave out `--accept recovered`"
        ))),
    }
}

/// Checks whether another copy of the folder has followed a recovery of the cluster `cluster_id`.
pub(crate) fn is_recorded_as_retired(observed: &Observed, cluster_id: &str) -> bool {
    let mut folders = observed.replicas.values().filter_map(|replica| replica.host.record.folder.as_ref());
    folders.any(|folder| folder.history.retired_clusters.contains(cluster_id))
}
