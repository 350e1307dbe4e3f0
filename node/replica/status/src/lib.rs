//! Gathers this replica's view of the cluster into the status that the HTTP ports serve.
//!
//! [`StatusFeed`] reads the [`StatusSources`] four times a second, derives the warnings, and publishes the result on the channels
//! in [`Feeds`]. `ollin-judgement` draws the conclusions, and [`StatusGauges`] shows some of them as metrics.
//!
//! This crate only reads the other parts of the replica. It never shows a claim of the current slot (rule R25). `ollin-schema`
//! defines the status document, and `ollin-rpc` serves it.

mod attester_list;
mod attester_metrics;
mod attesters;
mod balances;
mod busy_host;
mod catch_up;
mod certificates;
mod clock;
mod committee;
mod dns;
mod failover;
mod gauges;
mod held_keys;
mod key_comparison;
mod key_exchange;
mod keys;
mod members;
mod next_duties;
mod nodes;
mod official;
mod p2p;
mod publishers;
mod releases;
mod rewards;
mod rollup;
mod slashing;
mod stake;
mod transactions;
mod warnings;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_archive_copy::CopyStatus;
use ollin_archiver::{ArchiverHandle, ArchiverView, SlotLookup};
use ollin_consensus::{
    ClusterFile, ClusterView, ForeignSignature, MemberKind, Role, SetupPhase, SigningLog, Slowness, SupportedRules,
};
use ollin_doppelganger::OtherSigners;
use ollin_drop_in::PortActivity;
use ollin_duty_monitor::streak::{AttesterCountsFeed, LastDutiesFeed, StreakFeed};
use ollin_judgement::{Facts, ReplicaFacts, SigningOpinion};
use ollin_keystore::CertificateValidity;
use ollin_l1::L1Block;
use ollin_leader_policy::{ChainHandles, HealthReports, LeaderHistory, Stragglers, exchange_opinions};
use ollin_protocol::units::{L1BlockNumber, ReplicaId, Slot};
use ollin_rollup_connector::CanonicalRollup;
use ollin_schema::view::{
    ClusterPhase, ClusterStatus, DutyName, DutyState, FrozenAttester, L1Endpoint, L1Section, L2Tips, LeadershipSection,
    LogPosition, MemberStatus, P2pSection, RECENT_SLOTS, ReleasedSlot, ReplicaSection, RoleName, RollupSummary, RulesSection,
    SlotDuties, StatusWarning, WarningCode,
};
use ollin_sequencer::DraftSender;
use ollin_tcp::NameCache;
use ollin_votes::Votes;
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

pub use attesters::AttesterFeeds;
pub use certificates::read_certificate_dates;
use failover::FailoverWarnings;
pub use gauges::StatusGauges;
pub use p2p::P2pStatusView;
pub use transactions::TransactionsView;

/// The interval at which the status is gathered.
const GATHER_INTERVAL: Duration = Duration::from_millis(250);
/// The number of most recently finished slots whose duties are reread each time the status is gathered. A follower may still be
/// applying the log entries of those slots.
const SETTLING_SLOTS: u64 = 2;
/// The time after its start within which a replica has heard what the others know of the official nodes and of the keys.
/// The pace stretches it.
const START_GRACE: Duration = Duration::from_secs(8);

/// The parts of the replica from which the status is read.
pub struct StatusSources {
    pub log: SigningLog,
    /// The handles to L1 and the keystore. `None` on a witness without L1 settings, and if L1 has not been reachable since the
    /// start.
    pub chain: Option<ChainHandles>,
    /// The network's current rollup. The value is `None` until this replica has read the registry.
    pub canonical: watch::Receiver<Option<CanonicalRollup>>,
    pub archive_copy: watch::Receiver<CopyStatus>,
    /// The transaction pool and the executor. `None` unless this replica builds blocks.
    pub transactions: Option<TransactionsView>,
    /// The sender of block drafts, which records the slots that were unprotected. `None` unless this replica builds blocks.
    pub draft_sender: Option<DraftSender>,
    /// The handle to the votes. `None` unless this replica builds blocks.
    pub votes: Option<Votes>,
    /// The recent activity on the database port and the signer port. `None` if neither is configured.
    pub activity: Option<PortActivity>,
    pub has_signer_port: bool,
    pub signs_only: bool,
    /// True if L1 is configured but was not usable when this process started, and the log did not hold the rollup's parameters.
    pub started_without_l1: bool,
    /// True if other users could read a file of the keystore at the start. The file's name is left out, because the status
    /// warnings are public.
    pub is_keystore_exposed: bool,
    pub other_signers: OtherSigners,
    pub admission_warnings: watch::Receiver<Vec<StatusWarning>>,
    pub cluster_file: PathBuf,
    pub data_directory: PathBuf,
    pub certificates: Vec<CertificateValidity>,
    pub streak: StreakFeed,
    pub by_attester: AttesterCountsFeed,
    pub last_duties: LastDutiesFeed,
    pub reports: HealthReports,
    /// The view of the p2p network. `None` unless this replica has joined the network.
    pub peering: Option<P2pStatusView>,
    /// True if the settings enable p2p, even if the network has not started yet.
    pub wants_p2p: bool,
    pub leadership: watch::Receiver<LeadershipSection>,
}

impl StatusSources {
    /// Returns the file of the keys that the replicas have held. Without a signer port, all keys are on the nodes on purpose. A
    /// replica that has started without L1 has not opened its keystore, and cannot tell which keys it lacks.
    fn held_keys_file(&self) -> Option<PathBuf> {
        (self.has_signer_port && self.chain.is_some()).then(|| self.data_directory.join(held_keys::FILE))
    }
}

/// The channels from which the HTTP servers read the latest tips, status, readiness and metrics.
pub struct Feeds {
    pub l2_tips: watch::Receiver<L2Tips>,
    pub cluster: watch::Receiver<ClusterStatus>,
    pub ready: watch::Receiver<bool>,
    pub gauges: StatusGauges,
    pub attesters: AttesterFeeds,
}

/// A new status task, with the channels on which it publishes.
pub struct StartedStatusFeed {
    pub feed: StatusFeed,
    pub views: Feeds,
}

/// The task that gathers the status at a fixed interval and publishes it to the HTTP servers.
pub struct StatusFeed {
    sources: StatusSources,
    started: Instant,
    started_ms: u64,
    l2_tips: watch::Sender<L2Tips>,
    cluster: watch::Sender<ClusterStatus>,
    ready: watch::Sender<bool>,
    found: Findings,
    landed: BTreeMap<Slot, L1BlockNumber>,
    released: BTreeMap<Slot, Vec<DutyName>>,
    leadership: LeaderHistory,
    stragglers: Stragglers,
    failover: FailoverWarnings,
    dns: dns::DnsWarning,
}

/// The latest results of the loops that run beside the gathering.
#[derive(Clone, Default)]
struct Findings {
    balances: watch::Sender<balances::Balances>,
    listed: watch::Sender<Option<ClusterFile>>,
    committee_warning: watch::Sender<Option<StatusWarning>>,
    slashing: watch::Sender<slashing::SlashingReports>,
    forecasts: watch::Sender<next_duties::Forecasts>,
    stake: watch::Sender<stake::Stakes>,
    wrong_coinbases: watch::Sender<Vec<ollin_schema::view::CheckpointReward>>,
    keys: watch::Sender<key_comparison::KeyComparison>,
    held_keys: watch::Sender<held_keys::HeldKeys>,
    own_opinion: watch::Sender<SigningOpinion>,
    other_opinions: watch::Sender<BTreeMap<ReplicaId, SigningOpinion>>,
}

impl StatusFeed {
    /// Creates the task and gathers the status once, so that the returned channels never hold an empty status.
    pub fn start(sources: StatusSources) -> StartedStatusFeed {
        let (l2_tips, l2_tips_view) = watch::channel(L2Tips::default());
        let (cluster, cluster_view) = watch::channel(ClusterStatus::default());
        let (ready, ready_view) = watch::channel(false);
        let gauges = StatusGauges {
            status: cluster_view.clone(),
            streak: sources.streak.clone(),
            certificates: sources.certificates.clone(),
            keystore: sources.chain.as_ref().map(|chain| chain.keystore.clone()),
            reads_l1_since: (sources.chain.is_some() || sources.started_without_l1).then(Instant::now),
        };
        let held_keys = sources.held_keys_file().map(|path| held_keys::HeldKeys::load(&path)).unwrap_or_default();
        let mut feed = Self {
            sources,
            started: Instant::now(),
            started_ms: now_ms(),
            l2_tips,
            cluster,
            ready,
            found: Findings { held_keys: watch::Sender::new(held_keys), ..Findings::default() },
            landed: BTreeMap::new(),
            released: BTreeMap::new(),
            leadership: LeaderHistory::default(),
            stragglers: Stragglers::default(),
            failover: FailoverWarnings::default(),
            dns: dns::DnsWarning::default(),
        };
        feed.gather();
        let attesters = AttesterFeeds {
            log: feed.sources.log.clone(),
            status: cluster_view.clone(),
            counts: feed.sources.by_attester.clone(),
            stakes: feed.found.stake.subscribe(),
            keys: feed.found.keys.subscribe(),
            held_keys: feed.found.held_keys.subscribe(),
            other_signers: feed.sources.other_signers.clone(),
            keystore: gauges.keystore.clone(),
        };
        StartedStatusFeed {
            feed,
            views: Feeds { l2_tips: l2_tips_view, cluster: cluster_view, ready: ready_view, gauges, attesters },
        }
    }

    /// Gathers the status periodically until `shutdown`.
    pub async fn run(self, shutdown: CancellationToken) {
        let (chain, log, found) = (self.sources.chain.clone(), self.sources.log.clone(), self.found.clone());
        let keystore = chain.as_ref().map(|chain| chain.keystore.clone());
        let of_nodes = chain.clone().filter(|_| self.sources.has_signer_port);
        let (keys, held_keys_file) = (found.keys.subscribe(), self.sources.held_keys_file());
        // Run the loops concurrently, so that an unresponsive L1 does not delay the status.
        tokio::select! {
            () = balances::watch_native(chain.clone(), log.clone(), found.balances.clone()) => {}
            () = balances::watch_official(of_nodes, log.clone(), found.balances) => {}
            () = members::read_cluster_file(self.sources.cluster_file.clone(), found.listed) => {}
            () = committee::watch(chain.clone(), log.clone(), self.sources.wants_p2p, found.committee_warning) => {}
            () = slashing::watch(chain.clone(), log.clone(), found.slashing) => {}
            () = next_duties::watch(chain.clone(), found.forecasts) => {}
            () = stake::watch(chain.clone(), log.clone(), found.stake) => {}
            () = rewards::watch(chain.clone(), log.clone(), found.wrong_coinbases) => {}
            () = key_exchange::run(log.clone(), keystore, found.keys) => {}
            () = held_keys::watch((log.clone(), chain), keys, held_keys_file, found.held_keys) => {}
            () = exchange_opinions(log, START_GRACE, found.own_opinion.subscribe(), found.other_opinions) => {}
            () = self.gather_until(shutdown) => {}
        }
    }

    async fn gather_until(mut self, shutdown: CancellationToken) {
        let mut tick = tokio::time::interval(GATHER_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut role = self.sources.log.role();
        loop {
            tokio::select! {
                () = shutdown.cancelled() => return,
                _ = tick.tick() => {}
                // A change of role is shown at once, without waiting for the next tick.
                Ok(()) = role.changed() => {}
            }
            self.gather();
        }
    }

    fn gather(&mut self) {
        let archiver = self.archiver().map(|archiver| archiver.view().borrow().clone());
        let archiver = archiver.as_deref();
        let view = self.sources.log.view();
        let role = *self.sources.log.role().borrow();
        let head = self.head().map(|head| head.timestamp);
        let schedule = self.sources.chain.as_ref().map(|chain| chain.rollup.schedule());
        self.note_released(head.and_then(|head| schedule?.slot_at(head)));
        if let Some(archiver) = archiver {
            self.note_landed(archiver);
        }
        // Work on a slot starts before its first L1 block, so the current leader is credited with the slot of the next L1
        // block.
        let led = head.and_then(|head| schedule?.slot_of_next_block(head));
        self.leadership.note(now_ms(), led, view.leader, view.term.get());
        if let Some(leader) = view.leader.filter(|leader| self.cluster.borrow().leader != Some(*leader)) {
            tracing::info!(%leader, term = %view.term, "the cluster has a new leader");
        }
        let slowness = self.sources.log.leadership().slowness();
        let mut status = self.status(&view, role, archiver, &slowness);
        self.found.balances.borrow().add_to(&mut status);
        catch_up::add_to(&mut status, archiver, &self.sources.archive_copy.borrow());
        status.warnings.extend(self.sources.streak.borrow().and_then(|streak| streak.warning()));
        let failover = self.failover.poll(&status, self.sources.reports.is_unreached(), Instant::now());
        status.warnings.extend(failover);
        let others = Vec::from_iter(view.members.iter().filter(|member| member.id != view.replica));
        status.warnings.extend(self.dns.poll(NameCache::system(), &others, Instant::now()));
        status.warnings.extend(failover::path_warning(&self.sources.reports.network()));
        members::add_warnings(&mut status, &view, &mut self.stragglers, self.found.listed.borrow().as_ref());
        status.warnings.extend(rollup::warning(&self.sources, &self.cluster.borrow().warnings));
        status.warnings.extend(self.found.committee_warning.borrow().clone());
        for report in self.found.slashing.borrow().values() {
            status.warnings.extend(report.warnings.iter().map(|(_, warning)| warning.clone()));
        }
        status.warnings.extend(self.sources.peering.iter().flat_map(|peering| peering.warnings(&view)));
        status.warnings.extend(self.sources.votes.iter().flat_map(|votes| votes.warnings()));
        status.warnings.extend(releases::warnings(&view));
        if let Some(section) =
            status.official_nodes.as_ref().filter(|_| view.phase == SetupPhase::Open && self.sources.activity.is_some())
        {
            status.warnings.extend(official::warnings(section, now_ms()));
        }
        if let Some((activity, chain)) = self.sources.activity.as_ref().zip(self.sources.chain.as_ref()) {
            activity.set_l1_checkpoints(nodes::l1_checkpoints(chain));
        }
        if let Some(activity) = self.sources.activity.as_ref().map(PortActivity::snapshot) {
            status.warnings.extend(official::login_warnings(&activity));
            official::add_login_mismatches(&mut status, &activity);
            nodes::add_to(&mut status, &activity, &self.found.stake.borrow());
        }
        status.warnings.extend(keys::warnings(&self.sources));
        self.found.keys.borrow().add_to(&mut status, Instant::now());
        status.warnings.extend(certificates::warnings(&self.sources.certificates));
        status.warnings.extend(self.sources.chain.iter().flat_map(clock::warnings));
        status.advice.extend(self.sources.chain.iter().filter_map(|chain| certificates::signer_advice(&chain.keystore)));
        status.advice.extend(rewards::advice(&status.wrong_coinbases));
        status.advice.extend(status.stake.iter().flat_map(stake::advice));
        if let Some(section) = &mut status.official_nodes {
            section.advice.append(&mut status.advice);
            status.advice.clone_from(&section.advice);
        }
        busy_host::replace_warnings(&mut status, &slowness);
        let keyless = self.keyless_attesters(&status);
        let lost_keys = keyless.intersection(&self.found.held_keys.borrow().attesters).copied().collect();
        let facts = ReplicaFacts {
            retired_founders: view.retired_founders,
            has_just_started: self.started.elapsed() < self.sources.log.pace().stretch(START_GRACE),
            waits_after_boot: self.sources.log.remaining_wait_after_boot().is_some(),
            keyless,
            lost_keys,
            others: self.found.other_opinions.borrow().clone(),
        };
        // The record of the nodes may be as old as this replica's last run.
        status.warnings.retain(|warning| !facts.has_just_started || warning.code != WarningCode::NodeSilent);
        self.found.own_opinion.send_replace(ollin_judgement::conclude(&mut status, facts));
        let is_read = archiver.is_none_or(|archiver| archiver.fault.is_none() && archiver.synced_at.is_some());
        let ready = view.phase == SetupPhase::Open && view.halted.is_none() && is_read && !Facts::of(&status).has_stale_chain();
        metrics::gauge!("ollin_role_active").set(if role.active_term().is_some() { 1.0 } else { 0.0 });
        metrics::gauge!("ollin_log_live_duties").set(self.sources.log.live_duties() as f64);
        self.l2_tips.send_replace(status.l2_tips);
        self.ready.send_replace(ready);
        self.cluster.send_replace(status);
    }

    /// Returns the attesters in use with whose keys no replica is known to sign.
    fn keyless_attesters(&self, status: &ClusterStatus) -> BTreeSet<Address> {
        // Both lists are sorted, so one pass compares them.
        let listed = self.found.keys.borrow().listed();
        let mut listed = listed.iter().peekable();
        let mut is_listed = |attester: &Address| {
            while listed.next_if(|other| *other < attester).is_some() {}
            listed.peek() == Some(&attester)
        };
        // The lists are up to two seconds old, and empty at the start.
        let signs_here = |attester: &Address| {
            let keystore = self.sources.chain.as_ref().map(|chain| &chain.keystore);
            keystore.is_some_and(|keystore| keystore.holds(attester) && keystore.signer_fault(attester).is_none())
        };
        status.attesters.iter().filter(|attester| !is_listed(attester) && !signs_here(attester)).copied().collect()
    }

    fn archiver(&self) -> Option<&ArchiverHandle> {
        self.sources.chain.as_ref()?.archiver.as_ref()
    }

    fn head(&self) -> Option<L1Block> {
        self.sources.chain.as_ref()?.head.latest()
    }

    fn note_landed(&mut self, archiver: &ArchiverView) {
        if let Some(tip) = archiver.tip.slot.filter(|slot| !self.landed.contains_key(slot))
            && let Some(store) = self.archiver().cloned()
        {
            // Check every recent slot, because the archiver may have read several checkpoints in one pass over L1.
            for slot in self.released.keys().copied().chain([tip]) {
                if let Ok(SlotLookup::Checkpoint(checkpoint)) = store.checkpoint_in(slot) {
                    self.landed.insert(slot, checkpoint.l1_block);
                }
            }
        }
        // Forget the slots whose checkpoints a reorg or a prune has removed.
        self.landed.retain(|landed, _| archiver.tip.slot.is_some_and(|tip| *landed <= tip));
        while self.landed.len() > RECENT_SLOTS {
            self.landed.pop_first();
        }
    }

    fn status(&self, view: &ClusterView, role: Role, archiver: Option<&ArchiverView>, slowness: &Slowness) -> ClusterStatus {
        let l1 = self.l1_section();
        let leadership = self.sources.leadership.borrow().clone();
        let member_timeout = Duration::from_millis(leadership.timers.member_timeout_ms());
        let leads = view.leader == Some(view.replica);
        let StatusSources { chain, log, .. } = &self.sources;
        let next_duties =
            chain.as_ref().map(|chain| next_duties::section(chain, log, &self.found.forecasts.borrow())).unwrap_or_default();
        let rollups = rollup::summaries(&self.sources);
        let last_duties = self.sources.last_duties.borrow().iter().map(|duties| with_time(*duties, &rollups)).collect();
        ClusterStatus {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            cluster_id: Some(view.cluster_id.clone()),
            phase: if view.phase == SetupPhase::Open { ClusterPhase::Open } else { ClusterPhase::Sealed },
            health: Default::default(),
            diagnosis: Vec::new(),
            signing: Default::default(),
            spare_hosts: None,
            rules: RulesSection { version: view.rules.get(), supported: versions(view.supported) },
            replica: ReplicaSection {
                id: view.replica,
                raft_id: view.raft_id.get(),
                role: role_name(view, leads),
                duty_state: match role {
                    Role::Standby => DutyState::Standby,
                    Role::CatchingUp { .. } => DutyState::CatchingUp,
                    Role::Active { .. } => DutyState::Active,
                },
                started_ms: self.started_ms,
                signs_only: self.sources.signs_only,
            },
            leader: view.leader,
            term: view.term.get(),
            log: LogPosition {
                last: view.last_log.map(|index| index.get()),
                committed: view.committed.map(|index| index.get()),
                applied: view.applied.map(|index| index.get()),
            },
            floor: view.floor,
            closed: view.closed,
            watermark: view.watermark,
            rollups,
            members: members(view, member_timeout),
            unreachable_members: Vec::new(),
            attesters: unreleased_attesters(log),
            pending_releases: self.pending_releases(),
            keys: None,
            warnings: self.warnings(view, archiver, &l1, slowness),
            advice: Vec::new(),
            remedies: BTreeMap::new(),
            l1,
            l2_tips: archiver.map(|archiver| ollin_rpc::l2_tips(archiver.tips)).unwrap_or_default(),
            catch_up: None,
            transactions: self.sources.transactions.as_ref().map(|transactions| transactions.section(now_ms())),
            official_nodes: official::section(&self.sources.log, self.sources.chain.as_ref(), self.sources.activity.as_ref()),
            search_progress: self.sources.chain.as_ref().map(|chain| chain.signers.progress()).unwrap_or_default(),
            votes: self.sources.votes.as_ref().map(Votes::status),
            slashing: self.found.slashing.borrow().values().map(|report| report.section.clone()).collect(),
            wrong_coinbases: self.found.wrong_coinbases.borrow().clone(),
            stake: self.found.stake.borrow().section.clone(),
            next_duties: Some(next_duties),
            last_duties,
            publishers: Vec::new(),
            native_publishers: self.found.balances.borrow().native_publishers(log, chain.as_ref()),
            released: self.released(),
            halted: view.halted.clone(),
            frozen: view.frozen.iter().map(frozen).collect(),
            p2p: self.p2p_section(),
            last_failover: self.leadership.last_change(),
            leadership,
        }
    }

    /// Counts the released attesters whose last slot has not ended. A replica that does not know the rollup's schedule counts all.
    fn pending_releases(&self) -> usize {
        let StatusSources { chain, log, .. } = &self.sources;
        // A witness reads no L1. The length of L1's slots has no effect on the end of a slot of the rollup.
        let recorded = || Some(log.rollup_parameters()?.schedule(0));
        let schedule = chain.as_ref().map(|chain| chain.rollup.schedule()).or_else(recorded);
        let now = ollin_clock::now().as_secs();
        let last_slots = log.attesters().into_iter().filter_map(|(_, state)| state.released);
        last_slots.filter(|last| schedule.is_none_or(|schedule| now < schedule.slot_end(*last))).count()
    }

    /// Records which kinds of duties were claimed in the most recently finished slots. Claims of the `current` slot are never
    /// shown (rule R25).
    fn note_released(&mut self, current: Option<Slot>) {
        let Some(current) = current else { return };
        for slot in (1..=SETTLING_SLOTS).map(|ago| current.saturating_sub(ago)).filter(|slot| *slot < current) {
            let mut kinds: Vec<_> = self.sources.log.duties_in_slot(slot).iter().map(|duty| duty.kind.name()).collect();
            kinds.sort_unstable();
            kinds.dedup();
            if !kinds.is_empty() {
                self.released.insert(slot, kinds);
            }
        }
        while self.released.len() > RECENT_SLOTS {
            self.released.pop_first();
        }
    }

    fn released(&self) -> Vec<ReleasedSlot> {
        let row = |(slot, kinds): (&Slot, &Vec<DutyName>)| ReleasedSlot {
            slot: *slot,
            kinds: kinds.clone(),
            landed_l1_block: self.landed.get(slot).copied(),
            led_by: self.leadership.of_slot(*slot),
            protection: self.sources.draft_sender.as_ref().and_then(|sender| sender.protection(*slot)),
        };
        self.released.iter().map(row).collect()
    }

    fn p2p_section(&self) -> P2pSection {
        let reason = match &self.sources {
            StatusSources { peering: Some(peering), .. } => return peering.section(),
            StatusSources { wants_p2p: true, .. } => "it starts once L1 has answered",
            StatusSources { transactions: None, started_without_l1: false, .. } => {
                "this replica builds no blocks, and needs no peers"
            }
            StatusSources { .. } => "P2P_ENABLED is off: this replica follows and publishes through L1 only",
        };
        P2pSection { reason: Some(reason.to_owned()), ..P2pSection::default() }
    }

    fn l1_section(&self) -> L1Section {
        let endpoints = self.sources.chain.as_ref().map(|chain| chain.rollup.endpoints()).unwrap_or_default();
        let endpoints = endpoints.into_iter().map(|endpoint| L1Endpoint {
            url: Some(endpoint.url_redacted),
            healthy: endpoint.healthy,
            head: endpoint.head,
            error: endpoint.last_error,
        });
        let head = self.head();
        let skew = head.map(|head| i64::try_from(now_ms() / 1000).unwrap_or(i64::MAX).saturating_sub_unsigned(head.timestamp));
        L1Section {
            endpoints: endpoints.collect(),
            head: head.map(|head| head.number),
            head_timestamp: head.map(|head| head.timestamp),
            clock_skew_s: skew,
        }
    }
}

fn unreleased_attesters(log: &SigningLog) -> Vec<Address> {
    log.attesters().into_iter().filter(|(_, state)| state.released.is_none()).map(|(address, _)| address).collect()
}

fn with_time(duties: SlotDuties, rollups: &[RollupSummary]) -> SlotDuties {
    let rollup = rollups.iter().find(|rollup| duties.rollup.is_none_or(|later| later == rollup.address));
    let start =
        |rollup: &RollupSummary| rollup.slot_duration_s?.checked_mul(duties.slot.get())?.checked_add(rollup.genesis_time?);
    SlotDuties { slot_starts_at: rollup.and_then(start), ..duties }
}

fn role_name(view: &ClusterView, leads: bool) -> RoleName {
    let voter = view.members.iter().any(|member| member.raft_id == view.raft_id && member.voter);
    match (leads, voter) {
        (true, _) => RoleName::Leader,
        (false, true) => RoleName::Follower,
        (false, false) => RoleName::Learner,
    }
}

fn versions(supported: SupportedRules) -> (u16, u16) {
    (supported.oldest().get(), supported.newest().get())
}

fn frozen(evidence: &ForeignSignature) -> FrozenAttester {
    let ForeignSignature { duty, root, seen } = evidence;
    let kind = duty.kind.name();
    FrozenAttester { attester: duty.attester, slot: duty.slot, kind, root: *root.get(), seen: seen.to_string() }
}

fn members(view: &ClusterView, timeout: Duration) -> Vec<MemberStatus> {
    let leads = view.leader == Some(view.replica);
    let answers = |member: &ollin_consensus::MemberView| member.last_answer.is_some_and(|ago| ago < timeout);
    let member = |member: &ollin_consensus::MemberView| MemberStatus {
        id: member.id,
        raft_id: member.raft_id.get(),
        address: Some(member.address.clone()),
        voter: member.voter,
        witness: member.kind == MemberKind::Witness,
        reachable: if member.raft_id == view.raft_id { Some(true) } else { leads.then(|| answers(member)) },
        condition: member.sign.as_ref().and_then(members::condition),
        rules: member.program.as_ref().map(|program| versions(program.rules)),
        version: member.program.as_ref().and_then(|program| program.version.clone()),
        lag: member.lag,
        ..MemberStatus::default()
    };
    view.members.iter().map(member).collect()
}

fn now_ms() -> u64 {
    let since = ollin_clock::now();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
