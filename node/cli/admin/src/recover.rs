//! Implements `ollin cluster recover --from-survivor`, which turns the last replica of a cluster that has permanently lost its
//! quorum into a new cluster. The command runs on that replica's host while the replica is stopped.
//!
//! The exit code is 0 on success, 1 if a file cannot be read, and 3 if the command is refused.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::ExitCode;

use ollin_consensus::state::audit::file::AuditCheck;
use ollin_consensus::{
    ConsensusConfig, DirectoryError, OpenError, OperatorConfirmation, RecoverError, RecoveredCluster, StartRefusal,
    default_anchor_directory, recover_from_survivor,
};
use ollin_console::{out, outln};
use ollin_schema::RefusalCode;
use serde_json::json;

use crate::cli::RecoverArgs;
use crate::duties::verify::read_audit;
use crate::refusal::{CliError, exit, require_access};

/// Turns the surviving replica into a new single-member cluster, and prints the operator's next steps.
pub(crate) async fn run(arguments: &RecoverArgs) -> ExitCode {
    let recovered = recover(arguments).await.map(|recovered| {
        if arguments.json {
            outln!("{}", as_json(&recovered));
        } else {
            out!("{}", as_text(&recovered, arguments));
        }
        ExitCode::SUCCESS
    });
    exit(arguments.json, recovered)
}

async fn recover(arguments: &RecoverArgs) -> Result<RecoveredCluster, CliError> {
    let RecoverArgs { from_survivor, replica, data_directory, cluster_directory, confirm_lost, .. } = arguments;
    debug_assert!(*from_survivor, "there is no other way, and the command line requires it");
    // The configuration needs a listen address, but recovery opens no port, so this is a placeholder.
    let nowhere = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let store = data_directory.join("consensus");
    require_owner(&store)?;
    let mut config = ConsensusConfig::new(store, cluster_directory.to_path_buf(), *replica, nowhere);
    config.anchor_directory = arguments.anchor_directory.clone().map(Into::into).or_else(default_anchor_directory);
    let audit = audit(arguments)?;
    let confirmed =
        OperatorConfirmation { lost: confirm_lost.iter().copied().collect(), audit_ahead: arguments.accept_audit_ahead };
    let recovered = recover_from_survivor(&config, &confirmed, audit.as_ref()).await;
    recovered.map_err(|error| CliError::new(code_of(&error), format!("{:#}", anyhow::Error::new(error))))
}

fn code_of(error: &RecoverError) -> RefusalCode {
    match error {
        RecoverError::Open(OpenError::Directory(DirectoryError::InUse { .. })) => RefusalCode::Running,
        RecoverError::Open(_) | RecoverError::Listed(_) => RefusalCode::Setup,
        RecoverError::Store(_) | RecoverError::Apply(_) => RefusalCode::Store,
        RecoverError::Halfway { .. } => RefusalCode::Halfway,
        RecoverError::Start(StartRefusal::Copied { .. }) => RefusalCode::Copied,
        RecoverError::Start(_) => RefusalCode::RolledBack,
        RecoverError::Audit { .. } => RefusalCode::Audit,
        RecoverError::AuditAhead { .. } => RefusalCode::AuditAhead,
        RecoverError::LostAnswer { .. } => RefusalCode::LostAnswer,
        RecoverError::WentOn { .. } => RefusalCode::WentOn,
        RecoverError::Outdated { .. } => RefusalCode::Outdated,
        RecoverError::Unreadable { .. } => RefusalCode::Unreadable,
        RecoverError::Empty { .. } => RefusalCode::Empty,
        RecoverError::Retired { .. } => RefusalCode::Retired,
        RecoverError::Sealed => RefusalCode::Sealed,
        RecoverError::NoMember { .. } => RefusalCode::NoMember,
        RecoverError::Learner { .. } => RefusalCode::Learner,
        RecoverError::Witness { .. } => RefusalCode::Witness,
        RecoverError::Alone { .. } => RefusalCode::Alone,
        RecoverError::QuorumReachable { .. } => RefusalCode::QuorumReachable,
        RecoverError::Unconfirmed { .. } => RefusalCode::Unconfirmed,
        RecoverError::ClusterFile { .. } => RefusalCode::ClusterFile,
    }
}

/// Refuses to continue unless the current user owns the store. Another user would not find the replica's anchor, which is kept
/// per user, and would change the owner of the store's files.
fn require_owner(store: &Path) -> Result<(), CliError> {
    require_access(store, "cluster recover")?;
    // A missing store is reported later, by the recovery itself.
    let Ok(metadata) = fs::metadata(store) else { return Ok(()) };
    let (owner, own) = (metadata.uid(), nix::unistd::geteuid().as_raw());
    if owner == own {
        return Ok(());
    }
    let name = nix::unistd::User::from_uid(owner.into()).ok().flatten().map_or_else(|| format!("#{owner}"), |user| user.name);
    let what = format!(
        "{} belongs to {name}: run the command as that user, `sudo -u {name} ollin cluster recover ...`",
        store.display()
    );
    Err(CliError::new(RefusalCode::OtherUser, what))
}

/// Reads and verifies the audit files in the data directory. Returns `None` if there are none.
fn audit(arguments: &RecoverArgs) -> Result<Option<AuditCheck>, CliError> {
    let directory = arguments.data_directory.join("audit");
    read_audit(&directory)?.map_err(|fault| {
        let what = format!("the audit in {} is not valid: {fault}. Recover from another replica", directory.display());
        CliError::new(RefusalCode::Audit, what)
    })
}

fn as_json(recovered: &RecoveredCluster) -> serde_json::Value {
    let RecoveredCluster { replica, raft_id, cluster_id, retired, lost, last_log, uncommitted, attesters, .. } = recovered;
    let RecoveredCluster { highest_slot, audit, already, .. } = recovered;
    let attesters: Vec<_> = attesters
        .iter()
        .map(|(attester, condition)| {
            json!({ "attester": attester, "released": condition.released, "frozen": condition.frozen.is_some(),
            "signs_elsewhere": recovered.signing_elsewhere.contains_key(attester) })
        })
        .collect();
    json!({
        "done": "recovered", "replica": replica, "raft_id": raft_id, "cluster_id": cluster_id, "retired": retired, "lost": lost,
        "last_log": last_log.get(), "uncommitted": uncommitted, "highest_slot": highest_slot, "audit": audit, "already": already,
        "attesters": attesters,
    })
}

fn as_text(recovered: &RecoveredCluster, arguments: &RecoverArgs) -> String {
    let RecoveredCluster { replica, raft_id, cluster_id, retired, uncommitted, attesters, audit, already, .. } = recovered;
    let file = arguments.cluster_directory.join("cluster.json").display().to_string();
    let mut text =
        format!("cluster {retired} is retired; replica {replica} ({raft_id}) is the only member of cluster {cluster_id}\n");
    if *already {
        text += "an earlier run had already recovered the store, but had not updated cluster.json\n";
    }
    text += &format!("its log ends at entry {}, its audit at {audit}\n", recovered.last_log.get());
    if *uncommitted > 0 {
        text += &format!("the last {uncommitted} entries before that were not known to be committed; they count from here on\n");
    }
    for (attester, condition) in attesters {
        let released = condition.released.map(|slot| format!("released after slot {slot}"));
        let effect = if condition.frozen.is_some() { "frozen" } else { "proposes nothing until `ollin attester unfreeze`" };
        let elsewhere = recovered.signing_elsewhere.get(attester).map(|_| format!("{effect}: its key signs elsewhere"));
        let condition = released.or(elsewhere).unwrap_or_else(|| "signs".to_owned());
        text += &format!("attester {attester}: {condition}\n");
    }
    text += "check the attesters first: any release, freeze or stop that only the lost replicas had recorded is forgotten\n";
    text += &format!(
        "start it: it closes the slots that have begun, and signs the next ones, alone. {file} has the new cluster's id:\n"
    );
    text += "in the cluster's folder, `ollin cluster apply --accept recovered` starts it and takes that id. Without a folder,\n";
    text +=
        "copy the file to where ca-key.pem is and to every other host, and add two replicas (`ollin cluster add`, `promote`)\n";
    text += "keep the lost replicas down: until they contact a member of the new cluster, they cannot detect that their cluster was retired\n";
    text
}
