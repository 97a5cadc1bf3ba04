# Alert rules for Weir, which expect one scrape job for each cluster and a scrape interval of at most a minute.
# Prometheus renames Weir's label "job" to "exported_job" unless honor_labels is set. The rules work either way.
# They ignore the instance and bridge one missed scrape, because a job's metrics move between nodes.
groups:
  - name: weir
    rules:
      - alert: WeirNoLeader
        expr: max by (job) (weir_raft_is_leader{group=".cluster"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The cluster has no leader. Start a majority of its nodes.
      - alert: WeirNodeUnreachable
        expr: max by (job) (weir_gossip_unreachable_nodes) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A node is unreachable. Run weir nodes.
      - alert: WeirJobFailed
        expr: >-
          max by (job) (weir_jobs{state="failed"})
          > (max by (job) (weir_jobs{state="failed"} offset 30m) or 0 * max by (job) (weir_workers offset 30m))
        labels: {severity: critical}
        annotations:
          summary: A job has failed within the last 30 minutes. Run weir jobs --state failed.
      - alert: WeirJobStalled
        expr: >-
          max by (job, exported_job) (max_over_time(weir_job_warnings{severity="problem",
          kind=~"failed|restarting|starting|source|sink|checkpoint|stalled"}[90s])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A job cannot make progress. Run weir why {{ or $labels.exported_job $labels.job }}.
      - alert: WeirJobUnhealthy
        expr: max by (job, exported_job) (max_over_time(weir_job_health{status="unhealthy"}[90s])) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A job is unhealthy. Run weir why {{ or $labels.exported_job $labels.job }}.
      - alert: WeirJobDegraded
        expr: max by (job, exported_job) (weir_job_health{status=~"degraded|unknown"}) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: A job is degraded or has not started. Run weir why {{ or $labels.exported_job $labels.job }}.
      - alert: WeirViewUnhealthy
        expr: max by (job, view) (max_over_time(weir_view_health{status="unhealthy"}[90s])) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The view {{ $labels.view }} may be stale or wrong. Query weir.views.
      - alert: WeirReplicationSlotLarge
        expr: max by (job, exported_job) (weir_stream_retained_log_bytes) > 10 * 2^30
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: PostgreSQL retains more than 10 GiB of log for a job. Run weir why {{ or $labels.exported_job $labels.job }}.
      - alert: WeirBackupFailing
        expr: max by (job) (weir_backup_failing) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Backups are failing. Run weir nodes.
