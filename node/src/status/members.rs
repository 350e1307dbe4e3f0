//! Warnings about other members. They are public, and so name no address.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use ollin_consensus::{ClusterFile, ClusterView, MemberView};
use ollin_lead::{Shortfall, Stragglers};
use ollin_schema::view::Warning;
use tokio::sync::watch;

/// So often `cluster.json` is read: a corrected file ends the warning without a restart.
const READ_EVERY: Duration = Duration::from_secs(2);

/// Reads the file again and again. While it is being written, what was read before stays.
pub(super) async fn read_cluster_file(path: PathBuf, listed: watch::Sender<Option<ClusterFile>>) {
    loop {
        let path = path.clone();
        if let Ok(Ok(file)) = tokio::task::spawn_blocking(move || ClusterFile::load(&path)).await {
            listed.send_replace(Some(file));
        }
        tokio::time::sleep(READ_EVERY).await;
    }
}

pub(super) fn warnings(view: &ClusterView, stragglers: &mut Stragglers, listed: Option<&ClusterFile>) -> Vec<Warning> {
    let differs =
        |member: &&MemberView| listed.and_then(|file| file.replica(member.id)).is_some_and(|one| one.address != member.address);
    let moved = view.members.iter().filter(differs).map(|MemberView { id, .. }| {
        let remedy =
            format!("if it has moved, `ollin cluster move {id} HOST:PORT` at another replica; otherwise correct the file");
        ("address_changed", format!("cluster.json names another address for replica {id} than the members dial: {remedy}"))
    });
    let short =
        stragglers.look(&view.members, view.committed, Instant::now()).into_iter().map(|(id, shortfall)| match shortfall {
            Shortfall::Unreachable => {
                let remedy = format!("open its port, or, if its address has changed, `ollin cluster move {id} HOST:PORT`");
                ("unreachable", format!("replica {id} runs, and cannot be reached from here: {remedy}"))
            }
            Shortfall::Lacks(index) => (
                "behind",
                format!("replica {id} runs, and has not stored entry {index}: see `ollin status` there and at the leader"),
            ),
        });
    // A halted replica asks nobody, and its members may be long gone.
    moved
        .chain(short)
        .filter(|_| view.halted.is_none())
        .map(|(code, message)| Warning { code: code.to_owned(), message })
        .collect()
}
