//! Keeps a record about the nodes in a file. Otherwise a restart of all replicas would end the warning of a dead node, and would
//! make every live node seem dead until its next periodic statement.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use ollin_text::limit::SizeLimit;
use parking_lot::Mutex;

use crate::exchange::SharedRecord;

const FILE_LIMIT: SizeLimit = SizeLimit::of_own_file(4);
const SAVE_INTERVAL: Duration = Duration::from_secs(5);

/// Merges the file at `path` into `nodes`, and returns the task that saves each change. A fault of the file is only logged,
/// because the other replicas have the same record.
pub(super) async fn restore<R: SharedRecord + Clone + Send + 'static>(
    path: PathBuf,
    nodes: &Mutex<R>,
) -> impl Future<Output = !> {
    let source = path.clone();
    let saved = on_blocking_thread(move || load(&source)).await.unwrap_or_else(|error| {
        tracing::warn!(path = %path.display(), %error, "the list of official nodes cannot be read, and will be written anew");
        R::default()
    });
    nodes.lock().merge(saved.clone());
    keep_saving(path, nodes, saved)
}

async fn keep_saving<R: SharedRecord + Clone + Send + 'static>(path: PathBuf, nodes: &Mutex<R>, mut saved: R) -> ! {
    loop {
        tokio::time::sleep(SAVE_INTERVAL).await;
        let current = nodes.lock().clone();
        if current != saved {
            saved = current.clone();
            let target = path.clone();
            if let Err(error) = on_blocking_thread(move || save(&target, &current)).await {
                tracing::warn!(path = %path.display(), %error, "the list of official nodes cannot be written: check the disk");
            }
        }
    }
}

async fn on_blocking_thread<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?
}

fn load<R: SharedRecord>(path: &Path) -> io::Result<R> {
    if !path.try_exists()? {
        return Ok(R::default());
    }
    Ok(serde_json::from_slice(&ollin_text::read_bytes(path, FILE_LIMIT)?)?)
}

/// Replaces the file. It is not synced, because that would compete with the signing log for the disk.
fn save(path: &Path, nodes: &impl SharedRecord) -> io::Result<()> {
    let temporary = path.with_extension("new");
    fs::write(&temporary, serde_json::to_vec(nodes)?)?;
    fs::rename(temporary, path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::liveness::HeardNodes;
    use crate::liveness::tests::heard;

    #[test]
    fn the_file_of_heard_nodes_keeps_its_format() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("nodes");
        assert_eq!(load::<HeardNodes>(&path).unwrap(), HeardNodes::default());
        save(&path, &heard("node", 7, Some(3))).unwrap();
        assert_eq!(
            fs::read_to_string(&path).unwrap(),
            r#"{"login":{"id":"node","login":"login","heard_at":7,"period":{"stated_at":7,"seconds":3}}}"#
        );
        assert_eq!(load::<HeardNodes>(&path).unwrap(), heard("node", 7, Some(3)));
    }
}
