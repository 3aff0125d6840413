# Alert rules for Prometheus. Scrape port 7422 of every member, ready or not, as the job "quorate".
groups:
  - name: quorate
    rules:
      - alert: QuorateUnreachable
        expr: absent(up{job="quorate"} == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No member answers Prometheus.
      - alert: QuorateNoLeader
        expr: max by (job) (quorate_raft_has_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The group takes no writes. Start the members that are down.
      - alert: QuorateDamaged
        expr: max by (job, reason) (quorate_health_findings{severity="damaged"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.reason }}: restart nothing before you have run `quorate health`."
      # The leader speaks for the group: a single member that is cut off is only a warning.
      - alert: QuorateUnwell
        expr: min by (job) (quorate_healthy and quorate_raft_is_leader == 1) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The group is unhealthy. `quorate health` says why, and how to fix it.
      - alert: QuorateWarning
        expr: max by (job, reason) (quorate_health_findings{severity="warning"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.reason }}: `quorate health` says how to fix it."
      # About Milvus, not the group: silence it while Milvus is stopped on purpose.
      - alert: QuorateMilvusUnhealthy
        expr: >-
          max by (job, reason) (quorate_health_findings{
          reason=~"milvus_(connection|process|role|session|only|channel|broadcast|checkpoint|recovering|start).*"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.reason }}: `quorate health --milvus` names the cause."
      - alert: QuorateMemberAway
        expr: up{job="quorate"} == 0 or quorate_raft_has_leader == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is down or hears no leader."
      # A rolling restart of five members takes up to five elections.
      - alert: QuorateFrequentElections
        expr: max by (job) (changes(quorate_raft_term[15m])) > 5
        labels: {severity: warning}
        annotations:
          summary: Leaders keep changing. Check the disks and the network of the members.
      - alert: QuorateDiskLow
        expr: quorate_raft_disk_low == 1
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full."
      - alert: QuorateBackupLate
        expr: max by (job) (quorate_backup_lag_seconds > 30 or quorate_backup_failing == 1)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The continuous backup is behind or failing. `quorate health` says why.
      - alert: QuorateQuotaNearlyFull
        expr: max by (job) (quorate_key_bytes / quorate_key_quota_bytes) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Keys take over 80 % of their quota. Once it is full, no more can be added.
      - alert: QuorateOpenFiles
        expr: quorate_open_files / quorate_open_files_max > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} will soon refuse connections. Raise its open-file limit."
      # QuorateWarning comes first, `tls.warn_days` ahead.
      - alert: QuorateCertificateEnds
        expr: quorate_tls_renewal_overdue_seconds < time()
        labels: {severity: critical}
        annotations:
          summary: "Renew the certificate of {{ $labels.instance }}: it is about to expire."
      - alert: QuorateInsecureCalls
        expr: rate(quorate_insecure_calls_total[5m]) > 0 and quorate_tls_certificate_expiry_seconds
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} still serves anonymous callers, or calls without TLS."
      # Longer than the window, so that one mistyped password is no alert.
      - alert: QuorateRefusedCalls
        expr: sum by (job, reason) (rate(quorate_refused_calls_total[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Calls keep being refused ({{ $labels.reason }}). See `quorate events --audit`."
