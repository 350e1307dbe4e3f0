# Tests of the alert rules: promtool test rules alerts.test.yml
#
# A series is written as `VALUExCOUNT`, which is the value followed by COUNT repetitions, or as `START+STEPxCOUNT`.
rule_files: [alerts.yml]
evaluation_interval: 15s

tests:
  - name: a failover pages nobody, and the dead replica is reported later
    interval: 15s
    input_series:
      - {series: 'up{job="ollin", instance="one"}', values: 1x3 0x60}
      - {series: 'up{job="ollin", instance="two"}', values: 1x64}
      - {series: 'ollin_quorum{job="ollin", instance="one"}', values: 1x3 stale}
      - {series: 'ollin_quorum{job="ollin", instance="two"}', values: 1x3 0 1x59}
      - {series: 'ollin_health{job="ollin", instance="two"}', values: 0x3 2 1x59}
      - {series: 'ollin_ports_open{job="ollin", instance="two"}', values: 1x3 0 1x59}
      - {series: 'ollin_duties_missed_in_a_row{job="ollin", instance="two", reason="failover"}', values: _x5 1x4 stale}
    promql_expr_test:
      - expr: count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[15m]))
        eval_time: 15m
        exp_samples: [{labels: '{alertname="OllinReplicaDown"}', value: 1}]
    alert_rule_test:
      - {alertname: OllinReplicaDown, eval_time: 5m}
      - alertname: OllinReplicaDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: ollin, instance: one}
            exp_annotations: {summary: one does not respond., runbook: docs/trouble.md#a-replica-is-down}

  - name: each cluster is judged by itself, also if all of its replicas are down
    interval: 15s
    input_series:
      - {series: 'up{job="ollin", cluster="lone", instance="a"}', values: 1x8}
      - {series: 'ollin_quorum{job="ollin", cluster="lone", instance="a"}', values: 1 0x7}
      - {series: 'up{job="ollin", cluster="dead", instance="b"}', values: 0x8}
      - {series: 'up{job="ollin", cluster="well", instance="c"}', values: 1x8}
      - {series: 'ollin_quorum{job="ollin", cluster="well", instance="c"}', values: 1x8}
    alert_rule_test:
      - alertname: OllinNoQuorum
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: lone}
            exp_annotations: &no_quorum
              summary: No replica reports a leader with a quorum, so nothing is signed.
              runbook: docs/trouble.md#no-quorum
          - exp_labels: {severity: critical, cluster: dead}
            exp_annotations: *no_quorum

  - name: three slots in a row page once for all replicas, until a duty succeeds
    interval: 1m
    input_series:
      - {series: 'ollin_duties_missed_in_a_row{instance="one", reason="signer_failed"}', values: 1 2 3 stale}
      - {series: 'ollin_duties_missed_in_a_row{instance="two", reason="signer_failed"}', values: 1 2 3 stale}
    alert_rule_test:
      - {alertname: OllinDutiesMissedInARow, eval_time: 1m}
      - alertname: OllinDutiesMissedInARow
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, reason: signer_failed}
            exp_annotations:
              summary: Duties were missed in 3 slots in a row, last with the reason signer_failed.
              runbook: docs/trouble.md#missed-duties
      - {alertname: OllinDutiesMissedInARow, eval_time: 3m}

  - name: lost proposals are noticed between good attestations, but a single one is not
    interval: 1m
    input_series:
      - {series: 'ollin_duties_total{cluster="a", kind="proposal", result="done"}', values: 0x60}
      - {series: 'ollin_duties_total{cluster="a", kind="proposal", result="missed"}', values: 0x9 1x19 2x30}
      - {series: 'ollin_duties_total{cluster="a", kind="attestation", result="done"}', values: 0+1x60}
      - {series: 'ollin_duties_total{cluster="a", kind="attestation", result="missed"}', values: 0x9 3x50}
      - {series: 'ollin_duties_total{cluster="b", kind="proposal", result="done"}', values: 0x60}
      - {series: 'ollin_duties_total{cluster="b", kind="proposal", result="missed"}', values: 0x9 1x50}
    alert_rule_test:
      - alertname: OllinFewDutiesDone
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, kind: proposal}
            exp_annotations:
              summary: More than a tenth of the proposals of the last six hours were missed.
              runbook: docs/trouble.md#missed-duties

  - name: every lasting warning and every other cause of bad health has exactly one alert
    interval: 1m
    input_series:
      - {series: 'ollin_warning{instance="one", code="frozen"}', values: 1x11}
      - {series: 'ollin_warning{instance="one", code="other_signer"}', values: 1x11}
      - {series: 'ollin_warning{instance="two", code="no_successor"}', values: 1x11}
      - {series: 'ollin_warning{instance="two", code="drained"}', values: 1x3 stale}
      - {series: 'ollin_health{instance="one"}', values: 1x11}
      - {series: 'ollin_health{instance="two"}', values: 1x11}
      - {series: 'ollin_health{instance="three"}', values: 1x11}
      - {series: 'ollin_health{cluster="without-node", instance="four"}', values: 1x11}
      - {series: 'ollin_attesters_without_node{cluster="without-node", instance="four"}', values: 1x11}
    alert_rule_test:
      - alertname: OllinOtherSigner
        eval_time: 0m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: An attester's key has attested outside the cluster.
              runbook: docs/trouble.md#a-key-signs-elsewhere
      - alertname: OllinAttesterFrozen
        eval_time: 0m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: An attester's key has signed outside the cluster.
              runbook: docs/trouble.md#a-key-signs-elsewhere
      - alertname: OllinWarning
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, instance: two, code: no_successor}
            exp_annotations: {summary: two shows the warning no_successor., runbook: docs/trouble.md#warnings}
      - alertname: OllinUnhealthy
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, instance: three}
            exp_annotations:
              summary: three is not healthy. `ollin status` gives the reason.
              runbook: docs/trouble.md#a-replica-is-down

  - name: a renewal, which takes the spare voter away for some minutes, raises no alert
    interval: 1m
    input_series:
      - {series: 'ollin_warning{instance="one", code="no_spare"}', values: 1x9 stale}
      - {series: 'ollin_health{instance="one"}', values: 1x9 0x5}
      - {series: 'up{job="ollin", instance="one"}', values: 1x14}
      - {series: 'ollin_quorum{job="ollin", instance="one"}', values: 1x14}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[15m])', eval_time: 14m, exp_samples: []}

  - name: official nodes need one open replica
    interval: 1m
    input_series:
      - {series: 'ollin_ports_open{instance="one"}', values: 0x5}
      - {series: 'ollin_ports_open{instance="two"}', values: 1x2 0x2}
      - {series: 'ollin_companion_unanswered_total{instance="node-1", port="database"}', values: 0x3 1x1}
    alert_rule_test:
      - {alertname: OllinPortsClosed, eval_time: 2m}
      - {alertname: OllinCompanionUnanswered, eval_time: 2m}
      - alertname: OllinPortsClosed
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: No replica serves the official nodes., runbook: docs/trouble.md#all-ports-for-nodes-are-closed}
      - alertname: OllinCompanionUnanswered
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, instance: node-1}
            exp_annotations:
              summary: The companion node-1 got no response from any replica for a request of its node.
              runbook: docs/trouble.md#no-quorum

  - name: lag counts only if it lasts
    interval: 1m
    input_series:
      - {series: 'ollin_member_lag_entries{instance="one", member="2"}', values: 500x2 0x3}
      - {series: 'ollin_member_lag_entries{instance="one", member="3"}', values: 100x6}
      - {series: 'ollin_l1_head_age_seconds{instance="one"}', values: 11x6}
      - {series: 'ollin_l1_head_age_seconds{instance="two"}', values: 90+60x6}
      - {series: 'ollin_l1_head_block{instance="one"}', values: 101+5x6}
      - {series: 'ollin_archiver_l1_block{instance="one"}', values: 100+5x6}
      - {series: 'ollin_l1_head_block{instance="three"}', values: 110+5x6}
      - {series: 'ollin_archiver_l1_block{instance="three"}', values: 100x6}
    alert_rule_test:
      - alertname: OllinFollowerLags
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, member: "3"}
            exp_annotations: {summary: Replica 3 lacks 100 entries of the signing log., runbook: docs/trouble.md#a-replica-lags}
      - alertname: OllinL1Lags
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, instance: two}
            exp_annotations: {summary: two is behind L1., runbook: docs/trouble.md#a-replica-lags}
          - exp_labels: {severity: warning, instance: three}
            exp_annotations: {summary: three is behind L1., runbook: docs/trouble.md#a-replica-lags}

  - name: an occasional unprotected slot is tolerated
    interval: 1m
    input_series:
      - {series: 'ollin_slots_unprotected_total{instance="one"}', values: 1x19 2x19 5x20}
    alert_rule_test:
      - {alertname: OllinSlotsUnprotected, eval_time: 39m}
      - alertname: OllinSlotsUnprotected
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: In several recent slots, no follower could have finished the leader's checkpoint.
              runbook: docs/trouble.md#unprotected-slots

  - name: one poor publisher is a warning, and the last one pages
    interval: 1m
    input_series:
      - {series: 'ollin_publisher_balance_ether{instance="one", publisher="0xa"}', values: 0.005x20}
      - {series: 'ollin_publisher_balance_ether{instance="one", publisher="0xb"}', values: 1x9 0x10}
    alert_rule_test:
      - alertname: OllinPublisherLow
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: warning, publisher: "0xa"}
            exp_annotations: {summary: Publisher 0xa has 0.005 ether., runbook: docs/trouble.md#a-publisher-runs-out-of-ether}
      - {alertname: OllinPublishersEmpty, eval_time: 9m}
      - alertname: OllinPublishersEmpty
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: No publisher has 0.01 ether, so the next checkpoint may not be paid for.
              runbook: docs/trouble.md#a-publisher-runs-out-of-ether

  # The test's clock starts at 0, and this certificate expires after 30 days and two minutes.
  - name: a certificate is reported 30 days ahead
    interval: 1m
    input_series:
      - {series: 'ollin_certificate_expiry_timestamp_seconds{instance="one", certificate="ports"}', values: 2592120x3}
    alert_rule_test:
      - {alertname: OllinCertificateExpires, eval_time: 1m}
      - alertname: OllinCertificateExpires
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, instance: one, certificate: ports}
            exp_annotations:
              summary: The ports certificate of one expires within 30 days.
              runbook: docs/trouble.md#a-certificate-expires

  - name: a cluster that vanishes from service discovery pages, also beside another cluster
    interval: 1m
    input_series:
      - {series: 'up{job="ollin", cluster="gone", instance="a"}', values: 1x10 stale}
      - {series: 'up{job="ollin", cluster="moved", instance="b"}', values: 1x10 stale}
      - {series: 'up{job="ollin", cluster="moved", instance="c"}', values: _x11 1x20}
    alert_rule_test:
      - {alertname: OllinClusterVanished, eval_time: 10m}
      - alertname: OllinClusterVanished
        eval_time: 14m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: gone}
            exp_annotations: &vanished
              summary: Prometheus knows no replica of this cluster, so no other alert can fire.
              runbook: docs/trouble.md#prometheus-sees-no-replica

  - name: a Prometheus that has never seen a replica pages
    interval: 1m
    input_series:
      - {series: 'up{job="other"}', values: 1x5}
    alert_rule_test:
      - alertname: OllinClusterVanished
        eval_time: 3m
        exp_alerts: [{exp_labels: {severity: critical, job: ollin}, exp_annotations: *vanished}]

  - name: one refusal of an unknown attester pages
    interval: 1m
    input_series:
      - {series: 'ollin_official_refusals_total{instance="one", reason="unbound"}', values: 0x4 1x90}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="OllinUnknownAttester"})', eval_time: 4m, exp_samples: []}
      - {expr: 'count(ALERTS{alertname="OllinUnknownAttester", alertstate="firing"})', eval_time: 6m, exp_samples: [{value: 1}]}
      - {expr: 'count(ALERTS{alertname="OllinUnknownAttester"})', eval_time: 70m, exp_samples: []}

  - name: a single skipped proposal raises one alert for an hour
    interval: 1m
    input_series:
      - {series: 'ollin_proposals_skipped_total{instance="one"}', values: 0x4 1x90}
      - {series: 'ollin_proposals_skipped_total{instance="two"}', values: 0x4 1x90}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="OllinProposalSkipped"})', eval_time: 4m, exp_samples: []}
      - {expr: 'count(ALERTS{alertname="OllinProposalSkipped", alertstate="firing"})', eval_time: 6m, exp_samples: [{value: 1}]}
      - {expr: 'count(ALERTS{alertname="OllinProposalSkipped"})', eval_time: 70m, exp_samples: []}

  - name: a rare proposer's missed proposal raises one alert, and a frequent proposer's raises none
    interval: 1m
    input_series:
      - {series: 'ollin_duties_total{cluster="rare", kind="proposal", result="missed"}', values: 0x4 1x90}
      - {series: 'ollin_duties_total{cluster="rare", kind="proposal", result="done"}', values: 3x95}
      - {series: 'ollin_duties_total{cluster="frequent", kind="proposal", result="missed"}', values: 0x4 1x90}
      - {series: 'ollin_duties_total{cluster="frequent", kind="proposal", result="done"}', values: 0+1x95}
      - {series: 'ollin_duties_total{cluster="skipping", kind="proposal", result="missed"}', values: 0x4 1x90}
      - {series: 'ollin_proposals_skipped_total{cluster="skipping"}', values: 0x4 1x90}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="OllinProposalMissed", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{cluster="rare"}', value: 1}]
      - {expr: 'count(ALERTS{alertname="OllinProposalMissed"})', eval_time: 70m, exp_samples: []}

  - name: slashing votes warn at a tenth of the quorum and page at half, until the round closes, and a single vote never alerts
    interval: 1m
    input_series:
      - {series: 'ollin_slashing_open_votes{cluster="mainnet", instance="a"}', values: 0 6 7 32 33x12 0}
      - {series: 'ollin_slashing_open_quorum{cluster="mainnet", instance="a"}', values: 0 65x15 0}
      - {series: 'ollin_warning{cluster="mainnet", instance="a", code="slashing_votes"}', values: _ _ 1x14 stale}
      - {series: 'ollin_slashing_open_votes{cluster="mainnet", instance="restarted"}', values: 0x17}
      - {series: 'ollin_slashing_open_quorum{cluster="mainnet", instance="restarted"}', values: 0x17}
      - {series: 'ollin_slashing_open_votes{cluster="small", instance="b"}', values: 1x17}
      - {series: 'ollin_slashing_open_quorum{cluster="small", instance="b"}', values: 2x17}
    promql_expr_test:
      - {expr: &slashing 'count by (alertname, severity, cluster) (ALERTS{alertstate="firing", cluster!=""})', eval_time: 1m, exp_samples: []}
      - {expr: *slashing, eval_time: 2m, exp_samples: [&tenth {labels: '{alertname="OllinSlashingVotes", severity="warning", cluster="mainnet"}', value: 1}]}
      - {expr: *slashing, eval_time: 3m, exp_samples: [*tenth]}
      - expr: *slashing
        eval_time: 4m
        exp_samples: &half [*tenth, {labels: '{alertname="OllinSlashingLikely", severity="critical", cluster="mainnet"}', value: 1}]
      - {expr: *slashing, eval_time: 16m, exp_samples: *half}
      - {expr: *slashing, eval_time: 17m, exp_samples: []}

  - name: the first refusal of a transaction pages, and a wrong password does not
    interval: 1m
    input_series:
      - {series: 'ollin_official_refusals_total{instance="one", reason="transaction"}', values: 0x4 1x90}
      - {series: 'ollin_official_refusals_total{instance="one", reason="login"}', values: 0+1x95}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="OllinTransactionRefused"})', eval_time: 4m, exp_samples: []}
      - expr: count(ALERTS{alertname="OllinTransactionRefused", alertstate="firing", severity="critical"})
        eval_time: 6m
        exp_samples: [{value: 1}]
      - {expr: 'count(ALERTS{alertname="OllinTransactionRefused"})', eval_time: 70m, exp_samples: []}

  - name: causes that replicas share are reported before they stop the signing, and a sound replica is not reported
    interval: 1m
    input_series:
      - {series: 'ollin_disk_free_bytes{instance="filling"}', values: 20000000000-10000000x120}
      - {series: 'ollin_disk_free_bytes{instance="full"}', values: 200000000x120}
      - {series: 'ollin_disk_free_bytes{instance="sound"}', values: 20000000000-100000x120}
      - {series: 'ollin_l1_head_age_seconds{instance="behind"}', values: -10x120}
      - {series: 'ollin_l1_head_age_seconds{instance="ahead"}', values: 30x120}
      - {series: 'ollin_l1_head_age_seconds{instance="sound"}', values: 2x50 30x5 2x65}
      - {series: 'ollin_log_live_duties{instance="flooded"}', values: 0+3000x120}
      - {series: 'ollin_log_lines_dropped_total{instance="unread"}', values: 0x110 5x10}
      - {series: 'ollin_warning{instance="one", code="signer"}', values: _x115 1x5}
      - {series: 'ollin_warning{instance="two", code="signer"}', values: _x115 1x5}
      - {series: 'ollin_warning{instance="one", code="certificate"}', values: _x115 1x5}
    promql_expr_test:
      - expr: count by (alertname, instance) (count_over_time(ALERTS{alertstate="firing", alertname!="OllinClusterVanished"}[2h]))
        eval_time: 2h
        exp_samples:
          - {labels: '{alertname="OllinDiskFills", instance="filling"}', value: 1}
          - {labels: '{alertname="OllinDiskFills", instance="full"}', value: 1}
          - {labels: '{alertname="OllinDiskNearlyFull", instance="full"}', value: 1}
          - {labels: '{alertname="OllinClockDrifts", instance="behind"}', value: 1}
          - {labels: '{alertname="OllinClockDrifts", instance="ahead"}', value: 1}
          - {labels: '{alertname="OllinLogFills"}', value: 1}
          - {labels: '{alertname="OllinLogLinesDropped", instance="unread"}', value: 1}
          - {labels: '{alertname="OllinMostReplicasCannotSign"}', value: 1}

  - name: a dead node is reported, and pages once its attester is on a committee, unless only one replica has lost it
    interval: 1m
    input_series:
      - {series: 'ollin_official_nodes{instance="cut-off", state="silent"}', values: 1x60}
      - {series: 'ollin_attesters_without_node{instance="cut-off"}', values: 2x60}
      - {series: 'ollin_committee_attesters_without_node{instance="cut-off"}', values: 1x15 0x45}
      - {series: 'ollin_warning{instance="cut-off", code="node_silent"}', values: 1x60}
      - {series: 'ollin_official_nodes{instance="two", state="silent"}', values: 0x19 1x30 0x10}
      - {series: 'ollin_attesters_without_node{instance="two"}', values: 0x19 2x30 0x10}
      - {series: 'ollin_committee_attesters_without_node{instance="two"}', values: 0x39 1x10 0x10}
    promql_expr_test:
      - expr: &firing 'count by (alertname) (ALERTS{alertstate="firing", alertname!="OllinClusterVanished"})'
        eval_time: 15m
        exp_samples: []
      - expr: *firing
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="OllinNodeSilent"}', value: 1}
          - {labels: '{alertname="OllinAttesterWithoutNode"}', value: 1}
      - expr: *firing
        eval_time: 41m
        exp_samples:
          - {labels: '{alertname="OllinNodeSilent"}', value: 1}
          - {labels: '{alertname="OllinAttesterWithoutNode"}', value: 1}
          - {labels: '{alertname="OllinDutyWithoutNode"}', value: 1}
      - expr: *firing
        eval_time: 55m
        exp_samples: []

  - name: the alerts for attesters without a node name the problems of their own cluster's nodes
    interval: 1m
    input_series:
      - {series: 'ollin_attesters_without_node{cluster="a"}', values: 2x20}
      - {series: 'ollin_committee_attesters_without_node{cluster="a"}', values: 1x20}
      - {series: 'ollin_official_node_problem{cluster="a", instance="one", problem="no_peers"}', values: 1x20}
      - {series: 'ollin_official_node_problem{cluster="a", instance="two", problem="no_peers"}', values: 1x20}
      - {series: 'ollin_official_node_problem{cluster="a", problem="behind_l1"}', values: 1x20}
      - {series: 'ollin_attesters_without_node', values: 3x20}
      - {series: 'ollin_official_node_problem{problem="other_rollup"}', values: 1x20}
    alert_rule_test:
      - alertname: OllinDutyWithoutNode
        eval_time: 15m
        exp_alerts:
          - exp_labels: {cluster: a, severity: critical}
            exp_annotations:
              summary: No working node may sign for 1 attesters of the current or the next committee.
              description: &both_problems A node does not follow L1. A node has no peers. `ollin status` has the details.
              runbook: docs/trouble.md#an-attester-has-no-working-node
      - alertname: OllinAttesterWithoutNode
        eval_time: 15m
        exp_alerts:
          - exp_labels: {cluster: a, severity: warning}
            exp_annotations:
              summary: No working node may sign for 2 attesters.
              description: *both_problems
              runbook: docs/trouble.md#an-attester-has-no-working-node
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: No working node may sign for 3 attesters.
              description: No node runs on a rollup where these attesters have stake or duties. `ollin status` has the details.
              runbook: docs/trouble.md#an-attester-has-no-working-node

  - name: companions are reported, but not for a restart of a replica or for the upgrade of a drained node
    interval: 1m
    input_series:
      - {series: 'up{job="ollin-companion", node="node-1"}', values: 0x40}
      - {series: 'ollin_official_drained{job="ollin", node="node-1"}', values: 1x19 0x20}
      - {series: 'ollin_companion_replica_serves{node="node-2", replica="one"}', values: 1x5 0x4 1x30}
      - {series: 'ollin_companion_replica_serves{node="node-2", replica="two"}', values: 1x19 0x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: []
      - expr: *firing
        eval_time: 36m
        exp_samples:
          - {labels: '{alertname="OllinCompanionDown"}', value: 1}
          - {labels: '{alertname="OllinCompanionLacksReplica"}', value: 1}

  - name: files of logins that stay different and the end of a certificate for a signer are reported
    interval: 1m
    input_series:
      - {series: 'ollin_warning{instance="one", code="secrets_differ"}', values: 1x3 stale}
      - {series: 'ollin_warning{instance="one", code="login_keys_mismatch"}', values: 1x20}
      - {series: 'ollin_certificate_expiry_timestamp_seconds{instance="one", certificate="signer"}', values: 2592600x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples: []
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="OllinLoginsDisagree"}', value: 1}
          - {labels: '{alertname="OllinCertificateExpires"}', value: 1}

  - name: new votes alert while an agreed round waits, and so do its execution and the loss of stake
    interval: 1m
    input_series:
      - {series: 'ollin_slashing_votes{instance="one"}', values: 65x9 0x10}
      - {series: 'ollin_slashing_quorum{instance="one"}', values: 65x9 0x10}
      - {series: 'ollin_slashing_agreed{instance="one", round="7"}', values: 1x9 stale}
      - {series: 'ollin_slashing_open_votes{instance="one"}', values: 0x4 33x4 0x10}
      - {series: 'ollin_slashing_open_quorum{instance="one"}', values: 0x4 65x4 0x10}
      - {series: 'ollin_slashes_executed_total{instance="one"}', values: 0x9 1x10}
      - {series: 'ollin_stake_lost_tokens{instance="one"}', values: 2000x9 4000x10}
      - {series: 'ollin_attesters_stopped{instance="one"}', values: 0x9 1x10}
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="OllinSlashAgreed"}', value: 1}
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="OllinSlashAgreed"}', value: 1}
          - {labels: '{alertname="OllinSlashingVotes"}', value: 1}
          - {labels: '{alertname="OllinSlashingLikely"}', value: 1}
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="OllinSlashExecuted"}', value: 1}
          - {labels: '{alertname="OllinStakeFell"}', value: 1}
          - {labels: '{alertname="OllinAttesterStopped"}', value: 1}

  - name: quick and slow series of restarts are reported, and maintenance is not
    interval: 10m
    input_series:
      - {series: 'process_start_time_seconds{job="ollin", instance="quick"}', values: 0x20 1+1x7}
      - {series: 'process_start_time_seconds{job="ollin-companion", instance="slow"}', values: 0x2 1x2 2x2 3x2 4x2 5x2 6x2 7x2 8x2 9x2}
      - {series: 'process_start_time_seconds{job="ollin", instance="maintained"}', values: 0x23 1 2 3 4 4}
      - {series: 'process_start_time_seconds{job="ollin", instance="repaired"}', values: 0+1x9 9x20}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="OllinRestartsOften"})
        eval_time: 281m
        exp_samples: [{labels: '{instance="quick"}', value: 1}, {labels: '{instance="slow"}', value: 1}]

  - name: a wrong coinbase that one replica has seen is reported
    interval: 1m
    input_series:
      - {series: 'ollin_attesters_with_wrong_coinbase{instance="one"}', values: 0 0 2}
      - {series: 'ollin_attesters_with_wrong_coinbase{instance="two"}', values: 0 0 0}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="OllinWrongCoinbase"})
        eval_time: 2m
        exp_samples: [{labels: '{alertname="OllinWrongCoinbase"}', value: 1}]
