//! A model of the nodes, their table and the cluster. Its steps have only effects. The real stage, the real order and the real
//! plan of the way back decide which of them run.

use std::collections::BTreeSet;

use futures::FutureExt;
use ollin_client::CliError;
use ollin_folder::source::{Destination, ReleaseLimits, WayBackStage};
use ollin_hosts::stage::{ApplyScope, ForwardStage, LockOwner, LogState, MoveFacts, MoveStage, RetiredHosts, WayBackFacts};
use ollin_schema::RefusalCode;

use crate::back::facts::{PlanFacts, ReplicaState};
use crate::back::plan::{NoPlan, WayBackPlan};
use crate::back::sample::{ATTESTER, healthy_facts};
use crate::order::{BackStep, BackWork, MoveSteps, RunMode, WayBackSteps, go_back, move_nodes};

const REPLICAS: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Command {
    Migrate,
    MigrateBack,
    /// `cluster apply`, with working L1 endpoints, and after `cluster recover` if the quorum is lost.
    Apply,
    StopNodes,
    RestartNodes,
    RestartFirstNode,
    Wait,
    /// The replicas' endpoints fail until `cluster apply` replaces them.
    LoseL1,
    /// Two replicas are lost for good.
    LoseQuorum,
    /// The replicas get back disks from before the release, while no node can sign outside the cluster yet.
    RestoreReplicas,
    LoseDatabase,
    LoseNodeHost,
    EndOutages,
}

impl Command {
    #[rustfmt::skip]
    pub(super) const WEIGHTED: &[Self] = &[
        Self::Migrate, Self::Migrate, Self::Migrate, Self::Migrate, Self::MigrateBack, Self::MigrateBack, Self::MigrateBack,
        Self::Apply, Self::StopNodes, Self::StopNodes, Self::RestartNodes, Self::RestartNodes, Self::RestartFirstNode, Self::Wait,
        Self::LoseL1, Self::LoseQuorum, Self::RestoreReplicas, Self::LoseDatabase, Self::LoseNodeHost, Self::EndOutages,
    ];
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum NodeFiles {
    Own,
    OfOllin,
    OfWayBack,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct NodeModel {
    files: NodeFiles,
    /// The files with which the node runs, or `None` if it is stopped until the operator starts it.
    running: Option<NodeFiles>,
    has_record: bool,
    is_delivered: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct RecordModel {
    was_created: bool,
    last_slot: Option<u64>,
    is_cleared: bool,
}

#[derive(Clone, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(super) struct SiteModel {
    slot: u64,
    nodes: Vec<NodeModel>,
    has_table: bool,
    is_locked: bool,
    minimum_slot: u64,
    log: LogState,
    floor: u64,
    last_slot: Option<u64>,
    retired_replicas: usize,
    has_begun_move: bool,
    awaits_creation: bool,
    record: Option<RecordModel>,
    has_l1: bool,
    pub(super) loses_l1_during_question: bool,
    has_quorum: bool,
    has_database: bool,
    has_node_hosts: bool,
    /// The slots in which the cluster could have granted a duty at some moment.
    open_inside: BTreeSet<u64>,
    /// The slots in which a node could have signed without the cluster at some moment.
    open_outside: BTreeSet<u64>,
}

/// A command at work on the model. It is interrupted when it has used up `effects_left`.
struct ModelRun<'a> {
    site: &'a mut SiteModel,
    effects_left: usize,
}

impl SiteModel {
    /// Returns two nodes that sign through a table, or one that signs alone.
    pub(super) fn new(has_table: bool) -> Self {
        let node = NodeModel { files: NodeFiles::Own, running: Some(NodeFiles::Own), has_record: false, is_delivered: false };
        let mut site = Self {
            slot: 1,
            nodes: vec![node; if has_table { 2 } else { 1 }],
            has_table,
            is_locked: false,
            minimum_slot: 0,
            log: LogState::Empty,
            floor: 0,
            last_slot: None,
            retired_replicas: 0,
            has_begun_move: false,
            awaits_creation: false,
            record: None,
            has_l1: true,
            loses_l1_during_question: false,
            has_quorum: true,
            has_database: true,
            has_node_hosts: true,
            open_inside: BTreeSet::new(),
            open_outside: BTreeSet::new(),
        };
        site.note_open_slots();
        site
    }

    pub(super) fn stage(&self) -> MoveStage {
        let way_back = self.record.map(|record| WayBackFacts {
            is_shared: self.nodes.iter().any(|node| node.has_record),
            has_signing_ended: if record.was_created {
                record.last_slot.is_some() && (self.last_slot.is_some() || !self.has_quorum)
            } else {
                self.retired_replicas == REPLICAS
            },
            is_cleared: record.is_cleared,
            has_node_without_files: self.nodes.iter().any(|node| !node.is_delivered),
            retired: match self.retired_replicas {
                0 => RetiredHosts::None,
                REPLICAS if self.nodes.iter().all(|node| node.is_delivered) => RetiredHosts::All,
                _ => RetiredHosts::Some,
            },
            is_by_hand: false,
        });
        MoveStage::of(MoveFacts {
            log: self.log,
            lock: if self.is_locked { LockOwner::This } else { LockOwner::Unknown },
            has_begun_move: self.has_begun_move,
            awaits_creation: self.awaits_creation,
            has_node_left_by_hand: false,
            way_back,
        })
    }

    pub(super) fn has_not_begun(&self) -> bool {
        self.stage() == MoveStage::Forward(ForwardStage::NotBegun)
    }

    pub(super) fn doubly_open_slot(&self) -> Option<u64> {
        self.open_inside.intersection(&self.open_outside).next().copied()
    }

    pub(super) fn signs(&self) -> bool {
        self.nodes.iter().filter_map(|node| node.running).any(|files| match files {
            NodeFiles::OfOllin => self.has_quorum && self.is_open_inside(self.slot),
            NodeFiles::Own | NodeFiles::OfWayBack => self.is_open_outside(self.slot),
        })
    }

    /// Runs a command until it has had this many effects. Returns true if it has ended without an error.
    pub(super) fn run(&mut self, command: Command, effects: usize) -> bool {
        ModelRun { site: self, effects_left: effects }.run(command, RunMode::Real).is_ok()
    }

    pub(super) fn dry_run(&mut self, command: Command) -> bool {
        ModelRun { site: self, effects_left: usize::MAX }.run(command, RunMode::DryRun).is_ok()
    }

    /// Returns what a way back that begins with the step `first` would find.
    fn plan_facts(&self, first: BackStep) -> PlanFacts {
        let mut facts = healthy_facts();
        facts.is_resumed = first != BackStep::Question;
        facts.repeats_plan = facts.is_resumed;
        facts.had_database = self.has_table;
        facts.cluster = facts.cluster.filter(|_| self.log == LogState::Created && self.has_quorum);
        facts.cluster.iter_mut().for_each(|cluster| cluster.released.extend(self.last_slot.map(|_| ATTESTER)));
        facts.replicas.fill(if self.log == LogState::Created { ReplicaState::Running } else { ReplicaState::Sealed });
        facts.replicas[..self.retired_replicas].fill(ReplicaState::Silent);
        let earlier = self.record.filter(|_| facts.is_resumed);
        let was_created = earlier.map_or(facts.cluster.is_some(), |record| record.was_created);
        facts.record.family = facts.record.family.filter(|_| was_created);
        facts.record.keeps_settings = !was_created && !self.awaits_creation;
        facts.record.key_release = earlier.and_then(|record| record.last_slot).map(|_| ReleaseLimits::default());
        if earlier.is_some_and(|record| record.is_cleared) {
            facts.record.stage = WayBackStage::Cleared;
        }
        if !self.has_table {
            facts.record.destination = Destination::Node("a".to_owned());
            facts.nodes.remove("b");
            facts.listed_nodes = 1;
        }
        for (seen, node) in facts.nodes.values_mut().zip(&self.nodes) {
            seen.has_ollins_files = node.files == NodeFiles::OfOllin;
            seen.has_present_files = seen.has_ollins_files;
            seen.runs_without_ollin = node.running.is_some_and(|running| running != NodeFiles::OfOllin);
        }
        if !self.has_node_hosts {
            facts.nodes.clear();
            facts.unobserved_node = Some("its host is down".to_owned());
        }
        facts
    }

    fn is_open_inside(&self, slot: u64) -> bool {
        let has_replicas = self.log == LogState::Created && self.retired_replicas <= REPLICAS / 2;
        has_replicas && slot > self.floor && self.last_slot.is_none_or(|last| slot <= last)
    }

    fn is_open_outside(&self, slot: u64) -> bool {
        !self.has_table || (!self.is_locked && slot > self.minimum_slot)
    }

    /// Notes the current slot and the next one, for which a node may claim ahead of time.
    fn note_open_slots(&mut self) {
        // A node may restart at any moment, unless the operator has stopped it for the move.
        let may_sign_outside = |node: &NodeModel| {
            node.files == NodeFiles::OfWayBack
                || node.running.is_some_and(|running| [running, node.files] != [NodeFiles::OfOllin; 2])
        };
        for slot in [self.slot, self.slot + 1] {
            if self.has_quorum && self.is_open_inside(slot) {
                self.open_inside.insert(slot);
            }
            if self.nodes.iter().any(may_sign_outside) && self.is_open_outside(slot) {
                self.open_outside.insert(slot);
            }
        }
    }

    fn is_stopped(&self) -> bool {
        self.nodes.iter().all(|node| node.running.is_none_or(|running| running == NodeFiles::OfOllin))
    }

    fn can_use_table(&self) -> bool {
        self.has_database || !self.has_table
    }
}

fn require(condition: bool) -> Result<(), CliError> {
    if condition { Ok(()) } else { Err(CliError::new(RefusalCode::Failed, "the model refuses")) }
}

impl ModelRun<'_> {
    fn effect(&mut self, change: impl FnOnce(&mut SiteModel)) -> Result<(), CliError> {
        require(self.effects_left > 0)?;
        self.effects_left -= 1;
        change(self.site);
        self.site.note_open_slots();
        Ok(())
    }

    fn for_each_node(&mut self, change: fn(&mut NodeModel)) -> Result<(), CliError> {
        require(self.site.has_node_hosts)?;
        (0..self.site.nodes.len()).try_for_each(|index| self.effect(|site| change(&mut site.nodes[index])))
    }

    fn retire_replicas(&mut self) -> Result<(), CliError> {
        (self.site.retired_replicas..REPLICAS).try_for_each(|_| self.effect(|site| site.retired_replicas += 1))
    }

    fn run(&mut self, command: Command, mode: RunMode) -> Result<(), CliError> {
        let stage = self.site.stage();
        match command {
            Command::Migrate => move_nodes(self, stage.forward()?, mode).now_or_never().unwrap().map(drop),
            Command::MigrateBack => self.migrate_back(stage, mode),
            Command::Apply => self.apply(stage),
            Command::StopNodes if self.site.has_table => Ok(()),
            Command::StopNodes => self.for_each_node(|node| node.running = None),
            // Nobody starts a stopped node with its old keys, while the move says that it must stay stopped.
            Command::RestartNodes | Command::RestartFirstNode
                if self.site.awaits_creation && self.site.nodes[0].files == NodeFiles::Own =>
            {
                Ok(())
            }
            Command::RestartNodes => self.for_each_node(|node| node.running = Some(node.files)),
            Command::RestartFirstNode => self.effect(|site| site.nodes[0].running = Some(site.nodes[0].files)),
            Command::Wait => self.effect(|site| site.slot += 1),
            Command::LoseL1 => self.effect(|site| site.has_l1 = false),
            Command::LoseQuorum => self.effect(|site| site.has_quorum &= site.log != LogState::Created),
            Command::RestoreReplicas if self.site.has_table && !self.site.is_locked => Ok(()),
            Command::RestoreReplicas if self.site.record.is_some_and(|record| record.is_cleared) => Ok(()),
            Command::RestoreReplicas => self.effect(|site| site.last_slot = None),
            Command::LoseDatabase => self.effect(|site| site.has_database = false),
            Command::LoseNodeHost => self.effect(|site| site.has_node_hosts = false),
            Command::EndOutages => self.effect(|site| (site.has_database, site.has_node_hosts) = (true, true)),
        }
    }

    fn migrate_back(&mut self, stage: MoveStage, mode: RunMode) -> Result<(), CliError> {
        if let BackWork::From(first) = BackWork::at(stage) {
            go_back(&mut ModelWayBack { run: self, first }, first, mode).now_or_never().unwrap()?;
        }
        let have_left = self.site.nodes.iter().all(|node| node.running.is_none_or(|running| running == node.files));
        if mode == RunMode::Real && have_left { self.retire_replicas() } else { Ok(()) }
    }

    fn apply(&mut self, stage: MoveStage) -> Result<(), CliError> {
        require(stage.apply_scope() != ApplyScope::Nothing)?;
        self.effect(|site| site.has_l1 = true)?;
        let is_table_locked = !self.site.has_table || (self.site.has_database && self.site.is_locked);
        if !self.site.has_quorum && stage.may_revive_cluster() && is_table_locked {
            // The survivor has missed the release.
            self.effect(|site| {
                (site.has_quorum, site.floor, site.last_slot) = (true, site.slot + 1, None);
                site.record.iter_mut().for_each(|record| record.last_slot = None);
            })?;
        }
        Ok(())
    }
}

impl MoveSteps for ModelRun<'_> {
    type Checked = ();
    type Agreed = ();
    type Confirmed = ();
    type Closed = ();

    const ADVICE_WHILE_CLOSED: &'static str = "Repeat the command";

    async fn check(&mut self) -> Result<(), CliError> {
        require(self.site.has_l1 && self.site.has_node_hosts && self.site.can_use_table())
    }

    async fn ask(&mut self, (): ()) -> Result<Option<()>, CliError> {
        self.site.has_l1 &= !self.site.loses_l1_during_question;
        Ok((self.site.has_table || self.site.is_stopped()).then_some(()))
    }

    async fn confirm(&mut self, (): (), (): ()) -> Result<(), CliError> {
        Ok(())
    }

    async fn close(&mut self, (): ()) -> Result<(), CliError> {
        self.effect(|site| (site.has_begun_move, site.awaits_creation) = (true, !site.has_table))?;
        self.effect(|site| site.is_locked = site.has_table)
    }

    async fn check_still_closed(&mut self) -> Result<(), CliError> {
        require(self.site.is_locked || self.site.is_stopped())
    }

    async fn hand_over(&mut self, (): ()) -> Result<(), CliError> {
        if !self.site.has_table {
            return self.for_each_node(|node| node.files = NodeFiles::OfOllin);
        }
        require(self.site.has_database && self.site.log == LogState::Empty)?;
        self.effect(|site| site.log = LogState::Imported)
    }

    async fn create(&mut self, (): ()) -> Result<(), CliError> {
        require(self.site.has_l1 && self.site.log != LogState::Created)?;
        self.effect(|site| (site.log, site.floor, site.awaits_creation) = (LogState::Created, site.slot + 1, false))
    }

    async fn deliver(&mut self) -> Result<(), CliError> {
        require(self.site.has_quorum)?;
        self.for_each_node(|node| node.files = NodeFiles::OfOllin)
    }
}

struct ModelWayBack<'a, 'b> {
    run: &'a mut ModelRun<'b>,
    first: BackStep,
}

impl WayBackSteps for ModelWayBack<'_, '_> {
    type Checked = ();
    /// The last slot, if the cluster was created.
    type Ended = Option<u64>;
    type Cleared = ();

    async fn check(&mut self) -> Result<(), CliError> {
        let site = &*self.run.site;
        let plan = match WayBackPlan::of(&site.plan_facts(self.first)) {
            Ok(plan) => plan,
            Err(NoPlan::Refused(refusal)) => return Err(refusal.into()),
            Err(NoPlan::Needs(inquiry)) => panic!("the model has no answer to {inquiry:?}"),
        };
        // The trials of the plan need the table, and L1 for a release.
        require(site.can_use_table() && (site.has_l1 || !plan.releases_keys))
    }

    async fn confirm(&mut self, (): ()) -> Result<(), CliError> {
        Ok(())
    }

    async fn record(&mut self, (): ()) -> Result<(), CliError> {
        let first = RecordModel { was_created: self.run.site.log == LogState::Created, last_slot: None, is_cleared: false };
        self.run
            .effect(|site| site.record = site.record.filter(|record| record.was_created == first.was_created).or(Some(first)))?;
        self.run.for_each_node(|node| node.has_record = true)
    }

    async fn end_signing(&mut self, (): ()) -> Result<Option<u64>, CliError> {
        let save = |site: &mut SiteModel| site.record.iter_mut().for_each(|record| record.last_slot = site.last_slot);
        if self.run.site.log != LogState::Created {
            self.run.retire_replicas()?;
        } else if self.run.site.has_quorum {
            if self.run.site.last_slot.is_none() {
                self.run.effect(save)?;
                self.run.effect(|site| site.last_slot = Some(site.floor.max(site.slot + 1)))?;
            }
            self.run.effect(save)?;
        }
        let site = &*self.run.site;
        let recorded = site.record.and_then(|record| record.last_slot);
        Ok(recorded.map(|last| {
            if site.has_quorum || site.record.is_some_and(|record| record.is_cleared) { last } else { last.max(site.slot + 1) }
        }))
    }

    async fn clear(&mut self, last_slot: Option<u64>) -> Result<(), CliError> {
        if self.run.site.has_table {
            return self.run.effect(|site| (site.is_locked, site.minimum_slot) = (false, last_slot.unwrap_or(site.minimum_slot)));
        }
        while last_slot.is_some_and(|last| self.run.site.slot <= last) {
            require(self.run.site.has_l1)?;
            self.run.effect(|site| site.slot += 1)?;
        }
        Ok(())
    }

    async fn deliver(&mut self, (): ()) -> Result<(), CliError> {
        self.run.effect(|site| site.record.iter_mut().for_each(|record| record.is_cleared = true))?;
        self.run.for_each_node(|node| (node.files, node.is_delivered) = (NodeFiles::OfWayBack, true))
    }
}
