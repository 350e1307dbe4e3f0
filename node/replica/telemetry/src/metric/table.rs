//! The tables of all metrics, in the manual's order. Links in the descriptions are relative to the folder `docs`.

use super::{MetricSpec, counter, gauge, summary};

const LOG_LINES_DROPPED: MetricSpec =
    counter("ollin_log_lines_dropped_total", "Log lines that were dropped because their reader did not take them.");

/// The metrics of a replica.
pub static REPLICA: &[MetricSpec] = &[
    gauge(
        "ollin_health",
        "The exit code that [`ollin status`](trouble.md) would give: 0 for healthy, 1 for degraded, 2 for no quorum.",
    ),
    gauge("ollin_quorum", "1 while this replica knows a leader with a quorum, and 0 otherwise."),
    gauge("ollin_can_sign", "1 while, as far as this replica knows, a duty of any attester would be signed now."),
    gauge(
        "ollin_warning{code}",
        "1 for each [warning](trouble.md#warnings) that this replica shows. The series is absent otherwise.",
    ),
    gauge(
        "ollin_member_lag_entries{member}",
        "The number of log entries that each reachable member lacks. Only the leader has this metric.",
    ),
    gauge(
        "ollin_certificate_expiry_timestamp_seconds{certificate}",
        "The Unix time at which the [certificate](trouble.md#a-certificate-expires) of the `replica`, the `authority`, the \
         `ports` or a remote `signer` expires.",
    ),
    gauge("ollin_role_active", "1 while this replica is the active leader, and 0 otherwise."),
    counter("ollin_hand_overs_total", "The number of times that this replica handed over leadership."),
    gauge(
        "ollin_pace",
        "The [factor](reference.md#pace) by which this replica stretches its timeouts. It is 1 in a quick cluster.",
    ),
    summary("ollin_claim_seconds", "The duration of a claim in the signing log."),
    summary("ollin_log_sync_seconds", "The duration of a disk sync of the signing log."),
    counter(
        "ollin_log_sync_stalls_total",
        "The number of times that a write or sync of the signing log hung, so that this replica stopped granting claims.",
    ),
    counter(
        "ollin_duties_total{kind,result}",
        "The cluster's duties of the kinds `proposal` and `attestation` that were `done` or `missed`, in the [slots that \
         count](trouble.md#missed-duties). Every replica counts all of them, so take the maximum over the replicas and not the \
         sum.",
    ),
    gauge(
        "ollin_next_attestation_timestamp_seconds",
        "At `/metrics/attesters`: the Unix time at which the work on the [next attestation](operate.md#monitor) \
         begins. It is absent if none is known.",
    ),
    gauge("ollin_next_proposal_timestamp_seconds", "The same for the next proposal."),
    gauge(
        "ollin_no_duty_until_timestamp_seconds",
        "At `/metrics/attesters`: the Unix time until which the cluster is known to have no duty, or else the present.",
    ),
    counter(
        "ollin_attester_duties_total{attester,kind,result}",
        "The duties of `ollin_duties_total` for each attester that is not released. It is served only at `/metrics/attesters`.",
    ),
    gauge(
        "ollin_duties_missed_in_a_row{reason}",
        "The number of slots in a row with a missed duty, and the latest reason. At 0, the reason is `none`.",
    ),
    counter("ollin_duties_missed_total{reason}", "Missed duties, by [reason](trouble.md#missed-duties)."),
    counter(
        "ollin_proposals_skipped_total",
        "The number of slots that count as missed because no official node asked for the proposal. Every replica counts all of them.",
    ),
    counter("ollin_slots_missed_total", "Slots whose checkpoint was claimed for publication but did not reach L1."),
    counter(
        "ollin_slots_unprotected_total",
        "[Unprotected slots](trouble.md#unprotected-slots), in which no follower executed a block or checkpoint in time.",
    ),
    summary(
        "ollin_ready_seconds",
        "The time that the leader waits for a follower to execute a block or checkpoint before the claim.",
    ),
    counter("ollin_votes_signed_total{kind}", "Votes that this replica signed, by `kind`: `governance` or `slashing`."),
    gauge(
        "ollin_slashing_votes",
        "The [slashing votes](trouble.md#votes-to-slash-an-attester) against the cluster's attester that is nearest to being \
         slashed, on any rollup. Vetoed rounds do not count.",
    ),
    gauge(
        "ollin_slashing_quorum",
        "The number of votes that slashes the attester of `ollin_slashing_votes`, or 0 without votes.",
    ),
    gauge("ollin_slashing_open_votes", "Like `ollin_slashing_votes`, but only for rounds that still take votes."),
    gauge("ollin_slashing_open_quorum", "The quorum for `ollin_slashing_open_votes`."),
    gauge(
        "ollin_slashing_agreed{round}",
        "1 for each round that has agreed to slash an attester of the cluster, and waits for its execution.",
    ),
    counter("ollin_slashes_executed_total", "Slashes of the cluster's attesters that this replica has seen executed."),
    gauge("ollin_attesters_validating", "The unreleased attesters that validate on a served rollup. It is read once an epoch."),
    gauge(
        "ollin_attesters_with_wrong_coinbase",
        "The attesters whose last checkpoint, within a day, paid an unexpected address.",
    ),
    gauge("ollin_attesters_stopped", "The unreleased attesters that have [stopped validating](trouble.md#stake-is-lost)."),
    gauge("ollin_stake_lost_tokens", "The stake that the validating attesters have lost."),
    counter("ollin_attempts_total", "L1 transactions that this replica recorded for sending while it was the leader."),
    counter("ollin_checkpoints_landed_total", "The cluster's checkpoints that reached L1 while this replica was the leader."),
    gauge(
        "ollin_publisher_balance_ether{publisher}",
        "Each publisher's balance. Of those for official nodes, only the 15 poorest and the richest have a series.",
    ),
    gauge("ollin_l1_head_block", "The number of the latest L1 block that this replica has seen. Until L1 has answered, it is 0."),
    gauge(
        "ollin_l1_head_age_seconds",
        "This host's clock minus the timestamp of the latest L1 block that this replica has seen. Until L1 has answered, it is \
         the time since the start.",
    ),
    gauge("ollin_disk_free_bytes", "The free space on the file system of `DATA_DIRECTORY`."),
    gauge("ollin_log_live_duties", "The number of duties that the signing log holds above its watermark."),
    LOG_LINES_DROPPED,
    counter("ollin_l1_requests_total{method}", "Requests to L1 endpoints by JSON-RPC method, including retries."),
    counter("ollin_l1_endpoint_failures_total{endpoint}", "Failed requests to each L1 endpoint."),
    gauge("ollin_archiver_checkpoint", "The latest checkpoint that this replica has read from L1."),
    gauge("ollin_archiver_proven_checkpoint", "The latest proven checkpoint that this replica has read from L1."),
    gauge("ollin_archiver_l1_block", "The L1 block up to which this replica has read."),
    counter("ollin_archiver_failed_passes_total", "Failed attempts to read new data from L1."),
    counter(
        "ollin_archiver_invalid_checkpoints_total",
        "Checkpoints on L1 that this replica skipped because their attestations are invalid.",
    ),
    gauge("ollin_world_state_block", "The number of the latest block in the world state."),
    gauge("ollin_pool_pending", "The number of pending transactions."),
    gauge("ollin_pool_bytes", "The total size of the pending transactions."),
    gauge("ollin_pool_oldest_seconds", "The age of the oldest pending transaction."),
    counter(
        "ollin_proofs_total{result}",
        "[Proofs](native/transactions.md#proofs) that were `accepted`, `refused` or `unanswered`.",
    ),
    counter("ollin_pool_sent_total{result}", "Transactions from wallets that were `accepted` or `refused`."),
    counter("ollin_pool_dropped_total", "Transactions that the pool dropped after it had accepted them."),
    counter(
        "ollin_pool_bad_bodies_total",
        "Transactions from another replica whose bytes do not match their hash. Any increase means that the other replica is \
         faulty.",
    ),
    summary(
        "ollin_block_execution_seconds",
        "The time to execute each block with transactions that this replica built or re-executed.",
    ),
    summary(
        "ollin_block_hashing_seconds",
        "The time to hash each block with transactions that this replica built or re-executed.",
    ),
    gauge("ollin_ports_open", "1 while this replica serves official nodes at its database port and signer port."),
    gauge(
        "ollin_official_last_asked_seconds{node}",
        "The Unix time of each official node's last request to this replica, for the first 64 node ids. The ids are visible on \
         the public port, so choose ids that name no host.",
    ),
    counter(
        "ollin_official_inserts_total{answer}",
        "Inserts of duties at the database port, by result: `granted`, `held` (another node is signing), `signed`, `other_root` \
         or `refused`.",
    ),
    counter("ollin_official_refusals_total{reason}", "Requests that were refused at the database port or the signer port."),
    gauge("ollin_official_standby{node}", "1 while an official node is on standby for any reason, for the first 64 node ids."),
    gauge(
        "ollin_official_nodes{state}",
        "The official nodes that are `alive`, and those that are [`silent`](trouble.md#an-official-node-is-silent) and not \
         drained.",
    ),
    gauge(
        "ollin_official_node_problem{problem}",
        "1 while some node has this problem: `silent`, `not_answering`, `behind_l1`, `stuck_state` or `no_peers`. With \
         `other_rollup`, no node runs on a rollup that needs one.",
    ),
    gauge("ollin_official_node_alive{node}", "At `/metrics/attesters`: 1 while the node is alive."),
    gauge(
        "ollin_attesters_without_node",
        "The unreleased drop-in attesters that lack a working node on a rollup with their stake or duties.",
    ),
    gauge("ollin_committee_attesters_without_node", "Those of them that are on the current or the next committee."),
    gauge("ollin_official_drained{node}", "1 while an official node is drained, for the first 64 node ids."),
    counter(
        "ollin_official_standby_claims_total{reason}",
        "Inserts for block 0 or a vote from a node on standby, by reason: `drained`, `cannot_work`, `not_attesting`, `unfinished_slot`, \
         `not_landed` or `outdated_parent`.",
    ),
    counter("ollin_official_signatures_total", "Signatures that the signer port returned."),
    counter("ollin_official_transactions_total", "L1 transactions that the signer port signed."),
    gauge("ollin_p2p_peers", "The number of connected peers."),
    gauge(
        "ollin_p2p_mesh_peers{topic}",
        "The number of peers in each topic's mesh. The topics are `tx`, `block_proposal`, `checkpoint_proposal` and \
         `checkpoint_attestation`.",
    ),
    counter(
        "ollin_p2p_messages_total{topic,verdict}",
        "Gossip messages from peers that were `accepted`, `ignored` or `rejected`.",
    ),
    counter(
        "ollin_p2p_refusals_total{reason}",
        "Refused [messages](native/peers.md#what-is-accepted), [connections and requests](native/peers.md#limits). The reason \
         `other_network` counts peers of another network. `internal` means that the replica is stopping or cannot write its \
         outlet record.",
    ),
    counter("ollin_p2p_published_total{topic}", "Messages that this replica has published."),
    counter("ollin_p2p_unsent_total", "The cluster's proposals and attestations that this replica could not send."),
    counter(
        "ollin_p2p_goodbyes_total{reason}",
        "Peers that this replica has disconnected, by reason: `max_peers`, `low_score`, `banned` or `shutdown`.",
    ),
    counter("ollin_p2p_fetched_transactions_total", "Transactions that this replica fetched from peers to execute a block."),
    counter("ollin_p2p_equivocations_total", "Messages in which another validator signed a second signing root for one duty."),
    counter("ollin_attestations_total", "Attestations to other proposers' checkpoints that this replica signed as the leader."),
    counter("ollin_proposals_invalid_total", "Other proposers' slots in which this replica found an invalid proposal."),
    gauge(
        "ollin_attestations_collected",
        "The number of attestations in the latest slot that has any. The status has it in `p2p.attestations`.",
    ),
    gauge(
        "ollin_attestations_needed",
        "The number of attestations that L1 requires for the latest slot that has any. The status has it in `p2p.attestations`.",
    ),
    summary(
        "ollin_collecting_seconds",
        "The time from the cluster's own attestations to its checkpoint until the leader has collected enough and claims the \
         bundle for L1.",
    ),
];

/// The metrics of a companion.
pub static COMPANION: &[MetricSpec] = &[
    gauge(
        "ollin_companion_replica_serves{replica}",
        "1 while the replica passes the companion's health probes, and NaN once it is no longer listed.",
    ),
    counter("ollin_companion_requests_total{replica,port}", "The node's requests, counted at the replica that was tried first."),
    counter(
        "ollin_companion_copies_total{replica,port}",
        "Additional copies of requests, sent because an earlier attempt failed or was slow.",
    ),
    counter(
        "ollin_companion_failures_total{replica,port,reason}",
        "Requests and copies that got no final response from this replica. The reason is `connection`, `ask_elsewhere` or \
         `misconfigured`.",
    ),
    counter(
        "ollin_companion_unanswered_total{port}",
        "Requests to which no replica gave a final response, so that the node got the companion's own error. Alert when this \
         counter rises.",
    ),
    counter(
        "ollin_official_refusals_total{reason}",
        "Requests that the companion itself refused, for example because of a wrong secret.",
    ),
    LOG_LINES_DROPPED,
];
