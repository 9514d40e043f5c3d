# Alert rules for Prometheus. They assume one job for each Grapevine cluster.
# docs/reference/alarms.md says what to do for each alert.
groups:
  - name: grapevine
    rules:
      - alert: GrapevineNodeDown
        expr: max by (job) (grapevine_cluster_members{status="dead"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A node of the cluster is dead.

      - alert: GrapevineDrainForgotten
        expr: max by (job) (grapevine_cluster_members{status="drained"}) > 0
        for: 4h
        labels: {severity: warning}
        annotations:
          summary: A node has been drained for four hours.

      - alert: GrapevineNodeBehind
        expr: |-
          grapevine_cluster_behind_revisions > 0 and changes(grapevine_kv_revision[2m]) == 0
          or grapevine_cluster_behind_revisions > 100
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} serves an old configuration.

      - alert: GrapevineNoLeader
        expr: grapevine_cluster_has_leader == 0 or grapevine_cluster_stale == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} has no contact with a leader.

      - alert: GrapevineQuorumAtRisk
        expr: |-
          grapevine_cluster_voters{reachable="no"} > 0
          and ignoring (reachable)
          (grapevine_cluster_voters{reachable="yes"} - ignoring (reachable) grapevine_cluster_voters{reachable="no"} <= 2)
          and ignoring (reachable) grapevine_cluster_leads == 1
          unless ignoring (reachable)
          grapevine_cluster_voters{reachable="no"} <= ignoring (reachable) grapevine_cluster_drained_absent_voters
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The cluster loses its quorum if another voter fails.

      - alert: GrapevineMembersDisagree
        expr: max by (job) (grapevine_cluster_drifted_members) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Nodes serve the same revision differently.

      - alert: GrapevineDiskFull
        expr: grapevine_cluster_disk_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The disk of node {{ $labels.instance }} is full.

      - alert: GrapevineDiskFailing
        expr: grapevine_disk_failing == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The disk of node {{ $labels.instance }} fails or hangs.

      - alert: GrapevineMemoryFull
        expr: max_over_time(grapevine_memory_full_bytes[2m]) > 0
        labels: {severity: critical}
        annotations:
          summary: The requests of {{ $labels.cluster }}{{ $labels.route }} fill the memory of node {{ $labels.instance }}.

      - alert: GrapevineRouteRejected
        expr: |-
          max by (job) (grapevine_table_quarantined_keys) > 0
          or max by (job) (grapevine_configuration_last_good) > 0
          or max by (job) (increase(grapevine_table_failures_total[15m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A part of the configuration is not served.

      - alert: GrapevineReloadRejected
        expr: grapevine_reload_rejected > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} has rejected a reload, and serves its previous files.

      - alert: GrapevineBreakerOpen
        expr: |-
          max by (job, cluster) (
            grapevine_breaker_state > 0 and rate(grapevine_breaker_rejected_total[2m]) > 0
          )
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: The circuit breaker of cluster {{ $labels.cluster }} refuses requests.

      # This alert and GrapevineRequestsRefused subtract the 503s of a maintenance from both sides. They do so with "or" in a sum,
      # because a node of an older release has no such series.
      - alert: GrapevineHighErrorRate
        expr: |-
          sum by (job, route) (rate(grapevine_requests_total{class="5xx"}[5m]) or -rate(grapevine_requests_maintenance_total[5m]))
          > clamp_min(0.05 * sum by (job, route) (rate(grapevine_requests_total[5m]) or -rate(grapevine_requests_maintenance_total[5m])), 0.1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: More than 5% of the requests of route {{ $labels.route }} fail.

      - alert: GrapevineOutage
        expr: |-
          max by (job, subject) (grapevine_outage_start_timestamp_seconds) > 0
          or on (job) max by (job) (grapevine_outages) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Clients keep coming, but are no longer served.

      - alert: GrapevineRouteUnanswered
        expr: |-
          sum by (job, route) (rate(grapevine_requests_unserved_total{outcome=~"abandoned|failed"}[2m]))
          > clamp_min(0.5 * sum by (job, route) (rate(grapevine_requests_total[2m])), 0.05)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Most requests of route {{ $labels.route }} fail, or their clients give up.

      - alert: GrapevineRequestsRefused
        expr: |-
          sum by (job, route) (rate(grapevine_requests_unserved_total{outcome="refused"}[5m]) or -rate(grapevine_requests_maintenance_total[5m]))
          > clamp_min(0.3 * sum by (job, route) (rate(grapevine_requests_total[5m]) or -rate(grapevine_requests_maintenance_total[5m])), 0.1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Rules or limits refuse more than 30% of the requests of route {{ $labels.route }}.

      - alert: GrapevineMaintenanceForgotten
        expr: |-
          time() - min by (job, cluster, scope) (
            grapevine_maintenance_start_timestamp_seconds
            unless ignoring (by) grapevine_maintenance_end_timestamp_seconds
          ) > 24 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A maintenance without an end has been on for more than a day.

      - alert: GrapevineDiscoveryFailing
        expr: max by (job, source) (grapevine_discovery_failing_clusters) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Clusters can't discover their instances in {{ $labels.source }}.

      - alert: GrapevineControllerFailing
        expr: max by (job) (grapevine_kubernetes_controller_failing) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The Kubernetes controller can't write keys or statuses.

      - alert: GrapevineCertExpiry
        expr: |
          min by (job, name, source) (
            grapevine_certificate_expiry_timestamp_seconds - time()
            unless grapevine_certificate_expiry_timestamp_seconds - time() > grapevine_certificate_short_lifetime_seconds / 4
          ) < 14 * 24 * 3600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Certificate {{ $labels.name }} expires within 14 days.

      - alert: GrapevineTokenExpiry
        expr: grapevine_expiring_tokens > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A token that keeps a service announced to {{ $labels.instance }} expires soon.
