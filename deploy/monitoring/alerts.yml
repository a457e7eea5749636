# Generated from tools/monitoring by `make generate`.
groups:
  - name: quorate-critical
    rules:
      - alert: QuorateNoLeader
        expr: |-
          group by (job) (up and on (job) last_over_time(quorate_ready[7d]))
          unless on (job) (quorate_is_leader == 1 and (quorate_ready == 1 or quorate_stalled == 1))
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No leader with a majority is seen: writes fail"
          description: "quorate_ready: 1 when requests may be sent here. quorate_is_leader: 1 on the leader. quorate_stalled: 1 on a leader whose pending writes are not committed, applied or certified."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/availability.md#writes-fail"
      - alert: QuorateLeaderStalled
        expr: |-
          sum by (job) (avg_over_time(quorate_stalled[2m])) > 0.5
        labels:
          severity: critical
        annotations:
          summary: "The leader makes no progress with pending writes; its /readyz says why"
          description: "quorate_stalled: 1 on a leader whose pending writes are not committed, applied or certified."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/availability.md#stalled-leader"
      - alert: QuorateNotCertifying
        expr: |-
          quorate_certification_lag_seconds >= 120
          and on (job, instance) (quorate_is_leader == 1 unless (quorate_ready == 0 unless quorate_stalled == 1))
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Writes to ledger {{ $labels.ledger }} are not certified"
          description: "quorate_certification_lag_seconds: Time for which a ledger has had uncertified leaves without a newer certified checkpoint. quorate_is_leader: 1 on the leader. quorate_ready: 1 when requests may be sent here. quorate_stalled: 1 on a leader whose pending writes are not committed, applied or certified."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/availability.md#writes-fail"
      - alert: QuorateLeaderReadOnly
        expr: |-
          quorate_read_only == 1 and quorate_is_leader == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The leader's disk is nearly full: writes are refused"
          description: "quorate_read_only: 1 when the disk is nearly full, so that this node takes no writes. quorate_is_leader: 1 on the leader."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/disks.md#full-disk"
      - alert: QuorateRootsDiffer
        expr: |-
          quorate_root_mismatch_total > 0
        labels:
          severity: critical
        annotations:
          summary: "Another member signed a root that differs from this node's"
          description: "quorate_root_mismatch_total: Roots signed by other members that differ from the ones computed here."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/integrity.md#diverged-node"
      - alert: QuorateEvidenceKept
        expr: |-
          quorate_evidence_files > 0
        labels:
          severity: critical
        annotations:
          summary: "A node lied, or its key was stolen"
          description: "quorate_evidence_files: Proofs that another node lied, kept in evidence/ of the data directory."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/integrity.md#evidence"
      - alert: QuorateWitnessSawAnotherHistory
        expr: |-
          quorate_witness_submissions_total{result=~"other_root|not_consistent"} > 0
        labels:
          severity: critical
        annotations:
          summary: "Witness {{ $labels.witness }} cosigned another history"
          description: "quorate_witness_submissions_total: Checkpoints sent to an outside witness: accepted, conflict (it had another size; sent again), or why it failed."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/integrity.md#diverged-node"
      - alert: QuorateAuditFoundDifference
        expr: |-
          max_over_time(quorate_audit_replicas{standing="different"}[1h]) > 0
        labels:
          severity: critical
        annotations:
          summary: "A replica's root of ledger {{ $labels.ledger }} is not the auditor's"
          description: "quorate_audit_replicas: Replicas by what the last comparison found."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/integrity.md#diverged-node"
      - alert: QuorateAuditorDown
        expr: |-
          up == 0 and on (job, instance) last_over_time(quorate_audit_ready[7d])
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The auditor does not answer: it also exits when it finds something wrong"
          description: "quorate_audit_ready: 1 while the audit is up to date and nothing is wrong."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/auditor.md#what-it-says"
      - alert: QuorateClusterRootsDiffer
        expr: |-
          quorate_operator_cluster_condition{condition="RootsConsistent",status="False"} == 1
        labels:
          severity: critical
        annotations:
          summary: "QuorateCluster {{ $labels.name }} has members whose roots differ"
          description: "quorate_operator_cluster_condition: 1 for the present status of each condition of a QuorateCluster."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#clusters-of-the-operator"
      - alert: QuorateClusterUnavailable
        expr: |-
          quorate_operator_cluster_condition{condition="Available",status="False"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "QuorateCluster {{ $labels.name }} does not serve"
          description: "quorate_operator_cluster_condition: 1 for the present status of each condition of a QuorateCluster."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#clusters-of-the-operator"
      - alert: QuorateGatewayVerificationFailed
        expr: |-
          quorate_gateway_verification_failures_total > 0
        labels:
          severity: critical
        annotations:
          summary: "A gateway received a response from the cluster that failed verification"
          description: "quorate_gateway_verification_failures_total: Responses of the cluster that failed verification."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#gateways"
      - alert: QuorateUntrustedImageRunning
        expr: |-
          max by (job, pod_namespace) (quorate_gateway_flagged_pods{verdict="untrusted"}) > 0
        labels:
          severity: critical
        annotations:
          summary: "A running Pod has an untrusted image or component"
          description: "quorate_gateway_flagged_pods: Running Pods that fail their gate, by the Pods' namespace and the verdict."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#gates"
      - alert: QuorateCaptureGap
        expr: |-
          quorate_capture_gaps_total > 0
        labels:
          severity: critical
        annotations:
          summary: "A capture has recorded a gap: changes of tables may be missing from their history"
          description: "quorate_capture_gaps_total: Gaps that this process has recorded."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#captured-tables"
      - alert: QuorateCaptureSlotNearlyLost
        expr: |-
          quorate_capture_slot_safe_bytes < quorate_capture_slot_retained_bytes
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "After {{ $value | humanize1024 }}B more of write-ahead log, PostgreSQL gives up a capture's slot and changes are lost"
          description: "quorate_capture_slot_safe_bytes: Write-ahead log that can be written until the slot is lost; absent without max_slot_wal_keep_size. quorate_capture_slot_retained_bytes: Write-ahead log that the database keeps for the replication slot."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#captured-tables"
      - alert: QuorateClusterMissing
        expr: |-
          group by (job) (last_over_time(quorate_ready[1d])) unless on (job) up
          unless on (job) label_join(
            group by (namespace, name) (last_over_time(quorate_operator_cluster_condition[2d]) and on (job) up == 1),
            "job", "/", "namespace", "name")
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Prometheus no longer finds any node of {{ $labels.job }}"
          description: "quorate_ready: 1 when requests may be sent here. quorate_operator_cluster_condition: 1 for the present status of each condition of a QuorateCluster."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#missing-pods"
  - name: quorate-warning
    rules:
      - alert: QuorateNotScraped
        expr: |-
          absent(quorate_ready)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus gets the metrics of no node"
          description: "quorate_ready: 1 when requests may be sent here."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#prometheus-and-grafana"
      - alert: QuorateNodeDown
        expr: |-
          up == 0 and on (job) last_over_time(quorate_ready[7d])
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "A node does not answer"
          description: "quorate_ready: 1 when requests may be sent here."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/availability.md#node-down"
      - alert: QuorateNodeStopped
        expr: |-
          quorate_fault > 0
        labels:
          severity: warning
        annotations:
          summary: "A node has stopped serving because of a fault"
          description: "quorate_fault: 1 when this node has stopped because of a fault."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/README.md#find-the-symptom"
      - alert: QuorateNodeNotReady
        expr: |-
          quorate_ready == 0 unless quorate_fault == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "A node is not ready; its /readyz says why"
          description: "quorate_ready: 1 when requests may be sent here. quorate_fault: 1 when this node has stopped because of a fault."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/availability.md#node-down"
      - alert: QuorateFollowerReadOnly
        expr: |-
          quorate_read_only == 1 and quorate_is_leader == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A follower's disk is nearly full"
          description: "quorate_read_only: 1 when the disk is nearly full, so that this node takes no writes. quorate_is_leader: 1 on the leader."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/disks.md#full-disk"
      - alert: QuorateDiskFillsUp
        expr: |-
          predict_linear(quorate_disk_free_bytes[6h], 86400) < 0
        for: 20m
        labels:
          severity: warning
        annotations:
          summary: "At this rate a node's disk is full within a day"
          description: "quorate_disk_free_bytes: Free space for this node's data; the smallest of its file systems."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/disks.md#full-disk"
      - alert: QuorateNodeSlow
        expr: |-
          quorate_unwell == 1 and quorate_clock_error_seconds == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "A node is much slower than the others"
          description: "quorate_unwell: 1 when this node should not lead: its clock is wrong, or it is much slower than the others. quorate_clock_error_seconds: How far the clock is from those of the other nodes, if a majority of them agrees that it is wrong."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/disks.md#slow-disk"
      - alert: QuorateClockWrong
        expr: |-
          quorate_clock_error_seconds > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "A node's clock is off by {{ $value | humanizeDuration }}"
          description: "quorate_clock_error_seconds: How far the clock is from those of the other nodes, if a majority of them agrees that it is wrong."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/time.md#wrong-clock"
      - alert: QuorateDiskSlow
        expr: |-
          histogram_quantile(0.99, rate(quorate_log_sync_seconds_bucket[5m])) > 0.05
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "One sync of the log in a hundred takes {{ $value | humanizeDuration }} or more"
          description: "quorate_log_sync_seconds: Time to make a group of log writes durable."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/disks.md#slow-disk"
      - alert: QuorateLeaderFlapping
        expr: |-
          max by (job) (changes(quorate_raft_term[15m])) > 4
        labels:
          severity: warning
        annotations:
          summary: "There were more than four elections in 15 minutes"
          description: "quorate_raft_term: Raft term."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/availability.md#leader-changes"
      - alert: QuorateNodeBehind
        expr: |-
          max by (job) (quorate_raft_committed_index offset 2m) - on (job) group_right quorate_raft_applied_index > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A node has not applied what was committed two minutes ago"
          description: "quorate_raft_committed_index: Last entry known to be committed. quorate_raft_applied_index: Last entry applied."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/disks.md#slow-disk"
      - alert: QuorateSignerFailing
        expr: |-
          quorate_signer_failing > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The process that holds a cosigner key gives no signatures"
          description: "quorate_signer_failing: 1 while the process that holds the cosigner key gives no signatures."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/keys.md#when-the-signer-fails"
      - alert: QuorateSignerSlow
        expr: |-
          increase(quorate_signer_skipped_total[5m]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A cosigner key is too slow for the checkpoints"
          description: "quorate_signer_skipped_total: Checkpoints not cosigned because that key was slow or away."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/keys.md#how-fast-it-must-be"
      - alert: QuorateReleasesDoNotFit
        expr: |-
          quorate_peers_refused > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Two nodes have no protocol version in common"
          description: "quorate_peers_refused: Nodes that support none of this node's protocol versions."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/upgrade.md#nodes-that-refuse-each-other"
      - alert: QuorateDataDamaged
        expr: |-
          quorate_scrub_damage_total > 0
        labels:
          severity: warning
        annotations:
          summary: "Scrubbing found damage"
          description: "quorate_scrub_damage_total: Damage that scrubbing found."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/disks.md#damaged-node"
      - alert: QuorateSnapshotRefused
        expr: |-
          increase(quorate_snapshots_refused_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "A snapshot failed verification: look at the node that sent it"
          description: "quorate_snapshots_refused_total: Received snapshots that failed verification."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/sizing.md#snapshots"
      - alert: QuorateSnapshotNotCertified
        expr: |-
          increase(quorate_snapshots_uncertified_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "No majority signed a snapshot, so the Raft log is not purged"
          description: "quorate_snapshots_uncertified_total: Copies of the state that no majority signed in time; the previous snapshot stays in use."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/sizing.md#snapshots"
      - alert: QuorateCertificateExpires
        expr: |-
          quorate_certificate_expiry_seconds - time() < 30 * 86400
        labels:
          severity: warning
        annotations:
          summary: "A {{ $labels.certificate }} certificate has less than 30 days left"
          description: "quorate_certificate_expiry_seconds: When the certificate in use expires, Unix time."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/time.md#expired-certificate"
      - alert: QuorateCredentialExpires
        expr: |-
          max by (job, kind) (quorate_credentials_expiring{kind!="short_lived_key"} or quorate_gateway_credentials_expiring) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Credentials of the kind {{ $labels.kind }} are due for replacement; `quorate doctor` or the log names them"
          description: "quorate_credentials_expiring: Keys and certificates that are due for replacement, by kind. quorate_gateway_credentials_expiring: TLS certificates and CAs of Sigstore signers that are due for replacement, by kind."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/time.md#other-credentials"
      - alert: QuorateCertificateRefused
        expr: |-
          increase(quorate_certificate_reloads_total{result="refused"}[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "New certificate files cannot be used; the log says why"
          description: "quorate_certificate_reloads_total: New certificates taken or refused."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/keys.md#certificates"
      - alert: QuorateCallsFail
        expr: |-
          sum by (job) (rate(quorate_calls_total{code=~"UNAVAILABLE|RESOURCE_EXHAUSTED|DEADLINE_EXCEEDED|INTERNAL"}[5m]))
          / sum by (job) (rate(quorate_calls_total[5m])) > 0.05
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of the calls fail"
          description: "quorate_calls_total: Answered calls by gRPC code."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/availability.md#overload"
      - alert: QuorateOverLimit
        expr: |-
          increase(quorate_over_limit_total[5m]) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Callers keep reaching the limit {{ $labels.limit }}"
          description: "quorate_over_limit_total: What was refused because its caller, or all together, had as much as they may have."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/availability.md#overload"
      - alert: QuorateConnectionsRefused
        expr: |-
          increase(quorate_connections_refused_total[5m]) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.listener }} port keeps refusing connections: {{ $labels.reason }}"
          description: "quorate_connections_refused_total: Connections over the limit, or whose handshake failed."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/runbook/availability.md#overload"
      - alert: QuorateAuditTrailIncomplete
        expr: |-
          increase(quorate_trail_records_lost_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "Records are missing in _audit; the node's log has them"
          description: "quorate_trail_records_lost_total: Records that are in this node's log, and missing in _audit."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#the-audit-trail"
      - alert: QuorateWitnessBehind
        expr: |-
          quorate_witness_lag_seconds >= 300
          and on (job, instance) quorate_is_leader == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Witness {{ $labels.witness }} does not cosign ledger {{ $labels.ledger }}"
          description: "quorate_witness_lag_seconds: Time for which an outside witness has been behind without cosigning a newer checkpoint. quorate_is_leader: 1 on the leader."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/auditor.md#what-to-watch"
      - alert: QuorateAuditorBehind
        expr: |-
          quorate_audit_ready == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The audit of ledger {{ $labels.ledger }} is behind or incomplete"
          description: "quorate_audit_ready: 1 while the audit is up to date and nothing is wrong."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/auditor.md#monitoring-it"
      - alert: QuorateRestoreNotAccepted
        expr: |-
          max by (job) (quorate_restore_pending) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A restore may have lost untrusts, erasures and revocations, and awaits acceptance"
          description: "quorate_restore_pending: 1 while the restore or recovery that created the cluster awaits acceptance."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/restore.md#accepting-the-restore"
      - alert: QuorateBackupBehind
        expr: |-
          quorate_backup_lag_seconds > 10 or (up == 0 and on (job, instance) last_over_time(quorate_backup_lag_seconds[7d]))
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A continuous backup is more than 10 s behind, or is unreachable"
          description: "quorate_backup_lag_seconds: A continuous backup holds every write that was acknowledged this long ago; +Inf until its first update."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/backup.md#monitoring-the-lag"
      - alert: QuorateCaptureDown
        expr: |-
          group by (job) (up == 0 and on (job) last_over_time(quorate_capture_streaming[7d]))
          or (group by (job) (last_over_time(quorate_capture_streaming[1d])) unless on (job) up)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A capture of {{ $labels.job }} is unreachable or gone, and its database keeps write-ahead log without being watched"
          description: "quorate_capture_streaming: 1 while the capture follows the database, and 0 during a baseline or an outage."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#captured-tables"
      - alert: QuorateCaptureNotStreaming
        expr: |-
          quorate_capture_streaming == 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "A capture does not follow its database, because of an outage or a long baseline"
          description: "quorate_capture_streaming: 1 while the capture follows the database, and 0 during a baseline or an outage."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#captured-tables"
      - alert: QuorateCaptureBehind
        expr: |-
          quorate_capture_lag_seconds > 60 and quorate_capture_streaming == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A capture is {{ $value | humanizeDuration }} behind its database"
          description: "quorate_capture_lag_seconds: How far the certified history is behind the database's commits. quorate_capture_streaming: 1 while the capture follows the database, and 0 during a baseline or an outage."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#captured-tables"
      - alert: QuorateCaptureIncomplete
        expr: |-
          quorate_capture_incomplete_tables > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Some changes of {{ $value }} tables cannot be captured; the capture's log says why"
          description: "quorate_capture_incomplete_tables: Tables that are missing, or of which some changes cannot be captured."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#captured-tables"
      - alert: QuorateCaptureSlotLarge
        expr: |-
          quorate_capture_slot_retained_bytes > 2 ^ 30
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A capture's slot holds {{ $value | humanize1024 }}B of write-ahead log on the database's disk"
          description: "quorate_capture_slot_retained_bytes: Write-ahead log that the database keeps for the replication slot."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#captured-tables"
      - alert: QuorateGatewayUnavailable
        expr: |-
          quorate_gateway_ready == 0 or (up == 0 and on (job) last_over_time(quorate_gateway_ready[7d]))
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "A gateway is unreachable or not ready"
          description: "quorate_gateway_ready: 1 while the gateway can reach the cluster."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#gateways"
      - alert: QuorateGateOverridden
        expr: |-
          max by (job) (quorate_gateway_break_glass_namespaces) > 0
        labels:
          severity: warning
        annotations:
          summary: "The gate of a namespace is overridden by break-glass"
          description: "quorate_gateway_break_glass_namespaces: Namespaces whose gate is overridden."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#gates"
      - alert: QuorateAdmissionCallsRejected
        expr: |-
          sum by (job) (increase(quorate_gateway_requests_total{interface="admission",code="401"}[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "The admission webhook rejects a caller's token; if that is the API server, break-glass admits untrusted images"
          description: "quorate_gateway_requests_total: Requests by interface and HTTP status code."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#gates"
      - alert: QuoratePodsNotRechecked
        expr: |-
          group by (job) (time() - quorate_gateway_recheck_timestamp_seconds > 60)
          or group by (job) (quorate_gateway_flagged_pods{verdict="unchecked"} > 0)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Some running Pods cannot be rechecked, so an untrust may go unnoticed"
          description: "quorate_gateway_recheck_timestamp_seconds: Unix time of the last complete recheck of the running Pods; 0 before the first. quorate_gateway_flagged_pods: Running Pods that fail their gate, by the Pods' namespace and the verdict."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#gates"
      - alert: QuorateNodeMissing
        expr: |-
          count by (job) (up) < (
            max by (job) (label_join(max by (namespace, name) (quorate_operator_cluster_members), "job", "/", "namespace", "name"))
            or 3 * group by (job) (up{expected_nodes="3"})
            or 5 * group by (job) (up{expected_nodes="5"})
            or 7 * group by (job) (up{expected_nodes="7"})
            or 2 * ceil(max_over_time(count by (job) (quorate_ready)[1d:5m]) / 2) - 1
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus finds only {{ $value }} of the nodes of {{ $labels.job }}"
          description: "quorate_operator_cluster_members: The number of members that a QuorateCluster asks for. quorate_ready: 1 when requests may be sent here."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#missing-pods"
      - alert: QuorateGatewayMissing
        expr: |-
          group by (job) (last_over_time(quorate_gateway_ready[1d])) unless on (job) up
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus no longer finds any gateway of {{ $labels.job }}"
          description: "quorate_gateway_ready: 1 while the gateway can reach the cluster."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#missing-pods"
      - alert: QuorateClusterDegraded
        expr: |-
          max by (namespace, name) (quorate_operator_cluster_healthy_members < quorate_operator_cluster_members)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "QuorateCluster {{ $labels.namespace }}/{{ $labels.name }} has only {{ $value }} healthy members"
          description: "quorate_operator_cluster_healthy_members: The number of voting members that are known to be ready and caught up. quorate_operator_cluster_members: The number of members that a QuorateCluster asks for."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#missing-pods"
      - alert: QuorateClusterNotReady
        expr: |-
          max by (namespace, name) (quorate_operator_cluster_condition{condition="Ready",status="False"}) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "QuorateCluster {{ $labels.namespace }}/{{ $labels.name }} has not been Ready for an hour"
          description: "quorate_operator_cluster_condition: 1 for the present status of each condition of a QuorateCluster."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#clusters-of-the-operator"
      - alert: QuorateClusterBadlySpread
        expr: |-
          max by (namespace, name) (quorate_operator_cluster_condition{condition="Spread",status="False"}) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "QuorateCluster {{ $labels.namespace }}/{{ $labels.name }} would lose its quorum with one zone or machine"
          description: "quorate_operator_cluster_condition: 1 for the present status of each condition of a QuorateCluster."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#clusters-of-the-operator"
      - alert: QuorateBackupOld
        expr: |-
          time() - max by (namespace, name) (quorate_operator_backup_success_timestamp_seconds) > 26 * 3600
          and on (namespace, name) (
            quorate_operator_backup_success_timestamp_seconds > 0
            or last_over_time(quorate_operator_backup_success_timestamp_seconds[1d] offset 26h))
          unless on (namespace, name) quorate_operator_backup_condition{reason="Suspended"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "QuorateScheduledBackup {{ $labels.namespace }}/{{ $labels.name }} has no recent backup"
          description: "quorate_operator_backup_success_timestamp_seconds: When a QuorateScheduledBackup last succeeded. 0: never. quorate_operator_backup_condition: 1 for the present status of each condition of a QuorateScheduledBackup."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#backups"
      - alert: QuorateBackupFailing
        expr: |-
          max by (namespace, name) (quorate_operator_backup_condition{condition="Ready",status="False",reason!="Suspended"}) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "QuorateScheduledBackup {{ $labels.namespace }}/{{ $labels.name }} is not Ready"
          description: "quorate_operator_backup_condition: 1 for the present status of each condition of a QuorateScheduledBackup."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#backups"
      - alert: QuorateOperatorMissing
        expr: |-
          (
            group by (namespace, name) (last_over_time(quorate_operator_cluster_condition[1d]) unless on (job) up == 1)
            or group by (namespace, name) (
              label_join(group by (namespace, name) (last_over_time(quorate_operator_cluster_condition[7d])), "job", "/", "namespace", "name")
              and on (job) up)
          ) unless on (namespace, name) quorate_operator_cluster_condition
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "No Kubernetes operator reports on QuorateCluster {{ $labels.namespace }}/{{ $labels.name }}"
          description: "quorate_operator_cluster_condition: 1 for the present status of each condition of a QuorateCluster."
          runbook_url: "file:///usr/share/doc/quorate/manual/operations/monitoring.md#clusters-of-the-operator"
