//! Implements `ollin cluster certificates`, which generates the replicas' TLS keys and certificates.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use ollin_consensus::certificates::{self, NewReplica};
use ollin_consensus::{ClusterFile, MemberKind, ReplicaAddress};
use ollin_console::{errln, outln};
use ollin_folder::port_names::{host_names, shared_names};
use ollin_folder::source::{SourceFolder, Standing};
use ollin_protocol::units::ReplicaId;
use ollin_schema::RefusalCode;
use serde::Serialize;

use crate::cli::{CertificatesArgs, RenewedReplicas};
use crate::refusal::{CliError, exit};

/// A replica for which a certificate was generated, as shown in the command's output.
#[derive(Debug, Serialize)]
struct CertifiedReplica {
    replica: ReplicaId,
    address: String,
    fingerprint: String,
    witness: bool,
    directory: PathBuf,
}

/// Generates a certificate authority and one certificate per replica, and prints which files to copy to which host.
///
/// The command is refused if the output directory already holds a cluster. With `--extend`, `--ports` or a flag that
/// rotates certificates, it is refused if the directory holds none.
pub(crate) fn certificates(arguments: &CertificatesArgs) -> ExitCode {
    let changes_authority = arguments.rotation.new_authority || arguments.rotation.retire_authority;
    let done = if changes_authority { change_authority(arguments) } else { generate_and_print(arguments) };
    exit(arguments.json, done.map(|()| ExitCode::SUCCESS))
}

/// Adds a new authority or retires the old one, and prints the operator's next step.
fn change_authority(arguments: &CertificatesArgs) -> Result<(), CliError> {
    let out = &arguments.out;
    let (changed, holds, then) = if arguments.rotation.new_authority {
        (certificates::add_authority(out), "the old and the new authority", "then renew each replica's certificate")
    } else {
        (certificates::retire_authority(out), "only the new authority", "then back up all hosts")
    };
    changed.map_err(|error| refusal(error, format!("the authority in {} is unchanged", out.display())))?;
    let (ca, ca_key) = (out.join("ca.pem"), out.join("ca-key.pem"));
    if arguments.json {
        outln!("{}", serde_json::json!({ "ca": ca, "ca_key": ca_key }));
        return Ok(());
    }
    outln!("{} now holds {holds}", ca.display());
    outln!("copy it to every replica, companion and official node, and restart them one at a time");
    outln!("{then}, as docs/certificates.md describes");
    Ok(())
}

fn refusal(error: impl Into<anyhow::Error>, what: String) -> CliError {
    CliError::new(RefusalCode::Certificates, format!("{:#}", error.into().context(what)))
}

fn generate_and_print(arguments: &CertificatesArgs) -> Result<(), CliError> {
    let out = &arguments.out;
    let of_kind = |kind, listed: &[(ReplicaId, String)]| -> Vec<NewReplica> {
        let new = |(replica, address): &(ReplicaId, String)| NewReplica { replica: *replica, address: address.clone(), kind };
        listed.iter().map(new).collect()
    };
    let full = of_kind(MemberKind::Full, &arguments.replicas);
    let new = [full, of_kind(MemberKind::Witness, &arguments.witnesses)].concat();
    let (made, listed) = write_certificates(arguments, &new)
        .map_err(|error| refusal(error, format!("no certificates for the replicas in {}", out.display())))?;
    let replicas: Vec<CertifiedReplica> = listed
        .iter()
        .map(|listed| CertifiedReplica {
            replica: listed.id,
            address: listed.address.clone(),
            fingerprint: listed.fingerprint.clone(),
            witness: listed.kind == MemberKind::Witness,
            directory: out.join(format!("replica-{}", listed.id)),
        })
        .collect();
    let ca_key = out.join("ca-key.pem");
    if arguments.json {
        outln!("{}", serde_json::json!({ "cluster_id": made.cluster_id, "replicas": replicas, "ca_key": ca_key }));
        return Ok(());
    }
    let managed = managed_members(out).unwrap_or_default();
    if arguments.rotation.renew.is_some() && listed.iter().all(|listed| managed.contains(&listed.id)) {
        outln!("the new certificates are in {}: run `ollin cluster apply`, which exchanges them one at a time", out.display());
        return Ok(());
    }
    outln!("cluster {}", made.cluster_id);
    for CertifiedReplica { replica, address, directory, .. } in replicas {
        let (files, setting) = match arguments.ports {
            true => (directory.join("ports-*.pem"), "OLLIN_PORTS_CERTIFICATE and OLLIN_PORTS_KEY"),
            false => (directory, "OLLIN_CLUSTER_DIRECTORY"),
        };
        outln!("replica {replica} at {address}: copy {} to it, as {setting}", files.display());
    }
    if arguments.rotation.renew.is_some() {
        outln!("remove the replica from the cluster before you give it these files, as docs/certificates.md describes");
    }
    outln!("keep {} off the replicas: it makes certificates, and no replica can be added without it", ca_key.display());
    Ok(())
}

/// Writes the certificate files. Returns the cluster file and the replicas for which files were written.
fn write_certificates(arguments: &CertificatesArgs, new: &[NewReplica]) -> anyhow::Result<(ClusterFile, Vec<ReplicaAddress>)> {
    if let Some(renewed) = arguments.rotation.renew {
        return renew(arguments, renewed);
    }
    let mut port_names = arguments.port_names.clone();
    let cluster = match arguments {
        CertificatesArgs { ports: true, out, .. } => ClusterFile::load(&out.join("cluster.json"))?,
        CertificatesArgs { extend: true, out, .. } => {
            if port_names.is_empty() {
                port_names = shared_names(out).context("repair that file, or give each name with --port-name")?;
            }
            certificates::extend(out, new)?
        }
        CertificatesArgs { out, .. } => certificates::create(out, new)?,
    };
    let is_new = |id| new.iter().any(|new| new.replica == id);
    let mut listed = cluster.replicas.clone();
    listed.retain(|listed| (arguments.ports && listed.kind == MemberKind::Full) || is_new(listed.id));
    for replica in listed.iter().filter(|replica| replica.kind == MemberKind::Full) {
        certificates::for_ports(&arguments.out, replica, &port_names)?;
    }
    Ok((cluster, listed))
}

/// Renews the certificates of some replicas. Returns the cluster file and those replicas.
fn renew(arguments: &CertificatesArgs, renewed: RenewedReplicas) -> anyhow::Result<(ClusterFile, Vec<ReplicaAddress>)> {
    let CertificatesArgs { out, port_names, .. } = arguments;
    let mut cluster = ClusterFile::load(&out.join("cluster.json"))?;
    let ids = match renewed {
        RenewedReplicas::One(id) => vec![id],
        RenewedReplicas::All => {
            let managed = managed_members(out);
            let all = cluster.replicas.iter().map(|listed| listed.id);
            let (ids, others): (Vec<_>, Vec<_>) = all.partition(|id| managed.as_ref().is_none_or(|managed| managed.contains(id)));
            for id in others {
                errln!(
                    "warning: replica {id} is left out, because `apply` does not manage it as a member: see docs/certificates.md"
                );
            }
            ids
        }
    };
    // Official nodes may reach a replica by any name in its old certificate. All are read before the first file changes.
    let names_of = |id: &ReplicaId| if port_names.is_empty() { old_port_names(out, *id) } else { Ok(port_names.clone()) };
    let names = ids.iter().map(names_of).collect::<anyhow::Result<Vec<_>>>()?;
    for (id, names) in ids.iter().zip(names) {
        cluster = certificates::renew(out, *id)?;
        if let Some(replica) = cluster.replica(*id).filter(|replica| replica.kind == MemberKind::Full) {
            certificates::for_ports(out, replica, &names)?;
        }
    }
    let listed = cluster.replicas.iter().filter(|listed| ids.contains(&listed.id)).cloned().collect();
    Ok((cluster, listed))
}

/// Returns the members whose certificates `ollin cluster apply` exchanges, if `out` lies in a folder that has been applied.
fn managed_members(out: &Path) -> Option<Vec<ReplicaId>> {
    let folder =
        SourceFolder::open(std::path::absolute(out).ok()?.parent().filter(|root| SourceFolder::has_been_applied(root))?).ok()?;
    let members = folder.description().hosts.iter().filter(|(_, host)| host.standing == Standing::Member);
    Some(members.map(|(id, _)| ReplicaId::new(*id)).collect())
}

/// Returns the names in the `ports-cert.pem` of a replica that is about to be renewed. A missing file causes only a warning,
/// because clusters of the first release have none.
fn old_port_names(out: &Path, replica: ReplicaId) -> anyhow::Result<Vec<String>> {
    const REMEDY: &str = "give --port-name for each name by which official nodes reach the replica";
    let cluster = ClusterFile::load(&out.join("cluster.json"))?;
    // A witness has no such file, and the renewal refuses an unknown replica.
    if cluster.replica(replica).is_none_or(|listed| listed.kind == MemberKind::Witness) {
        return Ok(Vec::new());
    }
    let path = out.join(format!("replica-{replica}/ports-cert.pem"));
    if path.symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound) {
        errln!(
            "warning: {} is missing, so the new one names only the replica's host. If that is not enough, renew again and {REMEDY}",
            path.display()
        );
        return Ok(Vec::new());
    }
    host_names(&path).with_context(|| {
        format!("the host names in {} cannot be read: copy that file from the replica's host, or {REMEDY}", path.display())
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Command {
        #[command(flatten)]
        arguments: CertificatesArgs,
    }

    #[test]
    fn renewed_and_new_ports_certificates_have_the_names_by_which_nodes_reach_the_replicas() {
        let out = tempfile::tempdir().unwrap();
        let run = |flags: &str| {
            let words = ["certificates", "--out", out.path().to_str().unwrap()].into_iter().chain(flags.split(' '));
            assert!(generate_and_print(&Command::parse_from(words).arguments).is_ok(), "{flags}");
            std::fs::read(out.path().join("replica-1/ports-cert.pem")).unwrap()
        };
        let first = run("--replica 1=10.0.0.1:7000 --port-name ollin.example --port-name fd00::1");
        assert_ne!(run("--renew 1"), first);
        assert_eq!(host_names(&out.path().join("replica-1/ports-cert.pem")).unwrap(), ["10.0.0.1", "ollin.example", "fd00::1"]);
        run("--extend --replica 2=10.0.0.2:7000");
        assert_eq!(host_names(&out.path().join("replica-2/ports-cert.pem")).unwrap(), ["10.0.0.2", "ollin.example", "fd00::1"]);
        let fingerprints =
            || ClusterFile::load(&out.path().join("cluster.json")).unwrap().replicas.into_iter().map(|one| one.fingerprint);
        let before = fingerprints();
        run("--renew all");
        assert_eq!(Vec::from_iter(before.zip(fingerprints()).map(|(old, new)| old != new)), [true, true]);
        assert_eq!(host_names(&out.path().join("replica-2/ports-cert.pem")).unwrap(), ["10.0.0.2", "ollin.example", "fd00::1"]);
    }
}
