# Unit tests of alerts.yml, for `promtool test rules`. Each scenario lasts two hours, and lists all alerts that fire at its end.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: all members are down
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 0+0x120 }
      - { series: 'up{job="jeroboam",instance="b"}', values: 0+0x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamDown"}', value: 1 }

  - name: no member is discovered
    interval: 1m
    input_series: []
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamDown"}', value: 1 }

  - name: the survivor has no quorum
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'up{job="jeroboam",instance="b"}', values: 0+0x120 }
      - { series: 'jeroboam_raft_has_leader{job="jeroboam",instance="a"}', values: 0+0x120 }
      - { series: 'jeroboam_raft_ready{job="jeroboam",instance="a"}', values: 0+0x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamMemberDown"}', value: 1 }
          - { labels: '{alertname="JeroboamQuorumLost"}', value: 1 }

  - name: one member is cut off
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_raft_has_leader{job="jeroboam",instance="a"}', values: 0+0x120 }
      - { series: 'jeroboam_raft_ready{job="jeroboam",instance="a"}', values: 0+0x120 }
      - { series: 'jeroboam_raft_has_leader{job="jeroboam",instance="b"}', values: 1+0x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamMemberNotReady"}', value: 1 }

  - name: two of three voters respond
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_raft_voters{job="jeroboam",instance="a"}', values: 3+0x120 }
      - { series: 'jeroboam_raft_voters_responding{job="jeroboam",instance="a"}', values: 2+0x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamQuorumAtRisk"}', value: 1 }

  - name: four of five voters respond
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_raft_voters{job="jeroboam",instance="a"}', values: 5+0x120 }
      - { series: 'jeroboam_raft_voters_responding{job="jeroboam",instance="a"}', values: 4+0x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples: []

  - name: a single voter
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_raft_incarnation{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_raft_voters{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_raft_voters_responding{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_raft_digest_compared_index{job="jeroboam",instance="a"}', values: 0+0x120 }
      - { series: 'jeroboam_raft_applied_index{job="jeroboam",instance="a"}', values: 0+9x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples: []

  - name: a crash loop
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_raft_incarnation{job="jeroboam",instance="a"}', values: 1+1x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamMemberRestarting"}', value: 1 }

  - name: a leader that flaps
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_raft_is_leader{job="jeroboam",instance="a"}', values: 1+0x110 0 1 0 1 0 1 0 1 1 1 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamLeaderChanging"}', value: 1 }

  - name: a rolling restart
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_raft_is_leader{job="jeroboam",instance="a"}', values: 1+0x110 0 0 0 1 1 1 0 0 0 1 }
      - { series: 'jeroboam_raft_incarnation{job="jeroboam",instance="a"}', values: 1+0x110 2+0x9 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples: []

  - name: a slow disk
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_raft_latency_seconds{job="jeroboam",instance="a"}', values: 0.3+0x120 }
      - { series: 'jeroboam_log_fsync_duration_seconds_bucket{job="jeroboam",instance="a",le="0.25"}', values: 0+10x120 }
      - { series: 'jeroboam_log_fsync_duration_seconds_bucket{job="jeroboam",instance="a",le="0.5"}', values: 0+100x120 }
      - { series: 'jeroboam_log_fsync_duration_seconds_bucket{job="jeroboam",instance="a",le="+Inf"}', values: 0+100x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamFsyncSlow"}', value: 1 }
          - { labels: '{alertname="JeroboamLatencyHigh"}', value: 1 }

  - name: server errors
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_http_request_duration_seconds_count{job="jeroboam",instance="a",route="/v1/clusters",code="503"}', values: 0+10x120 }
      - { series: 'jeroboam_http_request_duration_seconds_count{job="jeroboam",instance="a",route="/v1/clusters",code="200"}', values: 0+90x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamRequestsFailing"}', value: 1 }

  - name: failed probes and client errors
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_http_request_duration_seconds_count{job="jeroboam",instance="a",route="/readyz",code="503"}', values: 0+10x120 }
      - { series: 'jeroboam_http_request_duration_seconds_count{job="jeroboam",instance="a",route="/v1/clusters",code="404"}', values: 0+10x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples: []

  - name: few file descriptors
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'process_open_fds{job="jeroboam",instance="a"}', values: 950+0x120 }
      - { series: 'process_max_fds{job="jeroboam",instance="a"}', values: 1000+0x120 }
      - { series: 'jeroboam_build_info{job="jeroboam",instance="a"}', values: 1+0x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamFileDescriptorsLow"}', value: 1 }

  - name: another program's file descriptors
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'process_open_fds{job="jeroboam",instance="a"}', values: 950+0x120 }
      - { series: 'process_max_fds{job="jeroboam",instance="a"}', values: 1000+0x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples: []

  - name: a disk near its reserve
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_disk_available_bytes{job="jeroboam",instance="a"}', values: 140+0x120 }
      - { series: 'jeroboam_disk_reserve_bytes{job="jeroboam",instance="a"}', values: 100+0x120 }
      - { series: 'jeroboam_disk_size_bytes{job="jeroboam",instance="a"}', values: 1000+0x120 }
      - { series: 'jeroboam_disk_low{job="jeroboam",instance="a"}', values: 0+0x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamDiskFillingUp"}', value: 1 }

  - name: a disk below its reserve
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_disk_available_bytes{job="jeroboam",instance="a"}', values: 90+0x120 }
      - { series: 'jeroboam_disk_reserve_bytes{job="jeroboam",instance="a"}', values: 100+0x120 }
      - { series: 'jeroboam_disk_size_bytes{job="jeroboam",instance="a"}', values: 1000+0x120 }
      - { series: 'jeroboam_disk_low{job="jeroboam",instance="a"}', values: 1+0x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamDiskFull"}', value: 1 }

  - name: lost writes
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_raft_data_loss_alarm{job="jeroboam",instance="a"}', values: 1+0x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamDataLoss"}', value: 1 }

  - name: a missing master key
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_member_alarm{job="jeroboam",instance="a",kind="master_key"}', values: 1+0x120 }
      - { series: 'jeroboam_member_alarm{job="jeroboam",instance="a",kind="other_group"}', values: 0+0x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamMasterKeyMissing"}', value: 1 }

  - name: a certificate that expires, beside an alarm that has an alert of its own
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_condition{job="jeroboam",instance="a",kind="certificate",severity="warning"}', values: 1+0x60 }
      - { series: 'jeroboam_condition{job="jeroboam",instance="a",kind="certificate",severity="alarm"}', values: _x60 1+0x60 }
      - { series: 'jeroboam_condition{job="jeroboam",instance="a",kind="master_key",severity="alarm"}', values: 1+0x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="JeroboamWarning"}', value: 1 }
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamAlarm"}', value: 1 }

  - name: a peer in another group
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_member_alarm{job="jeroboam",instance="a",kind="other_group"}', values: 1+0x120 }
      - { series: 'jeroboam_member_alarm{job="jeroboam",instance="a",kind="master_key"}', values: 0+0x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamSecondGroup"}', value: 1 }

  - name: digests that differ
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_raft_digest_mismatches{job="jeroboam",instance="a"}', values: 1+0x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamStateDiverged"}', value: 1 }

  - name: digests that are not compared
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_raft_incarnation{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_raft_voters{job="jeroboam",instance="a"}', values: 3+0x120 }
      - { series: 'jeroboam_raft_digest_compared_index{job="jeroboam",instance="a"}', values: 5+0x120 }
      - { series: 'jeroboam_raft_applied_index{job="jeroboam",instance="a"}', values: 0+9x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamDigestCheckStalled"}', value: 1 }

  - name: a member that started after the last comparison
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_raft_incarnation{job="jeroboam",instance="a"}', values: 1+0x69 2+0x50 }
      - { series: 'jeroboam_raft_voters{job="jeroboam",instance="a"}', values: 3+0x120 }
      - { series: 'jeroboam_raft_digest_compared_index{job="jeroboam",instance="a"}', values: 0+0x120 }
      - { series: 'jeroboam_raft_applied_index{job="jeroboam",instance="a"}', values: 0+9x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples: []

  - name: backups that fail
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_backup_failures_total{job="jeroboam",instance="a"}', values: 0+1x120 }
      - { series: 'jeroboam_backup_interval_seconds{job="jeroboam",instance="a"}', values: 600+0x120 }
      - { series: 'jeroboam_backup_last_success_timestamp_seconds{job="jeroboam",instance="a"}', values: 60+0x120 }
      - { series: 'process_start_time_seconds{job="jeroboam",instance="a"}', values: 7000+0x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamBackupFailed"}', value: 1 }
          - { labels: '{alertname="JeroboamBackupStale"}', value: 1 }

  - name: no backup since the start
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_backup_interval_seconds{job="jeroboam",instance="a"}', values: 600+0x120 }
      - { series: 'jeroboam_backup_last_success_timestamp_seconds{job="jeroboam",instance="a"}', values: 0+0x120 }
      - { series: 'process_start_time_seconds{job="jeroboam",instance="a"}', values: 1+0x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamBackupStale"}', value: 1 }

  - name: the first backup is not due yet
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_backup_interval_seconds{job="jeroboam",instance="a"}', values: 600+0x120 }
      - { series: 'jeroboam_backup_last_success_timestamp_seconds{job="jeroboam",instance="a"}', values: 0+0x120 }
      - { series: 'process_start_time_seconds{job="jeroboam",instance="a"}', values: 6500+0x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples: []

  - name: another member has made the backup
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_backup_interval_seconds{job="jeroboam",instance="a"}', values: 600+0x120 }
      - { series: 'jeroboam_backup_last_success_timestamp_seconds{job="jeroboam",instance="a"}', values: 60+0x120 }
      - { series: 'jeroboam_backup_last_success_timestamp_seconds{job="jeroboam",instance="b"}', values: 0+60x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples: []

  - name: no backup schedule
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'process_start_time_seconds{job="jeroboam",instance="a"}', values: 1+0x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples: []

  - name: clusters without an owner
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_ownership_unowned_clusters{job="jeroboam",instance="a"}', values: 0+0x120 }
      - { series: 'jeroboam_ownership_unassignable_clusters{job="jeroboam",instance="a"}', values: 2+0x120 }
      - { series: 'jeroboam_ownership_unmet_pins{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_operations_stuck{job="jeroboam",instance="a",cause="no_owner"}', values: 1+0x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamClustersUnowned"}', value: 1 }
          - { labels: '{alertname="JeroboamOperationsStuck"}', value: 1 }
          - { labels: '{alertname="JeroboamPinsUnmet"}', value: 1 }

  - name: leases that expire
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_ownership_lease_expirations_total{job="jeroboam",instance="a"}', values: 0+1x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamLeasesExpiring"}', value: 1 }

  - name: an expired CA
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_cluster_ca_expiry_seconds{job="jeroboam",instance="a",kind="kubernetes"}', values: -5+0x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamClusterCaExpiring"}', value: 1 }

  - name: an audit sink that is down
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_audit_failures_total{job="jeroboam",instance="a",sink="webhook"}', values: 0+2x120 }
      - { series: 'jeroboam_audit_lag_events{job="jeroboam",instance="a",sink="webhook"}', values: 9+0x120 }
      - { series: 'jeroboam_audit_lost_events{job="jeroboam",instance="a",sink="webhook"}', values: 0+5x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamAuditDeliveryFailing"}', value: 1 }
          - { labels: '{alertname="JeroboamAuditEventsLost"}', value: 1 }

  - name: an old loss, reported by a new leader
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_audit_lost_events{job="jeroboam",instance="b",sink="file"}', values: 7+0x100 }
      - { series: 'jeroboam_audit_lost_events{job="jeroboam",instance="a",sink="file"}', values: _x100 7+0x20 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples: []

  - name: a collector that is down
    interval: 1m
    input_series:
      - { series: 'up{job="jeroboam",instance="a"}', values: 1+0x120 }
      - { series: 'jeroboam_trace_spans_total{job="jeroboam",instance="a",outcome="export_failed"}', values: 0+5x120 }
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - { labels: '{alertname="JeroboamSpansDropped"}', value: 1 }
