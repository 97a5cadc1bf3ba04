# promtool test rules packaging/prometheus/alerts.test.yml
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - series: weir_raft_is_leader{job="weir",instance="a",group=".cluster"}
        values: 1x5 0x9
      - series: weir_raft_is_leader{job="weir",instance="b",group=".cluster"}
        values: 0x15
    alert_rule_test:
      - {alertname: WeirNoLeader, eval_time: 5m}
      - alertname: WeirNoLeader
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: weir, severity: critical}
            exp_annotations:
              summary: The cluster has no leader. Start a majority of its nodes.
  - interval: 1m
    input_series:
      - series: weir_gossip_unreachable_nodes{job="weir"}
        values: 0 1 1 0 1x9
    alert_rule_test:
      - {alertname: WeirNodeUnreachable, eval_time: 7m}
      - alertname: WeirNodeUnreachable
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: weir, severity: warning}
            exp_annotations:
              summary: A node is unreachable. Run weir nodes.
  - interval: 1m
    input_series:
      - series: weir_workers{job="weir"}
        values: 1x99
      - series: weir_jobs{job="weir",state="failed"}
        values: _x40 1x59
    alert_rule_test:
      - {alertname: WeirJobFailed, eval_time: 75m}
      - alertname: WeirJobFailed
        eval_time: 41m
        exp_alerts:
          - exp_labels: {job: weir, severity: critical}
            exp_annotations:
              summary: A job has failed within the last 30 minutes. Run weir jobs --state failed.
  - interval: 1m
    input_series:
      - series: weir_job_warnings{job="weir",exported_job="job-7",instance="a",kind="restarting",severity="problem"}
        values: 1 1 1 stale
      - series: weir_job_warnings{job="weir",exported_job="job-7",instance="b",kind="failed",severity="problem"}
        values: _x4 1x5
      - series: weir_job_warnings{job="weir",exported_job="job-8",kind="restarted",severity="problem"}
        values: 1x9
    alert_rule_test:
      - {alertname: WeirJobStalled, eval_time: 4m}
      - alertname: WeirJobStalled
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: weir, exported_job: job-7, severity: critical}
            exp_annotations:
              summary: A job cannot make progress. Run weir why job-7.
  - interval: 1m
    input_series:
      - series: weir_job_health{job="weir",exported_job="job-7",status="unhealthy"}
        values: 1x10 0x5 1x20
    alert_rule_test:
      - {alertname: WeirJobUnhealthy, eval_time: 16m}
      - alertname: WeirJobUnhealthy
        eval_time: 35m
        exp_alerts:
          - exp_labels: {job: weir, exported_job: job-7, severity: warning}
            exp_annotations:
              summary: A job is unhealthy. Run weir why job-7.
  - interval: 1m
    input_series:
      - series: weir_job_health{job="job-7",status="degraded"}
        values: 1x40
    alert_rule_test:
      - {alertname: WeirJobDegraded, eval_time: 29m}
      - alertname: WeirJobDegraded
        eval_time: 31m
        exp_alerts:
          - exp_labels: {job: job-7, severity: warning}
            exp_annotations:
              summary: A job is degraded or has not started. Run weir why job-7.
  - interval: 1m
    input_series:
      - series: weir_view_health{job="weir",view="revenue",status="unhealthy"}
        values: 0x4 1x20
    alert_rule_test:
      - {alertname: WeirViewUnhealthy, eval_time: 19m}
      - alertname: WeirViewUnhealthy
        eval_time: 21m
        exp_alerts:
          - exp_labels: {job: weir, view: revenue, severity: warning}
            exp_annotations:
              summary: The view revenue may be stale or wrong. Query weir.views.
  - interval: 1m
    input_series:
      - series: weir_stream_retained_log_bytes{job="weir",exported_job="job-7"}
        values: 0+1000000000x30
    alert_rule_test:
      - {alertname: WeirReplicationSlotLarge, eval_time: 20m}
      - alertname: WeirReplicationSlotLarge
        eval_time: 22m
        exp_alerts:
          - exp_labels: {job: weir, exported_job: job-7, severity: warning}
            exp_annotations:
              summary: PostgreSQL retains more than 10 GiB of log for a job. Run weir why job-7.
  - interval: 1m
    input_series:
      - series: weir_backup_failing{job="weir"}
        values: 0 1x20
    alert_rule_test:
      - {alertname: WeirBackupFailing, eval_time: 15m}
      - alertname: WeirBackupFailing
        eval_time: 17m
        exp_alerts:
          - exp_labels: {job: weir, severity: warning}
            exp_annotations:
              summary: Backups are failing. Run weir nodes.
