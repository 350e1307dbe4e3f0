//! Tells `ollin status` and `ollin doctor` how far the way back has come.

use std::fmt;

use ollin_folder::source::{NodeVariables, SourceFolder, WayBackRecord, WayBackStage};
use ollin_hosts::finding::{CheckTopic, Finding};
use ollin_hosts::observed::ObservedNode;
use ollin_hosts::session::FolderSession;
use ollin_hosts::stage::{BackStage, MoveFacts, MoveStage, WayBackFacts};
use serde::Serialize;

use crate::text::{now, time_of_day};

/// The subject of the doctor's rows about the way back. They are shown even if they pass.
pub(crate) const WAY_BACK_SUBJECT: &str = "way back";
const REPEAT: &str = "run `ollin cluster migrate-back`";

/// The stage of a way back, for the operator.
#[derive(Clone, Copy, Serialize)]
pub struct WayBackProgress {
    stage: BackStage,
    /// The Unix time at which the cluster's last slot ends, once the keys are released.
    signing_ends_at: Option<u64>,
}

impl WayBackProgress {
    /// Returns what the folder's own record shows, or `None` if it has none.
    pub fn of(folder: &SourceFolder) -> Option<Self> {
        let record = folder.history.way_back.as_ref()?;
        let facts = MoveFacts { way_back: Some(WayBackFacts::of_folder(record)), ..MoveFacts::default() };
        Some(Self::new(MoveStage::of(facts).back()?, Some(record)))
    }

    fn new(stage: BackStage, record: Option<&WayBackRecord>) -> Self {
        Self { stage, signing_ends_at: record.and_then(|record| record.key_release.as_ref()?.signing_ends_at()) }
    }

    fn description(&self) -> String {
        let stage = match self.stage {
            BackStage::Intended | BackStage::Recorded => "the way back has begun, and the cluster may still sign",
            BackStage::Released => "the way back has ended the cluster's signing, and the nodes lack their files",
            BackStage::Cleared => "the way back has ended the cluster's signing, and a node may still lack its files",
            BackStage::Delivered => "the way back has given the nodes their files, with which they sign after a restart",
            BackStage::Retiring => "the nodes have left, and some hosts are not retired yet",
            BackStage::Retired => "the way back is finished: the nodes have left, and the cluster is retired",
            BackStage::ByHand => "the nodes have gone back by hand, and some hosts are not retired yet",
        };
        match self.signing_ends_at {
            Some(end) if end > now() => format!("{stage}. The cluster stops signing at {}", time_of_day(end)),
            Some(end) => format!("{stage}. No key has signed in the cluster since {}", time_of_day(end)),
            None => stage.to_owned(),
        }
    }

    fn remedy(&self) -> Option<&'static str> {
        match self.stage {
            BackStage::Delivered => Some("restart the nodes, and then run `ollin cluster migrate-back`"),
            BackStage::Retired => None,
            BackStage::Intended
            | BackStage::Recorded
            | BackStage::Released
            | BackStage::Cleared
            | BackStage::Retiring
            | BackStage::ByHand => Some(REPEAT),
        }
    }
}

impl fmt::Display for WayBackProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.description())?;
        self.remedy().iter().try_for_each(|remedy| write!(f, ": {remedy}"))
    }
}

/// Returns the doctor's row for the stage, and one for each observed node.
pub(crate) fn way_back_findings(session: &FolderSession, stage: BackStage) -> Vec<Finding> {
    let progress = WayBackProgress::new(stage, session.way_back_record().as_ref());
    let topic = CheckTopic { host: "cluster", subject: WAY_BACK_SUBJECT };
    let description = progress.description();
    let of_stage = progress.remedy().map_or_else(|| topic.ok(&description), |remedy| topic.warn(&description, remedy));
    let of_nodes = session.observed.nodes.iter().map(|(name, node)| node_finding(session, stage, name, node));
    [of_stage].into_iter().chain(of_nodes).collect()
}

fn node_finding(session: &FolderSession, stage: BackStage, name: &str, node: &ObservedNode) -> Finding {
    let topic = CheckTopic { host: name, subject: WAY_BACK_SUBJECT };
    let reached = session.stage_on(&node.host);
    let has_new_files = reached >= Some(WayBackStage::Delivered) || session.has_left_by_hand(node);
    let uses_a_cluster = node.variables.as_ref().is_some_and(|variables| NodeVariables(variables).names_a_cluster());
    if !has_new_files {
        let finding =
            if matches!(stage, BackStage::Intended | BackStage::Recorded) { CheckTopic::warn } else { CheckTopic::fail };
        finding(topic, "it lacks its new files", REPEAT)
    } else if session.has_ollins_files(node) {
        topic.ok("it has got no key, and signs nothing")
    } else if node.lacks_delivered_settings() {
        topic.fail("it does not run with its new files", &format!("restart it{}", node.restart_advice()))
    } else if uses_a_cluster {
        topic.ok("it has moved to another cluster since")
    } else {
        topic.ok("it runs with its new files")
    }
}
