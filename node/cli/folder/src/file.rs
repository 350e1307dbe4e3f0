//! Decides whether a file that a setting names is copied to the host, refused, or left to the operator with a warning.

use std::path::{Path, PathBuf};

use ollin_config::SettingNature;
use ollin_console::secret;
use url::Url;

use crate::assignment::Assignment;
use crate::runtime::Runtime;
use crate::settings::Objection;

/// Returns the file that `assignment` names, if it is on this machine and the hosts may have a copy. A path in the replica's own
/// folder `cluster` is meant for the hosts, even if this machine has such a folder too.
pub(crate) fn to_copy(assignment: &Assignment, runtime: Runtime) -> Option<PathBuf> {
    let (nature, source) = (assignment.nature(), path_of(assignment));
    let may_copy = (nature == SettingNature::InputFile && !source.starts_with(runtime.cluster_directory()))
        || (nature == SettingNature::IdentityFile && assignment.host.is_some());
    let is_small_file =
        source.metadata().is_ok_and(|file| file.is_file() && file.len() <= ollin_text::limit::CERTIFICATE.bytes() as u64);
    (may_copy && is_small_file).then_some(source)
}

/// Returns the name of a copied file. It is made from the variable, so it differs from every other name in the folder.
pub(crate) fn name_of_copy(variable: &str) -> String {
    variable.to_ascii_lowercase().replace('_', "-")
}

/// Checks the path of a file that belongs to one host and is not copied.
pub(crate) fn check_identity(assignment: &Assignment, runtime: Runtime) -> Option<Objection> {
    let (path, subject) = (path_of(assignment), subject(assignment));
    let remedy = format!("leave it out, so that each replica makes one, or {}", assignment.remedy("FILE"));
    if path.exists() && !path.starts_with(runtime.data_directory()) && assignment.host.is_none() {
        return Some(if runtime.can_read(&path) {
            Objection::Advice(format!("{subject}, which was not copied, because only one host may have that file: {remedy}"))
        } else {
            Objection::Fault(format!("{subject}, a file that only one host may have: {remedy}"))
        });
    }
    let is_created_by_replica = runtime.can_write(&path) && assignment.host.is_none();
    (!is_created_by_replica).then(|| Objection::Advice(format!("{subject}, but nothing was copied to that path: {remedy}")))
}

/// Returns the warning about a path that a replica reads, and that is not copied.
pub(crate) fn not_copied_warning(assignment: &Assignment, runtime: Runtime) -> String {
    let remedy = match (runtime, runtime.can_read(&path_of(assignment))) {
        (_, true) => "make sure that each replica has it at that path",
        (Runtime::Compose, false) => "unless the image has it, add it under `volumes` in each host's docker-compose.yml",
        (Runtime::Systemd, false) => "put it on each host, and name it by a full path outside /home, /root and /tmp",
    };
    format!("{}, which was not copied: {remedy}", subject(assignment))
}

/// Returns a warning if a replica cannot write the path that `assignment` names.
pub(crate) fn unwritable_warning(assignment: &Assignment, runtime: Runtime) -> Option<String> {
    let remedy = match runtime {
        Runtime::Compose => "add its folder under `volumes` in each host's docker-compose.yml",
        Runtime::Systemd => "add its folder to ReadWritePaths with `systemctl edit ollin` on each host",
    };
    let (subject, data) = (subject(assignment), runtime.data_directory());
    (!runtime.can_write(&path_of(assignment)))
        .then(|| format!("{subject}, but a replica can write only in {data} and /dev/shm: name a path there, or {remedy}"))
}

fn subject(assignment: &Assignment) -> String {
    format!("{} names {}", assignment.variable, secret::hide(&assignment.value))
}

/// Returns the path that the value names, directly or as a `file:` URL.
fn path_of(assignment: &Assignment) -> PathBuf {
    let url = Url::parse(&assignment.value).ok().filter(|url| url.scheme() == "file");
    url.and_then(|url| url.to_file_path().ok()).unwrap_or_else(|| Path::new(&assignment.value).to_owned())
}
