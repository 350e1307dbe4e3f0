//! Reduces the status to the parts that a reader without the admin key may see.
//!
//! Each function names every field and uses no `..`, so that the author of a new field must choose whether it is public.

use alloy_primitives::{hex, keccak256};

use super::{
    AttestersWithoutNode, ClusterHealth, ClusterStatus, KnownNode, L1Endpoint, L1Section, MemberStatus, MessageAudience,
    NativePublisher, OfficialNodesSection, SlashingSection, SlashingTarget, StatusWarning,
};

impl ClusterStatus {
    /// Returns the status for the public port, without replica addresses, endpoint URLs, error texts and the attesters that
    /// slashing votes name.
    pub fn summary(&self) -> Self {
        let warnings = public_warnings(&self.warnings);
        let hide = |reason: &String| {
            let quoted = self.warnings.iter().position(|warning| warning.to_string() == *reason);
            quoted.map_or_else(|| reason.clone(), |index| warnings[index].to_string())
        };
        Self {
            version: self.version.clone(),
            cluster_id: self.cluster_id.clone(),
            phase: self.phase.clone(),
            health: ClusterHealth { verdict: self.health.verdict, reasons: self.health.reasons.iter().map(hide).collect() },
            diagnosis: self.diagnosis.clone(),
            signing: self.signing.clone(),
            spare_hosts: self.spare_hosts,
            rules: self.rules,
            replica: self.replica.clone(),
            leader: self.leader,
            term: self.term,
            log: self.log,
            floor: self.floor,
            closed: self.closed,
            watermark: self.watermark,
            rollups: self.rollups.clone(),
            search_progress: self.search_progress.clone(),
            members: self.members.iter().map(public_member).collect(),
            unreachable_members: self.unreachable_members.clone(),
            attesters: self.attesters.clone(),
            pending_releases: self.pending_releases,
            keys: self.keys.clone(),
            l1: public_l1(&self.l1),
            l2_tips: self.l2_tips,
            catch_up: self.catch_up,
            transactions: self.transactions,
            official_nodes: self.official_nodes.as_ref().map(public_official_nodes),
            votes: self.votes.clone(),
            slashing: self.slashing.iter().map(public_slashing).collect(),
            stake: None,
            wrong_coinbases: Vec::new(),
            next_duties: None,
            last_duties: self.last_duties.clone(),
            publishers: self.publishers.clone(),
            native_publishers: Vec::new(),
            released: self.released.clone(),
            halted: self.halted.clone(),
            frozen: self.frozen.clone(),
            warnings,
            remedies: self.remedies.clone(),
            advice: public_warnings(&self.advice),
            p2p: self.p2p.clone(),
            last_failover: self.last_failover,
            leadership: self.leadership.clone(),
        }
    }

    /// Returns the status for a reader with the metrics key, which adds the coming duties, the replicas' addresses, the nodes'
    /// names and the publishers' transactions to the summary.
    pub fn for_monitoring(&self) -> Self {
        let mut shown = Self { next_duties: self.next_duties.clone(), members: self.members.clone(), ..self.summary() };
        shown.native_publishers = self.native_publishers.iter().map(NativePublisher::for_monitoring).collect();
        shown.next_duties.iter_mut().flat_map(|next| &mut next.rollups).for_each(|rollup| rollup.error = None);
        if let Some((shown, full)) = shown.official_nodes.as_mut().zip(self.official_nodes.as_ref()) {
            shown.liveness = full.liveness.iter().map(|known| KnownNode { login: None, ..known.clone() }).collect();
        }
        shown
    }
}

fn public_member(member: &MemberStatus) -> MemberStatus {
    MemberStatus {
        id: member.id,
        raft_id: member.raft_id,
        voter: member.voter,
        witness: member.witness,
        reachable: member.reachable,
        condition: member.condition.clone(),
        state: member.state.clone(),
        reason: member.reason.clone(),
        rules: member.rules,
        lag: member.lag,
        version: member.version.clone(),
        address: None,
    }
}

fn public_l1(l1: &L1Section) -> L1Section {
    let public = |endpoint: &L1Endpoint| L1Endpoint { healthy: endpoint.healthy, head: endpoint.head, url: None, error: None };
    L1Section {
        head: l1.head,
        head_timestamp: l1.head_timestamp,
        clock_skew_s: l1.clock_skew_s,
        endpoints: l1.endpoints.iter().map(public).collect(),
    }
}

/// Leaves out whatever names a node. The refusals also quote clients' input and addresses.
fn public_official_nodes(section: &OfficialNodesSection) -> OfficialNodesSection {
    let without_attesters = |without: &AttestersWithoutNode| AttestersWithoutNode {
        count: without.count,
        on_committee: without.on_committee,
        rollups: without.rollups.clone(),
        attesters: Vec::new(),
    };
    OfficialNodesSection {
        family: section.family,
        ports_open: section.ports_open,
        lacks_leader: section.lacks_leader,
        asked_early_ms: section.asked_early_ms,
        looks_for_foreign: section.looks_for_foreign,
        releases: section.releases.clone(),
        database: section.database.clone(),
        attesters: section.attesters.clone(),
        closed_because: section.closed_because.clone(),
        reaching_logins: section.reaching_logins.iter().map(|login| hex::encode(&keccak256(login)[..8])).collect(),
        liveness: section.liveness.iter().map(public_node).collect(),
        without_node: section.without_node.as_ref().map(without_attesters),
        advice: public_warnings(&section.advice),
        nodes: Vec::new(),
        drained: Vec::new(),
        standby: Vec::new(),
        refusals: Vec::new(),
    }
}

fn public_node(known: &KnownNode) -> KnownNode {
    KnownNode {
        alive: known.alive,
        drained: known.drained,
        period_s: known.period_s,
        peers: known.peers,
        rollups: known.rollups.clone(),
        problem: known.problem.clone(),
        problem_code: known.problem_code.clone(),
        node: None,
        login: None,
        heard_at: None,
    }
}

fn public_slashing(section: &SlashingSection) -> SlashingSection {
    let public = |target: &SlashingTarget| SlashingTarget {
        round: target.round,
        stage: target.stage,
        epoch: target.epoch,
        amount: target.amount,
        votes: target.votes,
        quorum: target.quorum,
        executable_from: target.executable_from,
        expires_at: target.expires_at,
        payload: target.payload,
        attester: None,
    };
    SlashingSection {
        rollup: section.rollup,
        state: section.state,
        omitted: section.omitted,
        targets: section.targets.iter().map(public).collect(),
        error: None,
    }
}

fn public_warnings(warnings: &[StatusWarning]) -> Vec<StatusWarning> {
    let public = |StatusWarning { code, message }: &StatusWarning| {
        let is_private = code.meaning().audience == MessageAudience::AdminOnly;
        let hint = "the details need the admin key: give it with --api-key-file, or on the page";
        StatusWarning { code: code.clone(), message: if is_private { hint } else { message }.to_owned() }
    };
    warnings.iter().map(public).collect()
}
