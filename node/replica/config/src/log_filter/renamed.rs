//! Translates the module paths of earlier releases, so that a `LOG_LEVEL` that names one keeps its effect.

/// The old and the current path of every renamed crate or module that writes log lines.
const RENAMED: &[(&str, &str)] = &[
    ("ollin::admin", "ollin_admin_service"),
    ("ollin::start::rollup", "ollin_rollup_connector"),
    ("ollin::status", "ollin_status"),
    ("ollin::telemetry", "ollin_telemetry"),
    ("ollin_archiver::at_work", "ollin_doppelganger::search"),
    ("ollin_archiver::recent_attestations", "ollin_doppelganger::search"),
    ("ollin_archiver::sync::judge", "ollin_archiver::sync::process"),
    ("ollin_consensus::halt", "ollin_consensus::primitives::halt"),
    ("ollin_consensus::leadership::suspicion", "ollin_consensus::leadership::leader_exit"),
    ("ollin_consensus::log::watch", "ollin_consensus::log::role_loop"),
    ("ollin_consensus::survivor", "ollin_consensus::offline::survivor"),
    ("ollin_consensus::writer", "ollin_consensus::log::writer"),
    ("ollin_drop_in::desk", "ollin_drop_in::signing_service"),
    ("ollin_evidence", "ollin_doppelganger"),
    ("ollin_evidence::listen", "ollin_doppelganger::check"),
    ("ollin_journal", "ollin_duty_monitor"),
    ("ollin_journal::missed::book", "ollin_duty_monitor::missed::file"),
    ("ollin_l1::each", "ollin_l1::each_endpoint"),
    ("ollin_lead", "ollin_leader_policy"),
    ("ollin_lead::lead", "ollin_leader_policy::policy"),
    ("ollin_lead::readings", "ollin_leader_policy::health_collector"),
    ("ollin_mempool::exchange", "ollin_mempool::pool_sync"),
    ("ollin_sequencer::readiness", "ollin_sequencer::draft_sender"),
    ("ollin_sequencer::rehearsal", "ollin_sequencer::draft_executor"),
    ("ollin_validator::repeater", "ollin_validator::reexecutor"),
];

/// Returns the log targets of everything that is at or below `path`, or was there in an earlier release.
pub(super) fn current_targets(path: &str) -> Vec<String> {
    let (current, parent) = (current_path(path), format!("{path}::"));
    let moved_out = RENAMED.iter().filter(|(old, new)| old.starts_with(&parent) && !new.starts_with(&current));
    std::iter::once(current.as_str()).chain(moved_out.map(|(_, new)| *new)).map(str::to_owned).collect()
}

/// Returns the current path of the crate or module that an earlier release had at `path`. Any other path is returned unchanged.
fn current_path(path: &str) -> String {
    let translate = |(old, new): &(&str, &str)| {
        let rest = path.strip_prefix(old).filter(|rest| rest.is_empty() || rest.starts_with("::"))?;
        Some((old.len(), format!("{new}{rest}")))
    };
    // A module may have been renamed inside a renamed crate, so the longest match wins.
    RENAMED.iter().filter_map(translate).max().map_or_else(|| path.to_owned(), |(_, current)| current)
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use super::*;
    use crate::log_filter::parse;

    /// Returns the source file of a module, or the `lib.rs` of a crate.
    fn source(path: &str) -> PathBuf {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
        let manifest: toml::Table = std::fs::read_to_string(root.join("Cargo.toml")).unwrap().parse().unwrap();
        let (name, module) = path.split_once("::").unwrap_or((path, "lib"));
        let ours = &manifest["workspace"]["dependencies"];
        let folder = if name == "ollin" { "node" } else { ours[name.replace('_', "-")]["path"].as_str().unwrap() };
        root.join(folder).join("src").join(module.replace("::", "/")).with_extension("rs")
    }

    #[test]
    fn a_log_filter_for_a_module_still_covers_the_submodules_that_moved_out_of_it() {
        assert_eq!(current_targets("ollin::start"), ["ollin::start", "ollin_rollup_connector"]);
        assert_eq!(current_targets("ollin"), ["ollin"], "a target matches by prefix, so this covers every crate");
    }

    #[test]
    fn every_old_log_filter_path_maps_to_an_existing_module() {
        for (old, new) in RENAMED {
            assert_eq!(parse(&format!("info;debug:{old}")).unwrap().directives, format!("info,{new}=debug"));
            assert!(source(new).is_file(), "{old} leads to {new}, which does not exist");
            assert_eq!(current_path(new), *new, "{new} is also the old path of something else");
        }
    }

    #[test]
    fn a_log_filter_rename_applies_to_submodules_but_not_to_names_with_the_same_prefix() {
        assert_eq!(current_path("ollin_journal::missed"), "ollin_duty_monitor::missed");
        assert_eq!(current_path("ollin_lead::lead"), "ollin_leader_policy::policy");
        assert_eq!(current_path("ollin_leader_policy"), "ollin_leader_policy");
        assert_eq!(current_path("ollin_consensus::store"), "ollin_consensus::store");
    }
}
