//! Checks the limits of a run while the way back is unfinished.

use std::assert_matches;

use ollin_hosts::observed::HostName;
use ollin_hosts::record::is_keystore;

use super::model::HostsModel;
use crate::plan::{AcceptWord, ApplyStep};
use crate::wanted::RunPurpose;

fn leaving(may_start_cluster: bool) -> HostsModel {
    let mut model = HostsModel::signing();
    model.folder.purpose = RunPurpose::Repair { may_start_cluster };
    model
}

fn starts(model: &HostsModel) -> usize {
    model.plan().unwrap().steps.iter().filter(|step| matches!(step, ApplyStep::Start { .. })).count()
}

#[test]
fn a_repair_changes_the_replicas_settings_but_no_node_and_no_key() {
    let mut model = leaving(true);
    model.folder.setting = "L1=repaired".to_owned();
    model.folder.companion_setting = "LOG_JSON=true".to_owned();
    model.folder.keys += 1;
    model.consent.accept.push(AcceptWord::Unheard);
    let steps = model.run().unwrap();
    assert_eq!(steps.iter().filter(|step| matches!(step, ApplyStep::Restart { .. })).count(), 3);
    for step in &steps {
        assert_matches!(step.host(), Some(HostName::Replica(_)), "{step}");
        if let ApplyStep::Deliver { files, .. } | ApplyStep::Restart { files, .. } = step {
            assert!(!files.iter().any(|path| is_keystore(path)), "{step}");
        }
    }
    assert_eq!(model.plan().unwrap().findings.remaining, ["finish the way back with `ollin cluster migrate-back`"]);
}

#[test]
fn a_repair_starts_a_stopped_cluster_only_while_its_nodes_are_seen_on_ollin() {
    for (may_start_cluster, expected) in [(true, 3), (false, 0)] {
        let mut model = leaving(may_start_cluster);
        model.consent.start_stopped = true;
        (1..=3).for_each(|id| model.replica(id).is_running = false);
        assert_eq!(starts(&model), expected);
    }
}

#[test]
fn files_for_a_way_back_by_hand_keep_the_cluster_stopped_while_a_node_cannot_be_seen() {
    let mut model = HostsModel::signing();
    model.consent.start_stopped = true;
    model.folder.has_way_back_files = true;
    (1..=3).for_each(|id| model.replica(id).is_running = false);
    assert_eq!(starts(&model), 3, "both nodes are seen on Ollin");
    model.hosts.nodes.remove("b");
    assert_eq!(starts(&model), 0);
}
