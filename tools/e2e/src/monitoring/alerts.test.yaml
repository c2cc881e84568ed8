# Unit tests of the alert rules, for `promtool test rules`. Each check lists every alert that is firing, so that it also
# fails if one failure fires more alerts than it should. Series have one value per minute: "0x4" is five zeros.
rule_files:
  - ../../../../apps/undermoon-operator/charts/undermoon-operator/monitoring/alerts.yaml
evaluation_interval: 1m
tests:
  - name: a blocked failover pages once
    interval: 1m
    input_series:
      - &broker { series: 'up{job="undermoon-broker"}', values: 1x130 }
      - &leader { series: 'undermoon_broker_is_leader{job="undermoon-broker"}', values: 1x130 }
      - &storage { series: 'undermoon_broker_storage_up{job="undermoon-broker"}', values: 1x130 }
      - {
          series: 'undermoon_broker_failovers_blocked{cluster="a",instance="1"}',
          values: 0 1x14 0x5,
        }
      - {
          series: 'undermoon_broker_failovers_blocked{cluster="a",instance="2"}',
          values: 0 1x14 0x5,
        }
      - {
          series: 'undermoon_broker_shard_replica_state{cluster="a",shard="0",state="out-of-sync"}',
          values: 1x15 stale,
        }
      - { series: 'undermoon_proxy_epoch{cluster="a"}', values: 5x20 }
      - { series: 'undermoon_proxy_slots_unavailable{cluster="a"}', values: 0 8192x14 0x5 }
      - { series: 'undermoon_proxy_requests_total{cluster="a"}', values: 0+600x20 }
      - {
          series: 'undermoon_proxy_errors_total{cluster="a",class="unavailable"}',
          values: 0+300x15 4500x4,
        }
    promql_expr_test:
      - { expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 1m }
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="UndermoonFailoverBlocked"}', value: 1 }
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="UndermoonFailoverBlocked"}', value: 1 }
      - { expr: *firing, eval_time: 16m }
    alert_rule_test:
      - eval_time: 2m
        alertname: UndermoonFailoverBlocked
        exp_alerts:
          - exp_labels: { cluster: a, severity: critical }
            exp_annotations:
              summary: A master is down and no replica can be promoted safely.
              description: Cluster a has 1 unavailable shard(s) whose failover could lose data. Bring the master back, or force the failover.
              runbook_url: docs/operations/runbook.md#undermoonfailoverblocked

  - name: a shard that fails clients pages once, unless only one broker sees that
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - {
          series: 'undermoon_broker_shard_available{cluster="a",shard="1",access="reads",instance="1"}',
          values: 1x10,
        }
      - {
          series: 'undermoon_broker_shard_available{cluster="a",shard="1",access="writes",instance="1"}',
          values: 1 0x7 1x1,
        }
      - {
          series: 'undermoon_broker_shard_available{cluster="a",shard="1",access="writes",instance="2"}',
          values: 1x3 0x4 1x1,
        }
      - { series: 'undermoon_proxy_epoch{cluster="a"}', values: 5x10 }
      - { series: 'undermoon_proxy_slots_unavailable{cluster="a"}', values: 0x3 8192x4 0x1 }
    promql_expr_test:
      - { expr: *firing, eval_time: 3m }
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="UndermoonShardUnavailable"}', value: 1 }
      - { expr: *firing, eval_time: 9m }
    alert_rule_test:
      - eval_time: 5m
        alertname: UndermoonShardUnavailable
        exp_alerts:
          - exp_labels: { cluster: a, severity: critical }
            exp_annotations:
              summary: Clients cannot read or write a shard.
              description: Reads or writes fail in 1 shard(s) of cluster a. "undermoon status" names the port, the error and the cause.
              runbook_url: docs/operations/runbook.md#undermoonshardunavailable

  - name: a failover is quiet, but slots that stay unavailable page
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - { series: 'undermoon_proxy_epoch{cluster="a"}', values: 5x20 }
      - { series: 'undermoon_proxy_slots_unavailable{cluster="a"}', values: 0 8192 0x8 8192x2 0 }
      - { series: 'undermoon_proxy_requests_total{cluster="a"}', values: 0+600x20 }
      - {
          series: 'undermoon_proxy_errors_total{cluster="a",class="unavailable"}',
          values: 0 600x19,
        }
    promql_expr_test:
      - { expr: *firing, eval_time: 2m }
      - { expr: *firing, eval_time: 6m }
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="UndermoonSlotsUnavailable"}', value: 1 }
      - { expr: *firing, eval_time: 14m }

  - name: a master without a lease pages, unless its proxy has outdated metadata
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - { series: 'undermoon_proxy_epoch{cluster="a",instance="1"}', values: 5x9 }
      - { series: 'undermoon_proxy_epoch{cluster="a",instance="2"}', values: 5x2 6x6 }
      - { series: 'undermoon_proxy_server_slots{cluster="a",instance="1"}', values: 8192x9 }
      - { series: 'undermoon_proxy_server_serving{cluster="a",instance="1"}', values: 0x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="UndermoonSlotsUnavailable"}', value: 1 }
      - { expr: *firing, eval_time: 3m }

  - name: a cluster without metrics pages only if its proxies are down
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - { series: 'undermoon_broker_shards{cluster="a",state="in-sync"}', values: 2x9 }
      - { series: 'undermoon_coordinator_proxies{state="down"}', values: 0x4 2x4 }
    promql_expr_test:
      - { expr: *firing, eval_time: 4m }
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="UndermoonSlotsUnavailable"}', value: 1 }

  - name: errors page unless the clients cause them
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - { series: 'undermoon_proxy_requests_total{cluster="a"}', values: 0+600x30 }
      - { series: 'undermoon_proxy_errors_total{cluster="a",class="command"}', values: 0+300x30 }
      - {
          series: 'undermoon_proxy_errors_total{cluster="a",class="unavailable"}',
          values: 0+6x10 120+60x9 660x9,
        }
    promql_expr_test:
      - { expr: *firing, eval_time: 10m }
      - expr: *firing
        eval_time: 17m
        exp_samples:
          - { labels: '{alertname="UndermoonRequestsFailing"}', value: 1 }
      - { expr: *firing, eval_time: 22m }

  - name: denied commands warn, but redirects do not
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - { series: 'undermoon_proxy_requests_total{cluster="a"}', values: 0+600x30 }
      - {
          series: 'undermoon_proxy_error_replies_total{cluster="a",type="MOVED"}',
          values: 0+300x30,
        }
      - {
          series: 'undermoon_proxy_error_replies_total{cluster="a",type="NOPERM"}',
          values: 0+6x10 360+300x9 3060x9,
        }
    promql_expr_test:
      - { expr: *firing, eval_time: 10m }
      - expr: *firing
        eval_time: 18m
        exp_samples:
          - { labels: '{alertname="UndermoonErrorRateHigh"}', value: 1 }
      - { expr: *firing, eval_time: 23m }

  - name: memory warns near the limit, and pages when writes fail
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - {
          series: 'undermoon_proxy_server_memory_used_bytes{cluster="a",role="master"}',
          values: 80 95x10 100x14 50x5,
        }
      - {
          series: 'undermoon_proxy_server_memory_max_bytes{cluster="a",role="master"}',
          values: 100x32,
        }
      - { series: 'undermoon_proxy_server_evicts{cluster="a",role="master"}', values: 0x32 }
      - {
          series: 'undermoon_proxy_errors_total{cluster="a",class="oom"}',
          values: 0x2 1x8 60+60x14 900x5,
        }
    promql_expr_test:
      - { expr: *firing, eval_time: 6m }
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - { labels: '{alertname="UndermoonMemoryHigh"}', value: 1 }
      - expr: *firing
        eval_time: 26m
        exp_samples:
          - { labels: '{alertname="UndermoonOutOfMemory"}', value: 1 }
      - { expr: *firing, eval_time: 29m }

  - name: a full cache and a master without a limit are healthy
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - {
          series: 'undermoon_proxy_server_memory_used_bytes{backend="1",role="master"}',
          values: 100x20,
        }
      - {
          series: 'undermoon_proxy_server_memory_max_bytes{backend="1",role="master"}',
          values: 100x20,
        }
      - { series: 'undermoon_proxy_server_evicts{backend="1",role="master"}', values: 1x20 }
      - {
          series: 'undermoon_proxy_server_memory_used_bytes{backend="2",role="master"}',
          values: 100x20,
        }
      - {
          series: 'undermoon_proxy_server_memory_max_bytes{backend="2",role="master"}',
          values: 0x20,
        }
      - { series: 'undermoon_proxy_server_evicts{backend="2",role="master"}', values: 0x20 }
    promql_expr_test:
      - { expr: *firing, eval_time: 20m }

  - name: a stopped broker pages once
    interval: 1m
    input_series:
      - { series: 'up{job="undermoon-broker"}', values: 1 0x14 1 }
      - { series: 'undermoon_broker_is_leader{job="undermoon-broker"}', values: 1 stale _x14 1 }
      - { series: 'undermoon_broker_storage_up{job="undermoon-broker"}', values: 1 stale _x14 1 }
      - { series: 'up{job="undermoon-coordinator"}', values: 1x16 }
      - { series: 'undermoon_coordinator_broker_up{job="undermoon-coordinator"}', values: 1 0x14 1 }
      - { series: 'undermoon_proxy_coordinator_last_seen_seconds', values: 0+60x15 0 }
    promql_expr_test:
      - { expr: *firing, eval_time: 3m }
      - expr: *firing
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="UndermoonBrokerDown"}', value: 1 }
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="UndermoonBrokerDown"}', value: 1 }
      - { expr: *firing, eval_time: 16m }

  - name: a control plane that vanishes from discovery pages for its own installation
    interval: 1m
    input_series:
      - { series: 'undermoon_proxy_coordinator_last_seen_seconds{installation="x"}', values: 0x9 }
      - {
          series: 'undermoon_proxy_coordinator_last_seen_seconds{installation="y"}',
          values: 0+60x9,
        }
      - { series: 'up{job="undermoon-broker",installation="x"}', values: 1x9 }
      - { series: 'undermoon_broker_is_leader{installation="x"}', values: 1x9 }
      - { series: 'undermoon_broker_storage_up{installation="x"}', values: 1x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="UndermoonBrokerDown"}', value: 1 }

  - name: a leader that cannot save pages
    interval: 1m
    input_series:
      - { series: 'up{job="undermoon-broker"}', values: 1x9 }
      - { series: 'undermoon_broker_is_leader', values: 1x9 }
      - { series: 'undermoon_broker_storage_up', values: 0x5 1x3 }
      - { series: 'undermoon_coordinator_broker_up', values: 1x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="UndermoonBrokerDown"}', value: 1 }
      - { expr: *firing, eval_time: 6m }

  - name: a broker that only Prometheus cannot reach warns
    interval: 1m
    input_series:
      - { series: 'up{job="undermoon-broker"}', values: 0x10 stale }
      - { series: 'up{job="undermoon-coordinator"}', values: 1x30 }
      - { series: 'undermoon_coordinator_broker_up{job="undermoon-coordinator"}', values: 1x30 }
    promql_expr_test:
      - { expr: *firing, eval_time: 9m }
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="UndermoonControlPlaneDegraded"}', value: 1 }
      - { expr: *firing, eval_time: 20m }
      - expr: *firing
        eval_time: 21m
        exp_samples:
          - { labels: '{alertname="UndermoonMetricsMissing"}', value: 1 }

  - name: losing one coordinator warns, and losing all pages once
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - { series: 'up{job="undermoon-coordinator",instance="1"}', values: 0x20 1 }
      - { series: 'up{job="undermoon-coordinator",instance="2"}', values: 1x10 0x9 1 }
      - { series: 'undermoon_broker_coordinators', values: 1x10 0x9 2 }
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="UndermoonControlPlaneDegraded"}', value: 1 }
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="UndermoonCoordinatorsDown"}', value: 1 }
      - { expr: *firing, eval_time: 21m }

  - name: coordinators that reach no proxy page
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - { series: 'undermoon_broker_coordinators', values: 2x9 }
      - { series: 'undermoon_proxy_coordinator_last_seen_seconds{instance="1"}', values: 0+60x9 }
      - {
          series: 'undermoon_proxy_coordinator_last_seen_seconds{instance="2"}',
          values: 0x4 60+60x4,
        }
    promql_expr_test:
      - { expr: *firing, eval_time: 4m }
      - expr: *firing
        eval_time: 8m
        exp_samples:
          - { labels: '{alertname="UndermoonCoordinatorsDown"}', value: 1 }

  - name: a broker that is behind its proxies pages
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - { series: 'undermoon_broker_roles_differ{job="undermoon-broker"}', values: 1x5 0x14 }
      - {
          series: 'undermoon_coordinator_proxies_ahead{job="undermoon-coordinator"}',
          values: 0x9 2x9,
        }
    promql_expr_test:
      - { expr: *firing, eval_time: 4m }
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="UndermoonMetadataConflict"}', value: 1 }
      - { expr: *firing, eval_time: 6m }
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="UndermoonMetadataConflict"}', value: 1 }

  - name: a replica that does not come back warns
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - {
          series: 'undermoon_broker_shard_replica_state{cluster="a",shard="0",state="missing"}',
          values: 1x4 stale,
        }
      - {
          series: 'undermoon_broker_shard_replica_state{cluster="a",shard="0",state="out-of-sync"}',
          values: _x5 1x6 stale,
        }
    promql_expr_test:
      - { expr: *firing, eval_time: 9m }
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="UndermoonShardWithoutReplica"}', value: 1 }
      - { expr: *firing, eval_time: 12m }

  - name: a shard with one of two replicas warns later
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - {
          series: 'undermoon_broker_shard_replica_state{cluster="a",shard="1",state="in-sync"}',
          values: 1x40,
        }
      - {
          series: 'undermoon_broker_shard_replica_state{cluster="a",shard="1",state="missing"}',
          values: 1x34 stale,
        }
    promql_expr_test:
      - { expr: *firing, eval_time: 29m }
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="UndermoonReplicaMissing"}', value: 1 }
      - { expr: *firing, eval_time: 36m }

  - name: a change of shape warns if it lasts without migrating slots
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - { series: 'undermoon_broker_shape_changing{cluster="a"}', values: 1x130 }
      - { series: 'undermoon_broker_migrations{cluster="a"}', values: 1x4 0x125 }
    promql_expr_test:
      - { expr: *firing, eval_time: 124m }
      - expr: *firing
        eval_time: 125m
        exp_samples:
          - { labels: '{alertname="UndermoonShapeChangeStalled"}', value: 1 }

  - name: a rolling upgrade is quiet
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - {
          series: 'undermoon_broker_shard_replica_state{cluster="a",shard="0",state="out-of-sync"}',
          values: 1x7 stale,
        }
      - {
          series: 'undermoon_broker_shard_replica_state{cluster="a",shard="1",state="out-of-sync"}',
          values: _x8 1x7 stale,
        }
      - { series: 'undermoon_broker_proxies{state="member"}', values: 1x15 }
      - { series: 'undermoon_broker_proxies{state="drained"}', values: 1x15 }
      - { series: 'up{job="undermoon-proxy",instance="1"}', values: 0x7 1x7 }
      - { series: 'up{job="undermoon-proxy",instance="2"}', values: 1x7 0x7 }
    promql_expr_test:
      - { expr: *firing, eval_time: 15m }

  - name: a dead etcd member and a lost spare warn, but a single broker does not
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - { series: 'undermoon_broker_member_up{component="etcd",member="a"}', values: 0x19 1x40 }
      - { series: 'undermoon_broker_failure_margin{component="spare"}', values: 1x29 0x30 }
      - { series: 'undermoon_broker_failure_margin{component="broker"}', values: 0x60 }
    promql_expr_test:
      - expr: *firing
        eval_time: 16m
        exp_samples: &margin
          - { labels: '{alertname="UndermoonFailureMarginReduced"}', value: 1 }
      - { expr: *firing, eval_time: 25m }
      - { expr: *firing, eval_time: 50m, exp_samples: *margin }

  - name: a broken link and a wrong clock warn once they last
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - {
          series: 'undermoon_broker_link_down{source="a:1",target="b:2",port="redis"}',
          values: 1x7 stale,
        }
      - { series: 'undermoon_broker_clock_offset_seconds{kind="redis",name="b:2"}', values: -60x20 }
    promql_expr_test:
      - { expr: *firing, eval_time: 4m }
      - expr: *firing
        eval_time: 6m
        exp_samples: [{ labels: '{alertname="UndermoonLinkDown"}', value: 1 }]
      - expr: *firing
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="UndermoonClockSkew"}', value: 1 }]

  - name: a forgotten drain warns
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - {
          series: 'undermoon_broker_shard_replica_state{cluster="a",shard="0",state="drained"}',
          values: 1x125 stale,
        }
    promql_expr_test:
      - { expr: *firing, eval_time: 119m }
      - expr: *firing
        eval_time: 120m
        exp_samples:
          - { labels: '{alertname="UndermoonDrainedTooLong"}', value: 1 }
      - { expr: *firing, eval_time: 126m }

  - name: a proxy that is down, vanishes or has failed warns
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - { series: 'undermoon_broker_proxies{instance="1",state="member"}', values: 1x60 }
      - { series: 'undermoon_broker_proxies{instance="2",state="member"}', values: 1x60 }
      - { series: 'undermoon_broker_proxies{instance="1",state="failed"}', values: 0x40 1x19 }
      - { series: 'up{job="undermoon-proxy"}', values: 1x10 0x10 1 stale _x10 1x26 }
      - { series: 'up{job="undermoon-proxy",instance="2"}', values: _x41 1x19 }
    promql_expr_test:
      - { expr: *firing, eval_time: 10m }
      - expr: *firing
        eval_time: 21m
        exp_samples:
          - { labels: '{alertname="UndermoonProxyDown"}', value: 1 }
      - { expr: *firing, eval_time: 22m }
      - expr: *firing
        eval_time: 33m
        exp_samples:
          - { labels: '{alertname="UndermoonProxyDown"}', value: 1 }
      - { expr: *firing, eval_time: 34m }
      - expr: *firing
        eval_time: 51m
        exp_samples:
          - { labels: '{alertname="UndermoonProxyDown"}', value: 1 }

  - name: a master that is busy or rejects writes pages once, with the cause
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - series: undermoon_proxy_server_busy{cluster="a",backend="1",role="master"}
        values: 0 1x2 0x8
      - { series: 'undermoon_proxy_slots_unavailable{cluster="a",instance="1"}', values: 0 9x2 0x8 }
      - { series: 'undermoon_proxy_epoch{cluster="a",instance="1"}', values: 1x12 }
      - series: undermoon_proxy_server_writes_rejected{cluster="a",backend="2",role="master"}
        values: 0x4 1x7
      - { series: 'undermoon_proxy_server_save_error{cluster="a",backend="2"}', values: 0x4 1x7 }
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="UndermoonMasterBusy"}', value: 1 }
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="UndermoonWritesRejected"}', value: 1 }

  - name: a failed save warns
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - { series: 'undermoon_proxy_server_save_error{cluster="a",backend="1"}', values: 0 1x5 0 }
    promql_expr_test:
      - { expr: *firing, eval_time: 5m }
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="UndermoonPersistenceFailing"}', value: 1 }
      - { expr: *firing, eval_time: 7m }

  - name: slow commands warn, unless the cluster is idle
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - { series: 'undermoon_proxy_requests_total{cluster="a"}', values: 0+600x40 }
      - {
          series: 'undermoon_proxy_request_duration_seconds_bucket{cluster="a",le="0.01"}',
          values: 0+600x15 9300+300x24,
        }
      - {
          series: 'undermoon_proxy_request_duration_seconds_bucket{cluster="a",le="1"}',
          values: 0+600x40,
        }
      - {
          series: 'undermoon_proxy_request_duration_seconds_bucket{cluster="a",le="+Inf"}',
          values: 0+600x40,
        }
      - { series: 'undermoon_proxy_requests_total{cluster="idle"}', values: 0+1x40 }
      - {
          series: 'undermoon_proxy_request_duration_seconds_bucket{cluster="idle",le="1"}',
          values: 0+1x40,
        }
      - {
          series: 'undermoon_proxy_request_duration_seconds_bucket{cluster="idle",le="+Inf"}',
          values: 0+1x40,
        }
    promql_expr_test:
      - { expr: *firing, eval_time: 15m }
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="UndermoonLatencyHigh"}', value: 1 }

  - name: clients that keep waiting warn, but one stall does not
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - { series: 'undermoon_proxy_clients_waiting{cluster="a",backend="h:1"}', values: 1 1 0 1x5 }
    promql_expr_test:
      - { expr: *firing, eval_time: 1m }
      - { expr: *firing, eval_time: 4m }
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - { labels: '{alertname="UndermoonClientsWaiting"}', value: 1 }

  - name: a proxy near its connection limit warns
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - { series: 'undermoon_proxy_clients{cluster="a"}', values: 900x5 950x5 }
      - { series: 'undermoon_proxy_clients_max{cluster="a"}', values: 1000x11 }
    promql_expr_test:
      - { expr: *firing, eval_time: 5m }
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - { labels: '{alertname="UndermoonClientsNearLimit"}', value: 1 }

  - name: a stalled migration warns, and a slow one does not
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - {
          series: 'undermoon_proxy_migration_stalled{cluster="a",source="1",destination="2"}',
          values: 0x20 1x15 stale,
        }
    promql_expr_test:
      - { expr: *firing, eval_time: 20m }
      - expr: *firing
        eval_time: 36m
        exp_samples:
          - { labels: '{alertname="UndermoonMigrationStalled"}', value: 1 }
      - { expr: *firing, eval_time: 37m }

  - name: a migration that keeps starting over warns, and one that has recovered does not
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - {
          series: 'undermoon_proxy_migration_stalled{cluster="a",source="1",destination="2"}',
          values: 0x9 1 0x9 1 0x9 1 0x9 1 0x9 stale,
        }
      - {
          series: 'undermoon_proxy_migration_stalled{cluster="a",source="1",destination="3"}',
          values: 0 1x9 0 1 0x60,
        }
    promql_expr_test:
      - { expr: *firing, eval_time: 46m }
      - expr: *firing
        eval_time: 47m
        exp_samples:
          - { labels: '{alertname="UndermoonMigrationStalled"}', value: 1 }
      - { expr: *firing, eval_time: 54m }

  - name: a shared certificate that is about to expire warns once
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - {
          series: 'undermoon_proxy_certificate_expiry_timestamp_seconds{job="undermoon-proxy"}',
          values: 86400x15 9000000x15,
        }
      - {
          series: 'undermoon_broker_tls_certificate_expiry_timestamp_seconds{job="undermoon-broker"}',
          values: 86400x15 9000000x15,
        }
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="UndermoonCertificateExpiring"}', value: 1 }
      - { expr: *firing, eval_time: 16m }

  - name: losing all targets warns
    interval: 1m
    input_series:
      - { series: 'up{job="undermoon-proxy"}', values: 1x10 stale }
    promql_expr_test:
      - { expr: *firing, eval_time: 10m }
      - expr: *firing
        eval_time: 21m
        exp_samples:
          - { labels: '{alertname="UndermoonMetricsMissing"}', value: 1 }

  - name: an operator that is down or vanishes warns
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - { series: 'up{job="undermoon-operator"}', values: 1x15 0x15 1 stale }
      - { series: 'undermoon_operator_is_leader', values: 1x15 stale _x15 1 stale }
      - { series: 'up{job="undermoon-proxy",installation="x",pod="x-a-0"}', values: _x32 1x20 }
    promql_expr_test:
      - { expr: *firing, eval_time: 15m }
      - expr: *firing
        eval_time: 31m
        exp_samples:
          - { labels: '{alertname="UndermoonOperatorDown"}', value: 1 }
      - { expr: *firing, eval_time: 32m }
      - expr: *firing
        eval_time: 48m
        exp_samples:
          - { labels: '{alertname="UndermoonOperatorDown"}', value: 1 }

  - name: a resource that stays unready warns
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - {
          series: 'undermoon_operator_resource_ready{resource_namespace="n",resource="x"}',
          values: 0x60 1,
        }
    promql_expr_test:
      - { expr: *firing, eval_time: 59m }
      - expr: *firing
        eval_time: 60m
        exp_samples:
          - { labels: '{alertname="UndermoonResourceNotReady"}', value: 1 }
      - { expr: *firing, eval_time: 61m }

  - name: damage and failing retention warn until they end
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - { series: 'undermoon_broker_backup_damaged_objects{cluster="a"}', values: 0x3 2x10 0x50 }
      - { series: 'undermoon_broker_backup_retention_failing{cluster="a"}', values: 0x3 1x40 0x20 }
    promql_expr_test:
      - { expr: *firing, eval_time: 8m }
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="UndermoonBackupDamaged"}', value: 1 }
      - { expr: *firing, eval_time: 30m }
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="UndermoonBackupRetentionFailing"}', value: 1 }
      - { expr: *firing, eval_time: 50m }

  - name: a stale or missing backup warns, but a restart of the archiver does not
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - { series: 'undermoon_broker_backup_stale{cluster="a"}', values: 1x3 0x5 1x5 0x50 }
      - { series: 'undermoon_broker_backup_configured{cluster="a"}', values: 1x61 }
      - { series: 'undermoon_broker_backup_configured{cluster="b"}', values: 0x60 1 }
    promql_expr_test:
      - { expr: *firing, eval_time: 3m }
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="UndermoonBackupStale"}', value: 1 }
      - { expr: *firing, eval_time: 59m }
      - expr: *firing
        eval_time: 60m
        exp_samples:
          - { labels: '{alertname="UndermoonBackupMissing"}', value: 1 }
      - { expr: *firing, eval_time: 61m }

  - name: a standby serves nothing and has no backup, falls behind, and then stops
    interval: 1m
    input_series:
      - *broker
      - *leader
      - *storage
      - { series: 'undermoon_broker_cluster_role{cluster="a",role="standby"}', values: 1x90 }
      - { series: 'undermoon_broker_backup_configured{cluster="a"}', values: 0x90 }
      - { series: 'undermoon_broker_shard_available{cluster="a",shard="1"}', values: 0x90 }
      - { series: 'undermoon_proxy_slots_unavailable{cluster="a"}', values: 16384x90 }
      - { series: 'undermoon_broker_standby_lag_seconds{cluster="a"}', values: 1x64 99x9 1x15 }
      - { series: 'undermoon_broker_standby_ready{cluster="a"}', values: 1x79 0x10 }
    promql_expr_test:
      - { expr: *firing, eval_time: 64m }
      - expr: *firing
        eval_time: 72m
        exp_samples:
          - { labels: '{alertname="UndermoonStandbyBehind"}', value: 1 }
      - { expr: *firing, eval_time: 78m }
      - expr: *firing
        eval_time: 88m
        exp_samples:
          - { labels: '{alertname="UndermoonStandbyBehind"}', value: 1 }
