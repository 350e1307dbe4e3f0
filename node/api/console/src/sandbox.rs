//! Names the setting of a systemd unit that keeps a process from a path. The operator's shell can use such a path, so the error of
//! the operating system alone is misleading.

#![allow(clippy::disallowed_methods, reason = "the kernel writes the files in /proc")]

use std::error::Error;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use nix::sys::statvfs::{FsFlags, statvfs};

/// The folders that `ProtectHome=` hides.
const HOMES: [&str; 3] = ["/home", "/root", "/run/user"];

/// A restriction that the units in `deploy/` put on paths. Its text gives the remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Restriction {
    #[error(
        "the folder is read-only for this process: under systemd, create the folder and add it to ReadWritePaths= with `systemctl \
         edit`, because ProtectSystem=strict makes other folders read-only; elsewhere, check that its disk is mounted for writing"
    )]
    ReadOnly,
    #[error(
        "under systemd, ProtectHome=yes hides /home, /root and /run/user, even from ReadWritePaths=: choose a path elsewhere, or \
         set ProtectHome=tmpfs and add the folder to BindPaths= with `systemctl edit`"
    )]
    ProtectedHome,
    #[error(
        "PrivateTmp=yes gives this systemd service its own /tmp and /var/tmp, which are deleted when it stops: choose a path \
         elsewhere"
    )]
    PrivateTmp,
}

impl Restriction {
    /// Returns the restriction that may be the reason why this process does not find `path`.
    pub fn on_reading(path: &Path) -> Option<Self> {
        let (kind, path) = (path.metadata().err()?.kind(), resolve(path));
        if is_in_hidden_home(&path, kind) {
            Some(Self::ProtectedHome)
        } else {
            is_in_private_tmp(&path).then_some(Self::PrivateTmp)
        }
    }

    /// Returns the restriction that keeps this process from writing or creating `path`.
    pub fn on_writing(path: &Path) -> Option<Self> {
        let hidden = Self::on_reading(path).filter(|restriction| *restriction == Self::ProtectedHome);
        hidden.or_else(|| is_read_only(&resolve(path)).then_some(Self::ReadOnly))
    }

    /// Returns the restriction that an error or one of its sources points to.
    pub fn of_error(error: &(dyn Error + 'static)) -> Option<Self> {
        std::iter::successors(Some(error), |&error| error.source())
            .filter_map(|error| error.downcast_ref::<io::Error>())
            .any(|error| error.kind() == ErrorKind::ReadOnlyFilesystem)
            .then_some(Self::ReadOnly)
    }
}

/// Returns the text to append to a message about a failed access to `path`. It is empty if no restriction applies.
pub fn advice(path: &Path, error: &io::Error) -> String {
    let restriction = Restriction::on_reading(path).or_else(|| Restriction::of_error(error));
    restriction.map(|restriction| format!("; {restriction}")).unwrap_or_default()
}

/// Checks whether `path` is in a temporary folder that systemd deletes when this service stops.
pub fn is_in_private_tmp(path: &Path) -> bool {
    fs::read_to_string("/proc/self/mountinfo").is_ok_and(|mounts| is_on_private_mount(&resolve(path), &mounts))
}

fn is_on_private_mount(path: &Path, mounts: &str) -> bool {
    // The fourth field of a line is the folder that is mounted, and the fifth is the mount point.
    let mounts = mounts.lines().filter_map(|line| line.split(' ').nth(3).zip(line.split(' ').nth(4)));
    let innermost = mounts.filter(|(_, point)| path.starts_with(point)).max_by_key(|(_, point)| point.len());
    innermost.is_some_and(|(folder, _)| folder.contains("/systemd-private-"))
}

fn is_in_hidden_home(path: &Path, kind: ErrorKind) -> bool {
    // The user root may enter a hidden folder, and finds it empty.
    let is_replaced = |home: &Path| is_read_only(home) && home.read_dir().is_ok_and(|mut entries| entries.next().is_none());
    HOMES.iter().map(Path::new).any(|home| path.starts_with(home) && (kind == ErrorKind::PermissionDenied || is_replaced(home)))
}

fn is_read_only(path: &Path) -> bool {
    // Devices and pipes can be written on a read-only file system.
    let nearest = path.ancestors().find(|above| above.exists()).filter(|nearest| nearest.is_dir() || nearest.is_file());
    nearest.is_some_and(|nearest| statvfs(nearest).is_ok_and(|mount| mount.flags().contains(FsFlags::ST_RDONLY)))
}

/// Makes a path absolute and follows its last symbolic link, even if the link's target is hidden.
fn resolve(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let follow = |link: &Path| Some(link.parent()?.join(link.read_link().ok()?).join(path.strip_prefix(link).ok()?));
    path.canonicalize().ok().or_else(|| path.ancestors().find_map(follow)).unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_error_of_a_read_only_file_system_names_read_write_paths() {
        assert!(advice(Path::new("/srv/ollin"), &ErrorKind::ReadOnlyFilesystem.into()).contains("ReadWritePaths="));
        assert_eq!(advice(Path::new("/srv/ollin"), &ErrorKind::StorageFull.into()), "");
    }

    #[test]
    fn a_new_path_in_a_writable_folder_is_not_restricted() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(Restriction::on_writing(&folder.path().join("new/data")), None);
    }

    #[test]
    fn a_denied_path_in_a_home_folder_counts_as_hidden_even_behind_a_link() {
        let folder = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("/home/nobody/ollin", folder.path().join("link")).unwrap();
        let linked = resolve(&folder.path().join("link/data"));
        let paths = [&linked, Path::new("/root/keys"), Path::new("/run/user/1000/anchor"), Path::new("/homes/data")];
        assert_eq!(paths.map(|path| is_in_hidden_home(path, ErrorKind::PermissionDenied)), [true, true, true, false]);
    }

    #[test]
    fn the_innermost_mount_decides_whether_a_path_is_private() {
        let mounts = "1 0 8:1 / / ro\n2 1 8:1 /tmp/systemd-private-1-ollin.service-a/tmp /tmp rw\n3 2 8:1 /srv /tmp/bound rw";
        let paths = ["/tmp/data", "/tmp/bound/data", "/tmpfiles"];
        assert_eq!(paths.map(|path| is_on_private_mount(Path::new(path), mounts)), [true, false, false]);
    }
}
