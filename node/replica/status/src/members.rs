//! The status warnings about other members. They are shown on the public port, so they contain no addresses.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use ollin_consensus::{ClusterFile, ClusterView, MemberSign, MemberView};
use ollin_leader_policy::{StragglerProblem, Stragglers};
use ollin_schema::view::{ClusterStatus, MemberCondition, StatusWarning, WarningCode};
use tokio::sync::watch;

/// The interval at which `cluster.json` is reread, so that correcting the file clears its warning without a restart.
const READ_INTERVAL: Duration = Duration::from_secs(2);

/// Rereads `cluster.json` periodically and publishes it on `listed`. If a read fails, for example while the file is being
/// written, the previous contents are kept.
pub(crate) async fn read_cluster_file(path: PathBuf, listed: watch::Sender<Option<ClusterFile>>) {
    loop {
        let path = path.clone();
        if let Ok(Ok(file)) = tokio::task::spawn_blocking(move || ClusterFile::load(&path)).await {
            listed.send_replace(Some(file));
        }
        tokio::time::sleep(READ_INTERVAL).await;
    }
}

/// Returns the condition of a member that takes no part.
pub(crate) fn condition(sign: &MemberSign) -> Option<MemberCondition> {
    match sign {
        MemberSign::TakesPart => None,
        MemberSign::Recovering => Some(MemberCondition::Waiting),
        MemberSign::Halted { reason } => Some(MemberCondition::Halted { reason: reason.clone() }),
        MemberSign::EmptyStore => Some(MemberCondition::EmptyData),
        MemberSign::PortClosed => Some(MemberCondition::PortClosed),
    }
}

pub(crate) fn add_warnings(
    status: &mut ClusterStatus,
    view: &ClusterView,
    stragglers: &mut Stragglers,
    listed: Option<&ClusterFile>,
) {
    // A halted replica shows none of these warnings. It no longer contacts other members, and its list of members may be
    // outdated.
    if view.halted.is_some() {
        return;
    }
    let differs =
        |member: &&MemberView| listed.and_then(|file| file.replica(member.id)).is_some_and(|one| one.address != member.address);
    let moved = view.members.iter().filter(differs).map(|MemberView { id, .. }| {
        let remedy =
            format!("if it has moved, `ollin cluster move {id} HOST:PORT` at another replica; otherwise correct the file");
        (
            WarningCode::AddressChanged,
            format!("cluster.json names another address for replica {id} than the one that the members connect to: {remedy}"),
        )
    });
    let short =
        stragglers.poll(&view.members, view.committed, Instant::now()).into_iter().map(|(id, shortfall)| match shortfall {
            StragglerProblem::Unreachable => {
                status.unreachable_members.push(id);
                let remedy = format!("open its port, or, if its address has changed, `ollin cluster move {id} HOST:PORT`");
                (WarningCode::Unreachable, format!("replica {id} runs, and cannot be reached from here: {remedy}"))
            }
            StragglerProblem::Lacks(index) => (
                WarningCode::Behind,
                format!("replica {id} runs, and has not stored entry {index}: see `ollin status` there and at the leader"),
            ),
        });
    status.warnings.extend(moved.chain(short).map(|(code, message)| StatusWarning { code, message }));
}
