//! Cluster creation. An operator requests it explicitly and only once, while all replicas are running (safety rule R9).

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use futures::future::join_all;
use ollin_guard::interchange::{ImportRisk, Interchange};
use ollin_guard::{Binding, Guard, GuardCommand, SetupPhase, Usage};
use ollin_link::Lane;
use ollin_planted::{Fault, planted};
use ollin_protocol::units::Slot;

use super::{CreateError, SigningLog};
use crate::log_error::CommandError;
use crate::membership::Member;
use crate::primitives::incarnation::RaftId;
use crate::primitives::role::Role;
use crate::recovery::RecoveryStatus;
use crate::runtime;
use crate::transport::{FrameRequest, FrameResponse};

/// The total time allowed for creating a quick cluster.
const CREATE_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for one request to another replica during cluster creation. The replicas may have no pace yet, so it allows for a new
/// connection at the slowest one.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause during cluster creation before a failed step is retried, or before this replica asks again for leadership if another
/// replica was elected.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(200);

impl SigningLog {
    /// Creates the cluster that `cluster.json` describes. Makes its replicas the members, binds the chain, rollup and attesters,
    /// and opens the log for claims above `floor`. Call it on one replica while all replicas are running. An interrupted creation
    /// can be repeated on the same replica.
    ///
    /// # Errors
    /// [`CreateError`].
    pub async fn create_cluster(&self, binding: Binding, floor: Slot) -> Result<(), CreateError> {
        let deadline = self.creation_deadline();
        self.bind(binding, deadline).await?;
        let floor = if planted(Fault::CreationWithoutFloor) { Slot::new(0) } else { floor };
        self.apply_creation_step(GuardCommand::Open { floor }, deadline).await?;
        tracing::info!(%floor, "cluster created");
        Ok(())
    }

    /// Imports from an interchange file the duties that a previous cluster has signed. Before that, it makes the replicas of
    /// `cluster.json` the members, and binds the chain, rollup and attesters. The log stays sealed until
    /// [`SigningLog::create_cluster`] opens it, with a floor no lower than the file's stop line.
    ///
    /// # Errors
    /// [`CreateError`]. If it is [`CreateError::Import`], nothing was written.
    pub async fn import_duties(
        &self,
        binding: Binding,
        interchange: &Interchange,
        accepted: &BTreeSet<ImportRisk>,
    ) -> Result<(), CreateError> {
        let import = interchange.command(&binding, accepted)?;
        let deadline = self.creation_deadline();
        self.bind(binding, deadline).await?;
        self.apply_creation_step(import, deadline).await?;
        tracing::info!(duties = interchange.duties().len(), stop_line = %interchange.stop_line(), "duties imported");
        Ok(())
    }

    pub(super) fn creation_deadline(&self) -> Instant {
        runtime::now() + self.pace().stretch(CREATE_TIMEOUT)
    }

    /// Initializes Raft with the replicas of `cluster.json` as members, unless that is already done, and makes this replica the
    /// leader.
    pub(super) async fn initialize_members(&self, deadline: Instant) -> Result<(), CreateError> {
        let started = runtime::now();
        let own = self.inner.config.replica;
        if self.inner.state.read().guard().phase() == SetupPhase::Open {
            return Err(CreateError::Exists { replica: own });
        }
        let initialised = self.inner.raft.is_initialized().await;
        if !initialised.map_err(|error| CreateError::Raft { reason: error.to_string() })? {
            self.require_fresh_members().await?;
            self.assign_initial_raft_ids().await?;
            self.require_recovered(deadline).await?;
            let members = self.inner.shared.members();
            let initialised = self.inner.raft.initialize(members).await;
            initialised.map_err(|error| CreateError::Raft { reason: error.to_string() })?;
            tracing::info!("members initialised");
        }
        // Also wait when an interrupted creation is resumed. The store may be an older copy that lacks votes or entries that this
        // replica has acknowledged since (safety rule R6).
        self.require_recovered(deadline).await?;
        self.become_leader(started, deadline).await
    }

    /// Performs the first steps of cluster creation, up to and including binding the chain, rollup and attesters.
    pub(super) async fn bind(&self, binding: Binding, deadline: Instant) -> Result<(), CreateError> {
        let own = self.inner.config.replica;
        if binding.attesters.values().any(|usage| *usage == Usage::DropIn) {
            self.inner.state.read().require_family()?;
        }
        self.initialize_members(deadline).await?;
        let (phase, bound) = {
            let state = self.inner.state.read();
            (state.guard().phase(), state.guard().binding())
        };
        match phase {
            SetupPhase::Open => Err(CreateError::Exists { replica: own }),
            SetupPhase::Bound | SetupPhase::Imported if bound.as_ref() == Some(&binding) => Ok(()),
            // If a different binding already exists, the guard rejects this command and its error explains why.
            SetupPhase::Unbound | SetupPhase::Bound | SetupPhase::Imported => {
                self.apply_creation_step(GuardCommand::Bind(binding), deadline).await
            }
        }
    }

    /// Submits one guard command of the cluster creation and retries until it is applied. If the Raft term ends during the
    /// request, the outcome is unknown, so the guard's state is compared with the state that the command should produce. That
    /// state is predictable, because nothing else changes a sealed log.
    async fn apply_creation_step(&self, command: GuardCommand, deadline: Instant) -> Result<(), CreateError> {
        let started = runtime::now();
        let mut made = self.inner.state.read().guard().clone();
        made.apply(&command);
        loop {
            match self.command(command.clone(), deadline).await {
                Err(CommandError::Unknown { .. } | CommandError::NotLeader { .. }) if runtime::now() < deadline => {}
                applied => return Ok(applied?),
            }
            self.become_leader(started, deadline).await?;
            if let Some(settled) = self.creation_step_result(&made) {
                return settled;
            }
            // Pause before retrying, because each try adds a log entry. An active leader can keep failing, for example while its
            // disk is stalled.
            runtime::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Determines whether a guard command of the cluster creation took effect, by comparing the guard with `made`, the state that
    /// the command should produce. Returns `None` if the command was not applied.
    fn creation_step_result(&self, made: &Guard) -> Option<Result<(), CreateError>> {
        let state = self.inner.state.read();
        let guard = state.guard();
        if guard.phase() != SetupPhase::Open {
            return (guard == made).then_some(Ok(()));
        }
        // Once the log is open, any leader may change the guard immediately. Compare only the binding and the floor, which stay
        // the same.
        let opened = made.phase() == SetupPhase::Open && guard.binding() == made.binding() && guard.floor() == made.floor();
        Some(if opened { Ok(()) } else { Err(CreateError::Exists { replica: self.inner.config.replica }) })
    }

    async fn require_recovered(&self, deadline: Instant) -> Result<(), CreateError> {
        let recovery = &self.inner.shared.recovery;
        let mut memory = recovery.watch_status();
        let recovered = memory.wait_for(|memory| *memory != RecoveryStatus::Recovering);
        if runtime::timeout_at(deadline, recovered).await.is_err() {
            return Err(CreateError::Recovering { missing: self.inner.shared.recovery.missing().into_values().collect() });
        }
        Ok(())
    }

    /// Checks that every other replica responds and that none of them has a log. This prevents creating a cluster twice.
    pub(super) async fn require_fresh_members(&self) -> Result<(), CreateError> {
        let own = self.inner.shared.me.raft_id;
        let others = self.inner.shared.members().into_iter().filter(|(id, _)| *id != own);
        let greetings = others.map(|(id, member)| async move { (member, self.inner.client.hello(id, REQUEST_TIMEOUT).await) });
        for (member, answer) in join_all(greetings).await {
            let replica = member.name;
            match answer {
                Ok(answered) if answered.has_log => return Err(CreateError::Exists { replica }),
                Ok(_) => {}
                Err(_) if planted(Fault::CreationOfSome) => {}
                Err(error) => {
                    return Err(CreateError::Unreachable { replica, address: member.address, reason: error.to_string() });
                }
            }
        }
        Ok(())
    }

    /// Makes every initial member record its Raft id in its store. From then on, a wiped store can be recognized by its missing
    /// id (safety rule R6).
    async fn assign_initial_raft_ids(&self) -> Result<(), CreateError> {
        let own = self.inner.shared.me.raft_id;
        let others = self.inner.shared.members().into_iter().filter(|(id, _)| *id != own);
        let asked = others.map(|(id, member)| async move {
            (member, self.inner.client.call(id, Lane::Heartbeat, FrameRequest::Found, REQUEST_TIMEOUT).await)
        });
        for (Member { name: replica, address, .. }, answer) in join_all(asked).await {
            let unreachable = |reason| CreateError::Unreachable { replica, address: address.clone(), reason };
            match answer {
                Ok(FrameResponse::Found) => {}
                Ok(_) => return Err(unreachable("an unexpected response".to_owned())),
                Err(_) if planted(Fault::CreationOfSome) => {}
                Err(error) => return Err(unreachable(error.to_string())),
            }
        }
        self.inner.enlistment.adopt_founder_id().map_err(|error| CreateError::Raft { reason: error.to_string() })
    }

    /// Waits until this replica is the active leader, and requests a hand-over if another replica was elected. Also returns once
    /// the log is open, because the creation is then finished.
    async fn become_leader(&self, started: Instant, deadline: Instant) -> Result<(), CreateError> {
        let mut role = self.inner.role.clone();
        let stopped = |error: String| CreateError::Raft { reason: error };
        loop {
            let acts = matches!(*role.borrow_and_update(), Role::Active { .. });
            if acts || self.inner.state.read().guard().phase() == SetupPhase::Open {
                return Ok(());
            }
            if let Some(reason) = self.inner.shared.halt.reason() {
                return Err(CommandError::Halted { reason }.into());
            }
            let leader = self.view().leader;
            if runtime::now() >= deadline {
                return Err(CreateError::NotElected { waited_ms: runtime::elapsed_ms(started), leader });
            }
            match leader {
                // During cluster creation, every replica's Raft id equals its name.
                Some(leader) if leader != self.inner.config.replica => {
                    let asked = self
                        .inner
                        .client
                        .call(RaftId::of_founder(leader), Lane::Heartbeat, FrameRequest::Yield, REQUEST_TIMEOUT)
                        .await;
                    if let Err(error) = asked {
                        tracing::debug!(%error, "the leader did not hand over");
                    }
                }
                None if self.inner.shared.recovery.may_campaign() => {
                    self.inner.raft.trigger().elect(true).await.map_err(|error| stopped(error.to_string()))?;
                }
                Some(_) | None => {}
            }
            // Check again when the role changes, or after the poll interval at the latest.
            drop(runtime::timeout(self.pace().extend(RETRY_INTERVAL), role.changed()).await);
        }
    }
}
