# Prometheus alert rules for Jeroboam. Scrape each Raft group as one job whose name contains "jeroboam".
# `runbook` is a path in the source tree; docs/operating/monitoring.md explains the setup. Check changes with `make monitoring`.
groups:
  - name: jeroboam-availability
    rules:
      - alert: JeroboamDown
        expr: max by (job) (up{job=~".*jeroboam.*"}) == 0 or absent(up{job=~".*jeroboam.*"})
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No Jeroboam member can be scraped."
          runbook: docs/operating/runbook.md#jeroboamdown

      - alert: JeroboamQuorumLost
        expr: max by (job) (jeroboam_raft_has_leader) == 0
        for: 15s
        labels:
          severity: critical
        annotations:
          summary: "The Raft group {{ $labels.job }} has no leader with a quorum, and refuses requests."
          runbook: docs/operating/runbook.md#jeroboamquorumlost

      - alert: JeroboamQuorumAtRisk
        expr: |-
          jeroboam_raft_voters_responding < jeroboam_raft_voters
          and jeroboam_raft_voters_responding <= floor(jeroboam_raft_voters / 2) + 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The Raft group {{ $labels.job }} loses its quorum if one more voter fails."
          runbook: docs/operating/runbook.md#jeroboamquorumatrisk

      - alert: JeroboamMemberDown
        expr: up{job=~".*jeroboam.*"} == 0 and on (job) max by (job) (up) == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The member {{ $labels.instance }} cannot be scraped."
          runbook: docs/operating/runbook.md#jeroboammemberdown

      - alert: JeroboamMemberNotReady
        expr: jeroboam_raft_ready == 0 and on (job) max by (job) (jeroboam_raft_has_leader) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The member {{ $labels.instance }} serves no requests, although its group has a leader."
          runbook: docs/operating/runbook.md#jeroboammembernotready

      - alert: JeroboamMemberRestarting
        expr: changes(jeroboam_raft_incarnation[15m]) > 3
        labels:
          severity: warning
        annotations:
          summary: "The member {{ $labels.instance }} has restarted {{ $value }} times in 15 minutes."
          runbook: docs/operating/runbook.md#jeroboammemberrestarting

      - alert: JeroboamLeaderChanging
        expr: sum by (job) (resets(jeroboam_raft_is_leader[15m])) > 3
        labels:
          severity: warning
        annotations:
          summary: "The Raft group {{ $labels.job }} has lost its leader {{ $value }} times in 15 minutes."
          runbook: docs/operating/runbook.md#jeroboamleaderchanging

      - alert: JeroboamLatencyHigh
        expr: jeroboam_raft_latency_seconds > 0.075
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The network or disk of {{ $labels.instance }} is slow enough to delay a failover."
          runbook: docs/operating/runbook.md#jeroboamlatencyhigh

      - alert: JeroboamRequestsFailing
        expr: |-
          sum by (job) (rate(jeroboam_http_request_duration_seconds_count{route=~"/v1/.+",code=~"5.."}[5m]))
          / sum by (job) (rate(jeroboam_http_request_duration_seconds_count{route=~"/v1/.+"}[5m])) > 0.05
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.job }} fail with a server error."
          runbook: docs/operating/runbook.md#jeroboamrequestsfailing

      - alert: JeroboamFileDescriptorsLow
        expr: process_open_fds / process_max_fds > 0.9 and on (job, instance) jeroboam_build_info
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The member {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors."
          runbook: docs/operating/runbook.md#jeroboamfiledescriptorslow

  - name: jeroboam-data
    rules:
      - alert: JeroboamDiskFull
        expr: jeroboam_disk_low == 1
        for: 15s
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full. If it is a voter, all members refuse creates and updates."
          runbook: docs/operating/runbook.md#jeroboamdiskfull

      - alert: JeroboamDiskFillingUp
        expr: |-
          (jeroboam_disk_available_bytes < 1.5 * jeroboam_disk_reserve_bytes or jeroboam_disk_available_bytes < 0.1 * jeroboam_disk_size_bytes)
          and jeroboam_disk_low == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.instance }} has only {{ $value | humanize1024 }}B free."
          runbook: docs/operating/runbook.md#jeroboamdiskfillingup

      - alert: JeroboamFsyncSlow
        expr: histogram_quantile(0.99, rate(jeroboam_log_fsync_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "One fsync in a hundred takes over {{ $value | humanizeDuration }} on {{ $labels.instance }}."
          runbook: docs/operating/runbook.md#jeroboamfsyncslow

      - alert: JeroboamDataLoss
        expr: jeroboam_raft_data_loss_alarm == 1
        labels:
          severity: critical
        annotations:
          summary: "The member {{ $labels.instance }} reports that the Raft group has lost acknowledged writes."
          runbook: docs/operating/runbook.md#jeroboamdataloss

      - alert: JeroboamAlarm
        expr: jeroboam_condition{severity="alarm",kind!~"backup_stale|disk_space|master_key|other_group|raft"} == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "The member {{ $labels.instance }} has the alarm {{ $labels.kind }} {{ $labels.subject }}; `jeroboam status` has the remedy."
          runbook: docs/operating/runbook.md#jeroboamalarm

      - alert: JeroboamWarning
        expr: jeroboam_condition{severity="warning",kind!="backup_failed"} == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The member {{ $labels.instance }} has the warning {{ $labels.kind }} {{ $labels.subject }}; `jeroboam status` has the remedy."
          runbook: docs/operating/runbook.md#jeroboamwarning

      - alert: JeroboamMasterKeyMissing
        expr: jeroboam_member_alarm{kind="master_key"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The member {{ $labels.instance }} lacks the master key, and cannot decrypt."
          runbook: docs/operating/runbook.md#jeroboammasterkeymissing

      - alert: JeroboamSecondGroup
        expr: jeroboam_member_alarm{kind="other_group"} == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "A peer of {{ $labels.instance }} belongs to another Raft group."
          runbook: docs/operating/runbook.md#jeroboamsecondgroup

      - alert: JeroboamStateDiverged
        expr: jeroboam_raft_digest_mismatches > 0
        labels:
          severity: critical
        annotations:
          summary: "The state of {{ $labels.instance }} differs from another member's."
          runbook: docs/operating/runbook.md#jeroboamstatediverged

      - alert: JeroboamDigestCheckStalled
        expr: |-
          changes(jeroboam_raft_digest_compared_index[1h]) == 0 and changes(jeroboam_raft_applied_index[1h]) > 0
          and jeroboam_raft_voters > 1 and jeroboam_raft_incarnation == jeroboam_raft_incarnation offset 1h
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "The member {{ $labels.instance }} applies writes, but has not compared its state with another member's for an hour."
          runbook: docs/operating/runbook.md#jeroboamdigestcheckstalled

      - alert: JeroboamBackupFailed
        expr: increase(jeroboam_backup_failures_total[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: "A scheduled backup has failed on {{ $labels.instance }}."
          runbook: docs/operating/runbook.md#jeroboambackupfailed

      - alert: JeroboamBackupStale
        expr: |-
          time() - (
            max by (job) (jeroboam_backup_last_success_timestamp_seconds > 0) or min by (job) (process_start_time_seconds)
          ) > 2 * max by (job) (jeroboam_backup_interval_seconds)
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "The Raft group {{ $labels.job }} has had no scheduled backup for {{ $value | humanizeDuration }}."
          runbook: docs/operating/runbook.md#jeroboambackupstale

  - name: jeroboam-clusters
    rules:
      - alert: JeroboamClustersUnowned
        expr: sum by (job) (jeroboam_ownership_unowned_clusters + jeroboam_ownership_unassignable_clusters) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Clusters of {{ $labels.job }} have no owner that can act on them."
          runbook: docs/operating/runbook.md#jeroboamclustersunowned

      - alert: JeroboamLeasesExpiring
        expr: increase(jeroboam_ownership_lease_expirations_total[15m]) > 3 or increase(jeroboam_ownership_fenced_writes_total[15m]) > 10
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The member {{ $labels.instance }} keeps losing its lease or its clusters."
          runbook: docs/operating/runbook.md#jeroboamleasesexpiring

      - alert: JeroboamPinsUnmet
        expr: sum by (job) (jeroboam_ownership_unmet_pins) > 0
        for: 30m
        labels:
          severity: info
        annotations:
          summary: "{{ $value }} clusters of {{ $labels.job }} are not on the member that they are pinned to."
          runbook: docs/operating/runbook.md#jeroboampinsunmet

      - alert: JeroboamOperationsStuck
        expr: sum by (job, cause) (jeroboam_operations_stuck) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} operations of {{ $labels.job }} are stuck ({{ $labels.cause }})."
          runbook: docs/operating/runbook.md#jeroboamoperationsstuck

      - alert: JeroboamClusterCaExpiring
        expr: min by (job, kind) (jeroboam_cluster_ca_expiry_seconds) < 30 * 86400
        labels:
          severity: warning
        annotations:
          summary: "A cluster's {{ $labels.kind }} CA expires within 30 days, or has expired."
          runbook: docs/operating/runbook.md#jeroboamclustercaexpiring

  - name: jeroboam-exports
    rules:
      - alert: JeroboamAuditDeliveryFailing
        expr: increase(jeroboam_audit_failures_total[5m]) > 0 and jeroboam_audit_lag_events > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The audit sink {{ $labels.sink }} does not accept records."
          runbook: docs/operating/runbook.md#jeroboamauditdeliveryfailing

      - alert: JeroboamAuditEventsLost
        expr: delta((max by (job, sink) (jeroboam_audit_lost_events))[1h:1m]) > 0
        labels:
          severity: critical
        annotations:
          summary: "Events were dropped before they reached the audit sink {{ $labels.sink }}."
          runbook: docs/operating/runbook.md#jeroboamauditeventslost

      - alert: JeroboamSpansDropped
        expr: sum by (job, instance) (rate(jeroboam_trace_spans_total{outcome!="exported"}[5m])) > 0
        for: 15m
        labels:
          severity: info
        annotations:
          summary: "The member {{ $labels.instance }} drops trace spans."
          runbook: docs/operating/runbook.md#jeroboamspansdropped
