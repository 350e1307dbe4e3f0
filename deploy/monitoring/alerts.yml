# Prometheus alert rules for Ollin. docs/operate.md#monitor explains how to use them.
#
# The rules expect the replicas in the scrape job `ollin`, and the companions in `ollin-companion`. To watch several clusters,
# give each cluster's targets a label `cluster`.
# An alert is `critical` if duties or stake are being lost or soon will be, and a `warning` if it can wait for working hours.
groups:
  - name: ollin
    rules:
      # A failover ends long before this alert fires.
      - alert: OllinNoQuorum
        expr: count by (cluster) (up{job="ollin"}) unless on (cluster) ollin_quorum == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: No replica reports a leader with a quorum, so nothing is signed.
          runbook: docs/trouble.md#no-quorum

      # Deleted pods leave no target that could be down. The first line finds one vanished cluster among several, for a day.
      - alert: OllinClusterVanished
        expr: |
          count by (cluster) (last_over_time(up{job="ollin"}[1d])) unless on (cluster) up{job="ollin"}
          or (absent(up{job="ollin"}) unless on () last_over_time(up{job="ollin"}[1d]))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Prometheus knows no replica of this cluster, so no other alert can fire.
          runbook: docs/trouble.md#prometheus-sees-no-replica

      - alert: OllinDutiesMissedInARow
        expr: max by (cluster, reason) (ollin_duties_missed_in_a_row) >= 3
        labels: {severity: critical}
        annotations:
          summary: Duties were missed in {{ $value }} slots in a row, last with the reason {{ $labels.reason }}.
          runbook: docs/trouble.md#missed-duties

      # Proposals are rare. If only they fail, the attestations between them keep the alert above from firing.
      - alert: OllinFewDutiesDone
        expr: |
          max by (cluster, kind) (increase(ollin_duties_total{result="missed"}[6h])) > 1.5
          and
          max by (cluster, kind) (increase(ollin_duties_total{result="done"}[6h]))
            < 9 * max by (cluster, kind) (increase(ollin_duties_total{result="missed"}[6h]))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: More than a tenth of the {{ $labels.kind }}s of the last six hours were missed.
          runbook: docs/trouble.md#missed-duties

      # A node that skips one proposal usually skips the next one too, which may be days away.
      - alert: OllinProposalSkipped
        expr: max by (cluster) (increase(ollin_proposals_skipped_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: No official node asked for the proposal of a slot. Check the nodes' peers, their sync and their publishers' funds.
          runbook: docs/trouble.md#missed-duties

      # OllinFewDutiesDone needs two misses in six hours, which a cluster that proposes once in days never reaches.
      - alert: OllinProposalMissed
        expr: |
          max by (cluster) (increase(ollin_duties_total{kind="proposal", result="missed"}[1h])) > 0
          unless max by (cluster) (increase(ollin_duties_total{kind="proposal", result="done"}[1h])) > 0
          unless max by (cluster) (increase(ollin_proposals_skipped_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: Every proposal of the last hour was missed. `ollin duties missed` gives the reason.
          runbook: docs/trouble.md#missed-duties

      - alert: OllinAttesterFrozen
        expr: max by (cluster) (ollin_warning{code="frozen"})
        labels: {severity: critical}
        annotations:
          summary: An attester's key has signed outside the cluster.
          runbook: docs/trouble.md#a-key-signs-elsewhere

      - alert: OllinOtherSigner
        expr: max by (cluster) (ollin_warning{code="other_signer"})
        labels: {severity: critical}
        annotations:
          summary: An attester's key has attested outside the cluster.
          runbook: docs/trouble.md#a-key-signs-elsewhere

      # Any proposer can cast one vote against anybody, so a single vote never alerts, however small the quorum is.
      - alert: OllinSlashingVotes
        expr: max by (cluster) (ollin_slashing_open_votes > 1 and 10 * ollin_slashing_open_votes >= ollin_slashing_open_quorum)
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} votes ask to slash an attester, which is at least a tenth of the quorum."
          runbook: docs/trouble.md#votes-to-slash-an-attester

      - alert: OllinSlashingLikely
        expr: max by (cluster) (ollin_slashing_open_votes > 1 and 2 * ollin_slashing_open_votes >= ollin_slashing_open_quorum)
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} votes ask to slash an attester, which is at least half of the quorum."
          runbook: docs/trouble.md#votes-to-slash-an-attester

      - alert: OllinSlashAgreed
        expr: max by (cluster, round) (ollin_slashing_agreed)
        labels: {severity: critical}
        annotations:
          summary: Round {{ $labels.round }} has agreed to slash an attester, and waits for its execution.
          runbook: docs/trouble.md#votes-to-slash-an-attester

      - alert: OllinSlashExecuted
        expr: max by (cluster) (increase(ollin_slashes_executed_total[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: An attester has been slashed. The replicas' logs name it.
          runbook: docs/trouble.md#stake-is-lost

      # Lost stake cannot be replaced, so the alert ends after a day.
      - alert: OllinStakeFell
        expr: max by (cluster) (ollin_stake_lost_tokens - min_over_time(ollin_stake_lost_tokens[1d])) > 0
        labels: {severity: warning}
        annotations:
          summary: The attesters have lost {{ $value }} tokens of stake within a day.
          runbook: docs/trouble.md#stake-is-lost

      - alert: OllinAttesterStopped
        expr: max by (cluster) (ollin_attesters_stopped) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} attesters have stopped validating."
          runbook: docs/trouble.md#stake-is-lost

      # A replica that is cut off hears no node, so these three alerts go by the replica with the best news.
      - alert: OllinNodeSilent
        expr: min by (cluster) (ollin_official_nodes{state="silent"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} official nodes have fallen silent. `ollin status` names them."
          runbook: docs/trouble.md#an-official-node-is-silent

      - alert: OllinAttesterWithoutNode
        expr: min by (cluster) (ollin_attesters_without_node) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: No working node may sign for {{ $value }} attesters.
          description: &node_problems >-
            {{ range printf "count by (problem) (ollin_official_node_problem{cluster=%q})" $labels.cluster | query | sortByLabel "problem" }}
            {{- if eq .Labels.problem "behind_l1" }}A node does not follow L1.
            {{ else if eq .Labels.problem "stuck_state" }}A node's world state is stuck.
            {{ else if eq .Labels.problem "no_peers" }}A node has no peers.
            {{ else if eq .Labels.problem "not_answering" }}A node's public port does not answer.
            {{ else if eq .Labels.problem "other_rollup" }}No node runs on a rollup where these attesters have stake or duties.
            {{ else if eq .Labels.problem "silent" }}A node is silent.
            {{ end }}{{ end }}`ollin status` has the details.
          runbook: docs/trouble.md#an-attester-has-no-working-node

      - alert: OllinDutyWithoutNode
        expr: max by (cluster) (ollin_committee_attesters_without_node) > 0 and min by (cluster) (ollin_attesters_without_node) > 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: No working node may sign for {{ $value }} attesters of the current or the next committee.
          description: *node_problems
          runbook: docs/trouble.md#an-attester-has-no-working-node

      - alert: OllinWrongCoinbase
        expr: max by (cluster) (ollin_attesters_with_wrong_coinbase) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} attesters have paid a reward to an unexpected address. `ollin attester list --attention` names them."
          runbook: docs/trouble.md#a-reward-went-to-a-wrong-address

      - alert: OllinLoginsDisagree
        expr: max by (cluster, code) (ollin_warning{code=~"login_keys_mismatch|secrets_differ"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The files of logins disagree ({{ $labels.code }}), so a node may be refused its next duty.
          runbook: docs/trouble.md#the-logins-disagree

      - alert: OllinPortsClosed
        expr: max by (cluster) (ollin_ports_open) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: No replica serves the official nodes.
          runbook: docs/trouble.md#all-ports-for-nodes-are-closed

      # These causes keep a replica from signing although its ports are open, and replicas usually share them.
      - alert: OllinMostReplicasCannotSign
        expr: count by (cluster, code) (ollin_warning{code=~"signer|certificate|secrets_revoked"}) >= 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} replicas show the warning {{ $labels.code }}."
          runbook: docs/trouble.md#most-replicas-cannot-sign

      # An attester's duties may be hours apart, so a single refusal counts.
      - alert: OllinUnknownAttester
        expr: sum by (cluster) (increase(ollin_official_refusals_total{reason="unbound"}[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: A node was refused a duty of an attester that was never added. `ollin status --verbose` names it.
          runbook: docs/trouble.md#a-new-key-or-rollup-does-not-sign

      # A refused transaction usually costs a checkpoint, and so does each further one until an operator acts.
      - alert: OllinTransactionRefused
        expr: sum by (cluster) (increase(ollin_official_refusals_total{reason="transaction"}[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: A node's L1 transaction was not signed. `ollin status --verbose` and the replica's log give the reason.
          runbook: docs/trouble.md#a-transaction-is-refused

      - alert: OllinReplicaDown
        expr: up{job="ollin"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not respond."
          runbook: docs/trouble.md#a-replica-is-down

      # A process that is restarted at once is never down for long enough. The limits leave room for a day of maintenance.
      - alert: OllinRestartsOften
        expr: |
          changes(process_start_time_seconds{job=~"ollin|ollin-companion"}[1h]) > 4
          or changes(process_start_time_seconds{job=~"ollin|ollin-companion"}[1d]) > 8 and changes(process_start_time_seconds[3h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} restarts again and again. Its log says why it has stopped."
          runbook: docs/trouble.md#a-replica-is-down

      # The codes that are left out have alerts of their own, or are only advice.
      - alert: OllinWarning
        expr: |
          ollin_warning{
            code!~"frozen|missed_duties|no_leader|other_signer|publisher_balance|slashing_votes",
            code!~"login_keys_mismatch|node_silent|secrets_differ",
            code!~"not_validating|signer_certificate|stake_fallen|wrong_coinbase"
          }
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} shows the warning {{ $labels.code }}."
          runbook: docs/trouble.md#warnings

      # This covers the causes that have no warning, such as a halted replica.
      - alert: OllinUnhealthy
        expr: |
          ollin_health > 0 unless on (instance) ollin_warning unless on (cluster) up{job="ollin"} == 0
            unless on (cluster) min by (cluster) (ollin_attesters_without_node) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not healthy. `ollin status` gives the reason."
          runbook: docs/trouble.md#a-replica-is-down

      - alert: OllinFollowerLags
        expr: max by (cluster, member) (ollin_member_lag_entries) > 64
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Replica {{ $labels.member }} lacks {{ $value }} entries of the signing log.
          runbook: docs/trouble.md#a-replica-lags

      - alert: OllinL1Lags
        expr: ollin_l1_head_age_seconds > 60 or ollin_l1_head_block - ollin_archiver_l1_block > 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is behind L1."
          runbook: docs/trouble.md#a-replica-lags

      # Signing stops when a clock is a slot behind L1. A block is never younger than 0 s, and a new one comes every 12 s.
      - alert: OllinClockDrifts
        expr: min_over_time(ollin_l1_head_age_seconds[10m]) < -3 or min_over_time(ollin_l1_head_age_seconds[10m]) > 20 < 60
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The clock of {{ $labels.instance }} minus the time of L1 is about {{ $value }} s.
          runbook: docs/trouble.md#a-clock-drifts

      # The replicas store the same log, so equal disks fill up together.
      - alert: OllinDiskFills
        expr: ollin_disk_free_bytes < 2^30 or predict_linear(ollin_disk_free_bytes[6h], 2 * 86400) < 0 and ollin_disk_free_bytes offset 1h
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ $labels.instance }} has less than 1 GiB free, or will be full within two days.
          runbook: docs/trouble.md#a-disk-fills

      - alert: OllinDiskNearlyFull
        expr: ollin_disk_free_bytes < 256 * 2^20
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The disk of {{ $labels.instance }} has less than 256 MiB free. A replica stops when it cannot write.
          runbook: docs/trouble.md#a-disk-fills

      # The log refuses new duties at 1,048,576, and deletes old ones only as their slots become final on L1.
      - alert: OllinLogFills
        expr: max by (cluster) (ollin_log_live_duties) > 250000
        labels: {severity: critical}
        annotations:
          summary: The signing log holds {{ $value }} duties. Check that L1 answers and finalizes blocks.
          runbook: docs/trouble.md#the-signing-log-fills

      - alert: OllinLogLinesDropped
        expr: increase(ollin_log_lines_dropped_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} drops log lines, because their reader does not take them."
          runbook: docs/trouble.md#log-lines-are-dropped

      - alert: OllinSlotsUnprotected
        expr: sum by (cluster) (increase(ollin_slots_unprotected_total[6h])) > 2.5
        labels: {severity: warning}
        annotations:
          summary: In several recent slots, no follower could have finished the leader's checkpoint.
          runbook: docs/trouble.md#unprotected-slots

      - alert: OllinPublisherLow
        expr: min by (cluster, publisher) (ollin_publisher_balance_ether) < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Publisher {{ $labels.publisher }} has {{ $value | printf "%.3f" }} ether.
          runbook: docs/trouble.md#a-publisher-runs-out-of-ether

      - alert: OllinPublishersEmpty
        expr: max by (cluster) (ollin_publisher_balance_ether) < 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No publisher has 0.01 ether, so the next checkpoint may not be paid for.
          runbook: docs/trouble.md#a-publisher-runs-out-of-ether

      - alert: OllinCertificateExpires
        expr: ollin_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires within 30 days.
          runbook: docs/trouble.md#a-certificate-expires

      # A companion is stopped together with its node, so that of a drained node may be down.
      - alert: OllinCompanionDown
        expr: up{job="ollin-companion"} == 0 unless on (cluster, node) ollin_official_drained == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The companion {{ $labels.instance }} does not respond, so its node may be unable to sign.
          runbook: docs/trouble.md#a-companion-is-down-or-lacks-replicas

      - alert: OllinCompanionLacksReplica
        expr: ollin_companion_replica_serves == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The companion {{ $labels.instance }} cannot use the replica {{ $labels.replica }}.
          runbook: docs/trouble.md#a-companion-is-down-or-lacks-replicas

      - alert: OllinCompanionUnanswered
        expr: sum by (cluster, instance) (increase(ollin_companion_unanswered_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: The companion {{ $labels.instance }} got no response from any replica for a request of its node.
          runbook: docs/trouble.md#no-quorum
