//! Implements `ollin cluster certificates`, which generates the replicas' TLS keys and certificates.

use std::path::PathBuf;
use std::process::ExitCode;

use ollin_consensus::certificates::{self, CertificatesError, NewReplica};
use ollin_consensus::{ClusterFile, MemberKind, ReplicaAddress};
use ollin_console::outln;
use ollin_protocol::units::ReplicaId;
use serde::Serialize;

use crate::cli::CertificatesArgs;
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
/// The command is refused if the output directory already holds a cluster. With `--extend` or `--ports`, it is refused if the
/// directory holds none.
pub(crate) fn certificates(arguments: &CertificatesArgs) -> ExitCode {
    exit(arguments.json, generate_and_print(arguments).map(|()| ExitCode::SUCCESS))
}

fn generate_and_print(arguments: &CertificatesArgs) -> Result<(), CliError> {
    let out = &arguments.out;
    let of_kind = |kind, listed: &[(ReplicaId, String)]| -> Vec<NewReplica> {
        let new = |(replica, address): &(ReplicaId, String)| NewReplica { replica: *replica, address: address.clone(), kind };
        listed.iter().map(new).collect()
    };
    let full = of_kind(MemberKind::Full, &arguments.replicas);
    let new = [full, of_kind(MemberKind::Witness, &arguments.witnesses)].concat();
    let (made, listed) = write_certificates(arguments, &new).map_err(|error| {
        let what = format!("no certificates for the replicas in {}", out.display());
        CliError::new("certificates", format!("{:#}", anyhow::Error::new(error).context(what)))
    })?;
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
    outln!("cluster {}", made.cluster_id);
    for CertifiedReplica { replica, address, directory, .. } in replicas {
        let (files, setting) = match arguments.ports {
            true => (directory.join("ports-*.pem"), "OLLIN_PORTS_CERTIFICATE and OLLIN_PORTS_KEY"),
            false => (directory, "OLLIN_CLUSTER_DIRECTORY"),
        };
        outln!("replica {replica} at {address}: copy {} to it, as {setting}", files.display());
    }
    outln!("keep {} off the replicas: it makes certificates, and no replica can be added without it", ca_key.display());
    Ok(())
}

/// Writes the certificate files. Returns the cluster file and the replicas for which files were written.
fn write_certificates(
    arguments: &CertificatesArgs,
    new: &[NewReplica],
) -> Result<(ClusterFile, Vec<ReplicaAddress>), CertificatesError> {
    let cluster = match arguments {
        CertificatesArgs { ports: true, out, .. } => ClusterFile::load(&out.join("cluster.json"))?,
        CertificatesArgs { extend: true, out, .. } => certificates::extend(out, new)?,
        CertificatesArgs { out, .. } => certificates::create(out, new)?,
    };
    let mut listed = cluster.replicas.clone();
    listed
        .retain(|listed| (arguments.ports && listed.kind == MemberKind::Full) || new.iter().any(|new| new.replica == listed.id));
    for replica in listed.iter().filter(|replica| replica.kind == MemberKind::Full) {
        certificates::for_ports(&arguments.out, replica, &arguments.port_names)?;
    }
    Ok((cluster, listed))
}
