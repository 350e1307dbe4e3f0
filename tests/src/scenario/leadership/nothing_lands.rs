//! Gives the replicas L1 endpoints that answer every query, but refuse or drop transactions. A leader must give way to a replica that
//! lands them, and leadership must settle if none does.

use anyhow::{Context, Result};
use ollin_schema::view::{ClusterStatus, NativePublisher};

use super::{others, status};
use crate::clock::now_ms;
use crate::failpoint::Failpoint;
use crate::l1_proxy::{L1Proxy, L1ProxyMode};
use crate::report::ScenarioOutcome;
use crate::scenario::SETTLE_TIMEOUT;
use crate::wait::until;
use crate::world::World;

/// The replicas' L1 endpoints, and the results so far.
struct Case<'a> {
    world: &'a mut World,
    /// Each replica's endpoint, with the replica's id.
    endpoints: Vec<(u64, L1Proxy)>,
    outcome: ScenarioOutcome,
}

pub(in crate::scenario) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut endpoints = Vec::new();
    for id in world.ids() {
        let endpoint = world.start_l1_proxy().await?;
        world.replica_mut(id).set_env("ETHEREUM_HOSTS", format!("{}/{}", endpoint.url(), L1ProxyMode::ECHOED_KEY));
        world.replica_mut(id).start()?;
        endpoints.push((id, endpoint));
    }
    world.create_cluster().await?;
    world.wait_for_first_checkpoint().await?;
    let mut case = Case { world, endpoints, outcome: ScenarioOutcome::new("nothing-lands", &[]) };
    case.leader_is_refused().await?;
    case.leader_is_dropped().await?;
    case.all_are_refused().await?;
    case.real_faults_do_not_wait().await?;
    Ok(case.outcome)
}

impl Case<'_> {
    async fn leader_is_refused(&mut self) -> Result<()> {
        let (leader, slot) = self.break_before_send(L1ProxyMode::RefuseSends).await?;
        let landed = self.world.wait_for_slot_result(slot).await?.is_some();
        self.outcome.check(format!("slot {slot} lands although the endpoint of replica {leader} refuses it"), landed);
        for id in self.world.ids() {
            let refusal = || async { self.publisher(id).await?.last_refusal.filter(|refusal| refusal.replica.get() == leader) };
            let message = until("the refusal in the status", SETTLE_TIMEOUT, refusal).await?.message.unwrap_or_default();
            let is_shown = message.contains("blobs") && !message.contains(L1ProxyMode::ECHOED_KEY);
            self.outcome.check(format!("replica {id} shows the refusal without the URL's key: {message}"), is_shown);
        }
        let public: ClusterStatus = self.world.replica(leader).public().get("/cluster/status").await?;
        self.outcome.check("a reader without a key sees no publisher's transactions", public.native_publishers.is_empty());
        self.set(&[leader], L1ProxyMode::Honest);
        Ok(())
    }

    async fn leader_is_dropped(&mut self) -> Result<()> {
        let (leader, slot) = self.break_before_send(L1ProxyMode::DropSends).await?;
        let [follower, _] = others(self.world, leader)?;
        let pending = || async { self.publisher(follower).await?.pending.filter(|one| one.slot.get() == slot)?.hash };
        let is_shown = until("the pending transaction", SETTLE_TIMEOUT, pending).await.is_ok();
        self.outcome.check(format!("replica {follower} shows the pending transaction of slot {slot}"), is_shown);
        let landed = self.world.wait_for_slot_result(slot + 1).await?.is_some();
        self.outcome.check(format!("the next slot lands after the endpoint of replica {leader} has dropped slot {slot}"), landed);
        self.set(&[leader], L1ProxyMode::Honest);
        Ok(())
    }

    async fn all_are_refused(&mut self) -> Result<()> {
        let first = self.world.wait_until_settled(SETTLE_TIMEOUT).await?;
        let term = status(self.world, first).await?.term;
        self.set(&self.world.ids(), L1ProxyMode::RefuseSends);
        self.world.wait_for_slot_end(self.world.clock().slot_now() + 3).await?;
        let leader = self.world.wait_until_settled(SETTLE_TIMEOUT).await?;
        let after = status(self.world, leader).await?;
        let decision = after.leadership.decision.unwrap_or_default();
        self.outcome.check(format!("leadership settles: replica {leader} {decision}"), decision.contains("given way once"));
        self.outcome.optional_check(format!("each gave way once: term {term} became {}", after.term), after.term == term + 3);
        self.set(&self.world.ids(), L1ProxyMode::Honest);
        self.world.wait_for_next_checkpoint(4).await.map(drop)
    }

    /// Checks that the earlier hand-overs have started no pause. A degraded leader would have to wait for 16 slots after them.
    async fn real_faults_do_not_wait(&mut self) -> Result<()> {
        let leader = self.world.wait_until_settled(SETTLE_TIMEOUT).await?;
        let started_ms = now_ms();
        // A lag of two blocks and 6 s makes a replica degraded, and one of 12 s makes it unable.
        self.set(&[leader], L1ProxyMode::Lag(8));
        let moved = self.world.wait_for_leader(Some(leader), self.world.clock().slots(3)).await;
        let took_ms = now_ms() - started_ms;
        self.outcome.check(format!("replica {leader} hands over for a lagging endpoint after {took_ms} ms"), moved.is_ok());
        self.set(&[leader], L1ProxyMode::Honest);
        Ok(())
    }

    /// Switches the leader's endpoint to `mode` between the record of an attempt and its sending. Returns the leader and the slot.
    async fn break_before_send(&mut self, mode: L1ProxyMode) -> Result<(u64, u64)> {
        self.world.wait_until_settled(SETTLE_TIMEOUT).await?;
        let (leader, slot) = self.world.hold_first_at(Failpoint::AttemptRecorded, self.world.clock().slots(4)).await?;
        self.set(&[leader], mode);
        self.world.replica(leader).failpoints().release(Failpoint::AttemptRecorded).context("the held leader")?;
        Ok((leader, slot))
    }

    fn set(&self, replicas: &[u64], mode: L1ProxyMode) {
        self.endpoints.iter().filter(|(id, _)| replicas.contains(id)).for_each(|(_, endpoint)| endpoint.set(mode));
    }

    /// Returns the publisher that has been refused or has a pending transaction, as the status of replica `id` shows it.
    async fn publisher(&self, id: u64) -> Option<NativePublisher> {
        let mut publishers = status(self.world, id).await.ok()?.native_publishers.into_iter();
        publishers.find(|publisher| publisher.pending.is_some() || publisher.last_refusal.is_some())
    }
}
