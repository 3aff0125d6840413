# For `promtool test rules`. In each case nothing fires at first, and one alert a minute later.
rule_files: [../../deploy/monitoring/alerts.yaml]
tests:
  - name: nobody answers
    interval: 1m
    input_series:
      - {series: 'up{job="quorate",instance="a"}', values: 1 1 0x9}
    promql_expr_test:
      - expr: &firing count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
      - expr: *firing
        eval_time: 3m
        exp_samples: [{labels: '{alertname="QuorateUnreachable"}', value: 1}]
  - name: the quorum is lost
    interval: 1m
    input_series:
      - {series: 'up{job="quorate",instance="a"}', values: 1x30}
      - {series: 'quorate_raft_has_leader{job="quorate",instance="a"}', values: 1 0x9}
      - {series: 'quorate_raft_has_leader{job="quorate",instance="b"}', values: 1 1 1 0x9}
    promql_expr_test:
      - {expr: *firing, eval_time: 3m}
      - expr: *firing
        eval_time: 4m
        exp_samples: [{labels: '{alertname="QuorateNoLeader"}', value: 1}]
  - name: damage does not wait
    interval: 1m
    input_series:
      - {series: 'up{job="quorate",instance="a"}', values: 1x30}
      - {series: 'quorate_health_findings{job="quorate",instance="a",severity="damaged"}', values: 0 1}
    promql_expr_test:
      - {expr: *firing, eval_time: 0m}
      - expr: *firing
        eval_time: 1m
        exp_samples: [{labels: '{alertname="QuorateDamaged"}', value: 1}]
  - name: unwell, across a change of leader
    interval: 1m
    input_series:
      - {series: 'up{job="quorate",instance="a"}', values: 1x30}
      - {series: 'quorate_healthy{job="quorate",instance="a"}', values: 1 0x9}
      - {series: 'quorate_healthy{job="quorate",instance="b"}', values: 0x9}
      - {series: 'quorate_raft_is_leader{job="quorate",instance="a"}', values: 1 1 1 0x9}
      - {series: 'quorate_raft_is_leader{job="quorate",instance="b"}', values: 0 0 0 1x9}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m}
      - expr: *firing
        eval_time: 6m
        exp_samples: [{labels: '{alertname="QuorateUnwell"}', value: 1}]
  - name: a warning lasts
    interval: 1m
    input_series:
      - {series: 'up{job="quorate",instance="a"}', values: 1x30}
      - {series: 'quorate_health_findings{job="quorate",instance="a",severity="warning"}', values: 0 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 15m}
      - expr: *firing
        eval_time: 16m
        exp_samples: [{labels: '{alertname="QuorateWarning"}', value: 1}]
  - name: a process of Milvus is down
    interval: 1m
    input_series:
      - {series: 'up{job="quorate",instance="a"}', values: 1x30}
      - {series: 'quorate_health_findings{job="quorate",reason="milvus_unencrypted"}', values: 1x9}
      - {series: 'quorate_health_findings{job="quorate",reason="milvus_process_down"}', values: 0 1x9}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m}
      - expr: *firing
        eval_time: 6m
        exp_samples: [{labels: '{alertname="QuorateMilvusUnhealthy"}', value: 1}]
  - name: a member is down
    interval: 1m
    input_series:
      - {series: 'up{job="quorate",instance="a"}', values: 1x30}
      - {series: 'up{job="quorate",instance="b"}', values: 1 0x9}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m}
      - expr: *firing
        eval_time: 6m
        exp_samples: [{labels: '{alertname="QuorateMemberAway"}', value: 1}]
  - name: a member is cut off
    interval: 1m
    input_series:
      - {series: 'up{job="quorate",instance="a"}', values: 1x30}
      - {series: 'quorate_raft_has_leader{job="quorate",instance="a"}', values: 1x9}
      - {series: 'quorate_raft_has_leader{job="quorate",instance="b"}', values: 1 0x9}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m}
      - expr: *firing
        eval_time: 6m
        exp_samples: [{labels: '{alertname="QuorateMemberAway"}', value: 1}]
  - name: an election every minute
    interval: 1m
    input_series:
      - {series: 'up{job="quorate",instance="a"}', values: 1x30}
      - {series: 'quorate_raft_term{job="quorate",instance="a"}', values: 1+1x9}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m}
      - expr: *firing
        eval_time: 6m
        exp_samples: [{labels: '{alertname="QuorateFrequentElections"}', value: 1}]
  - name: the disk fills
    interval: 1m
    input_series:
      - {series: 'up{job="quorate",instance="a"}', values: 1x30}
      - {series: 'quorate_raft_disk_low{job="quorate",instance="a"}', values: 0 1}
    promql_expr_test:
      - {expr: *firing, eval_time: 0m}
      - expr: *firing
        eval_time: 1m
        exp_samples: [{labels: '{alertname="QuorateDiskLow"}', value: 1}]
  - name: keys near their quota
    interval: 1m
    input_series:
      - {series: 'up{job="quorate",instance="a"}', values: 1x30}
      - {series: 'quorate_key_bytes{job="quorate",instance="a"}', values: 79+1x9}
      - {series: 'quorate_key_quota_bytes{job="quorate",instance="a"}', values: 100x9}
    promql_expr_test:
      - {expr: *firing, eval_time: 6m}
      - expr: *firing
        eval_time: 7m
        exp_samples: [{labels: '{alertname="QuorateQuotaNearlyFull"}', value: 1}]
  - name: connections pile up
    interval: 1m
    input_series:
      - {series: 'up{job="quorate",instance="a"}', values: 1x30}
      - {series: 'quorate_open_files{job="quorate",instance="a"}', values: 80+1x9}
      - {series: 'quorate_open_files_max{job="quorate",instance="a"}', values: 100x9}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m}
      - expr: *firing
        eval_time: 6m
        exp_samples: [{labels: '{alertname="QuorateOpenFiles"}', value: 1}]
  - name: the renewal of a certificate that lasts a day is overdue in a minute
    interval: 1m
    input_series:
      - {series: 'up{job="quorate",instance="a"}', values: 1x30}
      - {series: 'quorate_tls_certificate_expiry_seconds{instance="a"}', values: 14460x9}
      - {series: 'quorate_tls_renewal_overdue_seconds{instance="a"}', values: 60x9}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m}
      - expr: *firing
        eval_time: 2m
        exp_samples: [{labels: '{alertname="QuorateCertificateEnds"}', value: 1}]
  - name: plain calls count only where there is a certificate
    interval: 1m
    input_series:
      - {series: 'up{job="quorate",instance="a"}', values: 1x30}
      - {series: 'quorate_tls_certificate_expiry_seconds{instance="a"}', values: 9000000x30}
      - {series: 'quorate_insecure_calls_total{instance="a"}', values: 0+1x30}
      - {series: 'quorate_insecure_calls_total{instance="b"}', values: 0+1x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 15m}
      - expr: *firing
        eval_time: 16m
        exp_samples: [{labels: '{alertname="QuorateInsecureCalls"}', value: 1}]
  - name: one caller is refused once, another all the time
    interval: 1m
    input_series:
      - {series: 'up{job="quorate",instance="a"}', values: 1x30}
      - {series: 'quorate_refused_calls_total{reason="denied"}', values: 0 1x30}
      - {series: 'quorate_refused_calls_total{reason="limit"}', values: 0+1x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 15m}
      - expr: *firing
        eval_time: 16m
        exp_samples: [{labels: '{alertname="QuorateRefusedCalls"}', value: 1}]
  - name: the bucket is too slow
    interval: 1m
    input_series:
      - {series: 'up{job="quorate",instance="a"}', values: 1x30}
      - {series: 'quorate_backup_lag_seconds{instance="a"}', values: 1+60x9}
      - {series: 'quorate_backup_failing{instance="a"}', values: 0+0x9}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m}
      - expr: *firing
        eval_time: 3m
        exp_samples: [{labels: '{alertname="QuorateBackupLate"}', value: 1}]
  - name: the bucket fails under an idle group
    interval: 1m
    input_series:
      - {series: 'up{job="quorate",instance="a"}', values: 1x30}
      - {series: 'quorate_backup_lag_seconds{instance="a"}', values: 0+0x9}
      - {series: 'quorate_backup_failing{instance="a"}', values: 0 1x9}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m}
      - expr: *firing
        eval_time: 3m
        exp_samples: [{labels: '{alertname="QuorateBackupLate"}', value: 1}]
