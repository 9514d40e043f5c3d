# Tests for promtool. Each alert must fire for the job "bad", and not for the job "good".
rule_files: [../alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - {series: 'grapevine_cluster_members{job="good",instance="a",status="dead"}', values: 0+0x20}
      - {series: 'grapevine_cluster_members{job="bad",instance="a",status="dead"}', values: 1+0x20}
    alert_rule_test:
      - alertname: GrapevineNodeDown
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning}
            exp_annotations: {summary: A node of the cluster is dead.}

  - interval: 1m
    input_series:
      - {series: 'grapevine_cluster_members{job="good",instance="a",status="drained"}', values: 0x200 1+0x100}
      - {series: 'grapevine_cluster_members{job="bad",instance="a",status="drained"}', values: 1+0x300}
    alert_rule_test:
      - alertname: GrapevineDrainForgotten
        eval_time: 290m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning}
            exp_annotations: {summary: A node has been drained for four hours.}

  - interval: 1m
    input_series:
      - {series: 'grapevine_cluster_behind_revisions{job="good",instance="a"}', values: 1+0x20}
      - {series: 'grapevine_cluster_behind_revisions{job="bad",instance="a"}', values: 1+0x20}
      - {series: 'grapevine_kv_revision{job="good",instance="a"}', values: 1+1x20}
      - {series: 'grapevine_kv_revision{job="bad",instance="a"}', values: 7+0x20}
    alert_rule_test:
      - alertname: GrapevineNodeBehind
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning, instance: a}
            exp_annotations: {summary: Node a serves an old configuration.}

  - interval: 1m
    input_series:
      - {series: 'grapevine_cluster_has_leader{job="good",instance="a"}', values: 1+0x20}
      - {series: 'grapevine_cluster_has_leader{job="bad",instance="a"}', values: 0+0x20}
    alert_rule_test:
      - alertname: GrapevineNoLeader
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: critical, instance: a}
            exp_annotations: {summary: Node a has no contact with a leader.}

  - interval: 1m
    input_series:
      - {series: 'grapevine_cluster_voters{job="good",instance="a",reachable="no"}', values: 1+0x20}
      - {series: 'grapevine_cluster_voters{job="bad",instance="a",reachable="no"}', values: 1+0x20}
      - {series: 'grapevine_cluster_voters{job="good",instance="a",reachable="yes"}', values: 4+0x20}
      - {series: 'grapevine_cluster_voters{job="bad",instance="a",reachable="yes"}', values: 2+0x20}
      - {series: 'grapevine_cluster_voters{job="drained",instance="a",reachable="no"}', values: 1+0x20}
      - {series: 'grapevine_cluster_voters{job="drained",instance="a",reachable="yes"}', values: 2+0x20}
      - {series: 'grapevine_cluster_drained_absent_voters{job="drained",instance="a"}', values: 1+0x20}
      - {series: 'grapevine_cluster_drained_absent_voters{job="bad",instance="a"}', values: 0+0x20}
      - {series: 'grapevine_cluster_leads{job="drained",instance="a"}', values: 1+0x20}
      - {series: 'grapevine_cluster_leads{job="good",instance="a"}', values: 1+0x20}
      - {series: 'grapevine_cluster_leads{job="bad",instance="a"}', values: 1+0x20}
    alert_rule_test:
      - alertname: GrapevineQuorumAtRisk
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: critical, instance: a, reachable: "no"}
            exp_annotations: {summary: The cluster loses its quorum if another voter fails.}

  - interval: 1m
    input_series:
      - {series: 'grapevine_cluster_drifted_members{job="good",instance="a"}', values: 0+0x20}
      - {series: 'grapevine_cluster_drifted_members{job="bad",instance="a"}', values: 1+0x20}
    alert_rule_test:
      - alertname: GrapevineMembersDisagree
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning}
            exp_annotations: {summary: Nodes serve the same revision differently.}

  - interval: 1m
    input_series:
      - {series: 'grapevine_cluster_disk_full{job="good",instance="a"}', values: 0+0x20}
      - {series: 'grapevine_cluster_disk_full{job="bad",instance="a"}', values: 1+0x20}
    alert_rule_test:
      - alertname: GrapevineDiskFull
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: critical, instance: a}
            exp_annotations: {summary: The disk of node a is full.}

  - interval: 1m
    input_series:
      - {series: 'grapevine_disk_failing{job="good",instance="a"}', values: 0+0x20}
      - {series: 'grapevine_disk_failing{job="bad",instance="a"}', values: 1+0x20}
    alert_rule_test:
      - alertname: GrapevineDiskFailing
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: critical, instance: a}
            exp_annotations: {summary: The disk of node a fails or hangs.}

  - interval: 1m
    input_series:
      - {series: 'grapevine_memory_full_bytes{job="good",instance="a",cluster="shop"}', values: 150000000+0x5}
      - {series: 'grapevine_memory_full_bytes{job="bad",instance="a",cluster="shop"}', values: 150000000+0x20}
    alert_rule_test:
      - alertname: GrapevineMemoryFull
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: critical, instance: a, cluster: shop}
            exp_annotations: {summary: The requests of shop fill the memory of node a.}

  - interval: 1m
    input_series:
      - {series: 'grapevine_table_quarantined_keys{job="good",instance="a"}', values: 0+0x20}
      - {series: 'grapevine_table_quarantined_keys{job="bad",instance="a"}', values: 1+0x20}
    alert_rule_test:
      - alertname: GrapevineRouteRejected
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning}
            exp_annotations: {summary: A part of the configuration is not served.}

  - interval: 1m
    input_series:
      - {series: 'grapevine_reload_rejected{job="good",instance="a"}', values: 1+0x5 0+0x15}
      - {series: 'grapevine_reload_rejected{job="bad",instance="a"}', values: 0+0x5 1+0x15}
    alert_rule_test:
      - alertname: GrapevineReloadRejected
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning, instance: a}
            exp_annotations: {summary: "Node a has rejected a reload, and serves its previous files."}

  - interval: 1m
    input_series:
      - {series: 'grapevine_breaker_state{job="good",instance="a",cluster="shop"}', values: 2+0x20}
      - {series: 'grapevine_breaker_state{job="bad",instance="a",cluster="shop"}', values: 2+0x20}
      - {series: 'grapevine_breaker_rejected_total{job="good",instance="a",cluster="shop"}', values: 5+0x20}
      - {series: 'grapevine_breaker_rejected_total{job="bad",instance="a",cluster="shop"}', values: 0+5x20}
    alert_rule_test:
      - alertname: GrapevineBreakerOpen
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: critical, cluster: shop}
            exp_annotations: {summary: The circuit breaker of cluster shop refuses requests.}

  - interval: 1m
    input_series:
      - {series: 'grapevine_requests_total{job="good",instance="a",route="shop",class="5xx"}', values: 0+60x20}
      - {series: 'grapevine_requests_total{job="bad",instance="a",route="shop",class="5xx"}', values: 0+60x20}
      - {series: 'grapevine_requests_total{job="good",instance="a",route="shop",class="2xx"}', values: 0+6000x20}
      - {series: 'grapevine_requests_total{job="bad",instance="a",route="shop",class="2xx"}', values: 0+600x20}
    alert_rule_test:
      - alertname: GrapevineHighErrorRate
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning, route: shop}
            exp_annotations: {summary: More than 5% of the requests of route shop fail.}

  - interval: 1m
    input_series:
      - {series: 'grapevine_maintenance_start_timestamp_seconds{job="good",instance="a",scope="all",by="ops"}', values: -90000+0x20}
      - {series: 'grapevine_maintenance_start_timestamp_seconds{job="bad",instance="a",scope="all",by="ops"}', values: -90000+0x20}
      - {series: 'grapevine_maintenance_end_timestamp_seconds{job="good",instance="a",scope="all"}', values: 9000+0x20}
    alert_rule_test:
      - alertname: GrapevineMaintenanceForgotten
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning, scope: all}
            exp_annotations: {summary: A maintenance without an end has been on for more than a day.}

  - interval: 1m
    input_series:
      - {series: 'grapevine_discovery_failing_clusters{job="good",instance="a",source="dns"}', values: _x12 1+0x8}
      - {series: 'grapevine_discovery_failing_clusters{job="bad",instance="a",source="dns"}', values: 2+0x20}
    alert_rule_test:
      - alertname: GrapevineDiscoveryFailing
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning, source: dns}
            exp_annotations: {summary: Clusters can't discover their instances in dns.}

  - interval: 1m
    input_series:
      - {series: 'grapevine_kubernetes_controller_failing{job="good",instance="a"}', values: 0x12 1+0x8}
      - {series: 'grapevine_kubernetes_controller_failing{job="bad",instance="a"}', values: 1+0x20}
    alert_rule_test:
      - alertname: GrapevineControllerFailing
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning}
            exp_annotations: {summary: The Kubernetes controller can't write keys or statuses.}

  - interval: 1m
    input_series:
      - {series: 'grapevine_certificate_expiry_timestamp_seconds{job="good",instance="a",name="shop",source="file"}', values: 1300000+0x20}
      - {series: 'grapevine_certificate_expiry_timestamp_seconds{job="bad",instance="a",name="shop",source="file"}', values: 1200000+0x20}
      - {series: 'grapevine_certificate_expiry_timestamp_seconds{job="good",instance="a",name="short",source="file"}', values: 140000+0x20}
      - {series: 'grapevine_certificate_short_lifetime_seconds{job="good",instance="a",name="short",source="file"}', values: 518400+0x20}
      - {series: 'grapevine_certificate_expiry_timestamp_seconds{job="bad",instance="a",name="short",source="file"}', values: 120000+0x20}
      - {series: 'grapevine_certificate_short_lifetime_seconds{job="bad",instance="a",name="short",source="file"}', values: 518400+0x20}
    alert_rule_test:
      - alertname: GrapevineCertExpiry
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning, name: shop, source: file}
            exp_annotations: {summary: Certificate shop expires within 14 days.}
          - exp_labels: {job: bad, severity: warning, name: short, source: file}
            exp_annotations: {summary: Certificate short expires within 14 days.}

  - interval: 1m
    input_series:
      - {series: 'grapevine_requests_total{job="good",instance="a",route="shop",class="2xx"}', values: 0+600x20}
      - {series: 'grapevine_requests_total{job="bad",instance="a",route="shop",class="499"}', values: 0+100x20}
      - {series: 'grapevine_requests_unserved_total{job="good",instance="a",route="shop",outcome="abandoned"}', values: 0+60x20}
      - {series: 'grapevine_requests_unserved_total{job="bad",instance="a",route="shop",outcome="abandoned"}', values: 0+60x20}
      - {series: 'grapevine_requests_unserved_total{job="good",instance="a",route="shop",outcome="refused"}', values: 0+40x20}
      - {series: 'grapevine_requests_unserved_total{job="bad",instance="a",route="shop",outcome="refused"}', values: 0+40x20}
    alert_rule_test:
      - alertname: GrapevineRouteUnanswered
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: critical, route: shop}
            exp_annotations: {summary: "Most requests of route shop fail, or their clients give up."}
      - alertname: GrapevineRequestsRefused
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning, route: shop}
            exp_annotations: {summary: Rules or limits refuse more than 30% of the requests of route shop.}

  # The 503s of a maintenance don't count. They hide neither a few reads that fail or are refused, nor another route's errors,
  # nor that the maintenance was forgotten.
  - interval: 1m
    input_series:
      - {series: 'grapevine_requests_total{job="good",instance="a",route="shop",class="5xx"}', values: 0+6000x20}
      - {series: 'grapevine_requests_total{job="good",instance="a",route="shop",class="2xx"}', values: 0+60x20}
      - {series: 'grapevine_requests_unserved_total{job="good",instance="a",route="shop",outcome="refused"}', values: 0+6000x20}
      - {series: 'grapevine_requests_maintenance_total{job="good",instance="a",route="shop"}', values: 0+6000x20}
      - {series: 'grapevine_requests_total{job="bad",instance="a",route="shop",class="5xx"}', values: 0+6060x20}
      - {series: 'grapevine_requests_unserved_total{job="bad",instance="a",route="shop",outcome="refused"}', values: 0+6000x20}
      - {series: 'grapevine_requests_maintenance_total{job="bad",instance="a",route="shop"}', values: 0+6000x20}
      - {series: 'grapevine_requests_total{job="bad",instance="a",route="limited",class="5xx"}', values: 0+6000x20}
      - {series: 'grapevine_requests_unserved_total{job="bad",instance="a",route="limited",outcome="refused"}', values: 0+6060x20}
      - {series: 'grapevine_requests_maintenance_total{job="bad",instance="a",route="limited"}', values: 0+6000x20}
      - {series: 'grapevine_requests_total{job="bad",instance="a",route="limited",class="4xx"}', values: 0+60x20}
      - {series: 'grapevine_requests_total{job="bad",instance="a",route="blog",class="5xx"}', values: 0+60x20}
      - {series: 'grapevine_requests_maintenance_total{job="bad",instance="a",route="blog"}', values: 0+0x20}
      - {series: 'grapevine_maintenance_start_timestamp_seconds{job="bad",instance="a",cluster="shop",scope="all",by="ann"}', values: -90000+0x20}
    alert_rule_test:
      - alertname: GrapevineHighErrorRate
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning, route: shop}
            exp_annotations: {summary: More than 5% of the requests of route shop fail.}
          - exp_labels: {job: bad, severity: warning, route: blog}
            exp_annotations: {summary: More than 5% of the requests of route blog fail.}
      - alertname: GrapevineRequestsRefused
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning, route: limited}
            exp_annotations: {summary: Rules or limits refuse more than 30% of the requests of route limited.}
      - alertname: GrapevineMaintenanceForgotten
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning, cluster: shop, scope: all}
            exp_annotations: {summary: A maintenance without an end has been on for more than a day.}

  - interval: 1m
    input_series:
      - {series: 'grapevine_outages{job="good",instance="a"}', values: 0+0x20}
      - {series: 'grapevine_outages{job="bad",instance="a"}', values: 2+0x20}
    alert_rule_test:
      - alertname: GrapevineOutage
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: critical}
            exp_annotations: {summary: "Clients keep coming, but are no longer served."}

  - interval: 1m
    input_series:
      - {series: 'grapevine_outages{job="bad",instance="a"}', values: 1+0x9 2+0x10}
      - {series: 'grapevine_outage_start_timestamp_seconds{job="bad",instance="a",subject="route:old"}', values: 1+0x20}
      - {series: 'grapevine_outage_start_timestamp_seconds{job="bad",instance="a",subject="route:new"}', values: _x10 600+0x10}
      - {series: 'grapevine_expiring_tokens{job="good",instance="a"}', values: 0+0x20}
      - {series: 'grapevine_expiring_tokens{job="bad",instance="a"}', values: 1+0x20}
    alert_rule_test:
      - alertname: GrapevineOutage
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: critical, subject: "route:old"}
            exp_annotations: {summary: "Clients keep coming, but are no longer served."}
          - exp_labels: {job: bad, severity: critical, subject: "route:new"}
            exp_annotations: {summary: "Clients keep coming, but are no longer served."}
      - alertname: GrapevineTokenExpiry
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: bad, severity: warning, instance: a}
            exp_annotations: {summary: A token that keeps a service announced to a expires soon.}
