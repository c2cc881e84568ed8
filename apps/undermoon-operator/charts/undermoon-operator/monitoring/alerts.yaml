# Prometheus alert rules for undermoon. See docs/operations/monitoring.md, and docs/operations/runbook.md for each alert.
#
# critical: clients get errors, or there is no automatic failover. Page someone.
# warning:  redundancy or headroom is reduced. Look at it during working hours.
#
# The jobs must be named undermoon-proxy, undermoon-broker, undermoon-coordinator and undermoon-operator. The optional
# target labels `namespace` and `installation` tell several installations apart, each with its own brokers.
#
# `unless ALERTS{...}` suppresses an alert in favor of a more specific one, which must come earlier in the group.
# A pending alert suppresses only those with the same `for`. Otherwise, a flapping one would keep resetting them.
groups:
  - name: undermoon
    rules:
      # The effect, whatever its cause. `max` keeps a single partitioned broker from paging.
      - alert: UndermoonShardUnavailable
        expr: |
          count by (namespace, installation, cluster) (
            min by (namespace, installation, cluster, shard) (
              max by (namespace, installation, cluster, shard, access) (undermoon_broker_shard_available)
            ) == 0
          )
          unless on (namespace, installation, cluster) undermoon_broker_cluster_role{role="standby"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Clients cannot read or write a shard.
          description: >-
            Reads or writes fail in {{ $value }} shard(s) of cluster {{ $labels.cluster }}. "undermoon status" names
            the port, the error and the cause.
          runbook_url: docs/operations/runbook.md#undermoonshardunavailable

      - alert: UndermoonFailoverBlocked
        expr: |
          max by (namespace, installation, cluster) (undermoon_broker_failovers_blocked) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A master is down and no replica can be promoted safely.
          description: >-
            Cluster {{ $labels.cluster }} has {{ $value }} unavailable shard(s) whose failover could lose data. Bring
            the master back, or force the failover.
          runbook_url: docs/operations/runbook.md#undermoonfailoverblocked

      - alert: UndermoonMasterBusy
        expr: |
          max by (namespace, installation, cluster, backend) (undermoon_proxy_server_busy{role="master"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A script blocks a master.
          description: >-
            The master {{ $labels.backend }} of cluster {{ $labels.cluster }} replies BUSY and is not failed over. Send
            SCRIPT KILL or FUNCTION KILL to its proxy.
          runbook_url: docs/operations/runbook.md#undermoonmasterbusy

      - alert: UndermoonWritesRejected
        expr: |
          max by (namespace, installation, cluster, backend) (undermoon_proxy_server_writes_rejected{role="master"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A master rejects writes because it cannot write to its disk.
          description: >-
            The master {{ $labels.backend }} of cluster {{ $labels.cluster }} replies MISCONF, and has no healthy
            replica to take over. Free up disk space.
          runbook_url: docs/operations/runbook.md#undermoonwritesrejected

      # Proxies with outdated metadata are ignored, because they may have been replaced. The second case is a cluster
      # whose proxies are all down, so that none can report it.
      - alert: UndermoonSlotsUnavailable
        expr: |
          (
            max by (namespace, installation, cluster) (
              (undermoon_proxy_slots_unavailable > 0 or undermoon_proxy_server_slots > 0 and undermoon_proxy_server_serving == 0)
              and on (namespace, installation, cluster, instance)
              undermoon_proxy_epoch == on (namespace, installation, cluster) group_left ()
                max by (namespace, installation, cluster) (undermoon_proxy_epoch)
            )
            or
            16384 * group by (namespace, installation, cluster) (undermoon_broker_shards)
              unless on (namespace, installation, cluster) undermoon_proxy_epoch
              and on (namespace, installation) undermoon_coordinator_proxies{state="down"} > 0
          )
          unless on (namespace, installation, cluster) ALERTS{alertname=~"Undermoon(ShardUnavailable|FailoverBlocked|MasterBusy)"}
          unless on (namespace, installation, cluster) undermoon_broker_cluster_role{role="standby"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Some slots are not served.
          description: >-
            Cluster {{ $labels.cluster }} does not serve at least {{ $value }} of its 16384 slots. Commands for their
            keys fail with CLUSTERDOWN or LOADING.
          runbook_url: docs/operations/runbook.md#undermoonslotsunavailable

      # The range is shorter than `for`, so the burst of errors during a failover cannot fire this.
      - alert: UndermoonRequestsFailing
        expr: |
          sum by (namespace, installation, cluster) (rate(undermoon_proxy_errors_total{cluster!="", class="unavailable"}[2m]))
            / sum by (namespace, installation, cluster) (rate(undermoon_proxy_requests_total[2m])) > 0.05
          unless on (namespace, installation, cluster) ALERTS{alertstate="firing", alertname=~"Undermoon(ShardUnavailable|FailoverBlocked|MasterBusy|WritesRejected|SlotsUnavailable)"}
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Many commands fail because a server is unavailable.
          description: >-
            {{ $value | humanizePercentage }} of the commands in cluster {{ $labels.cluster }} fail through no fault
            of the clients.
          runbook_url: docs/operations/runbook.md#undermoonrequestsfailing

      - alert: UndermoonOutOfMemory
        expr: |
          sum by (namespace, installation, cluster) (rate(undermoon_proxy_errors_total{class="oom"}[2m])) > 0
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: A master rejects writes because its memory is full.
          description: >-
            Cluster {{ $labels.cluster }} rejects {{ $value | humanize }} commands per second with OOM. Increase
            maxmemory, delete keys or scale out.
          runbook_url: docs/operations/runbook.md#undermoonoutofmemory

      # Any process of an installation implies a broker, so this also fires if the brokers vanish from discovery. It
      # does not fire if the coordinators reach a leader that only Prometheus cannot reach.
      - alert: UndermoonBrokerDown
        expr: |
          group by (namespace, installation) (
            up{job=~"undermoon-(broker|coordinator)"} or undermoon_proxy_coordinator_last_seen_seconds
          )
          unless on (namespace, installation) (undermoon_broker_is_leader == 1 and undermoon_broker_storage_up == 1)
          unless on (namespace, installation) (
            undermoon_coordinator_broker_up == 1 unless on (namespace, installation) undermoon_broker_is_leader == 1
          )
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: No broker is available, so there is no failover.
          description: >-
            No broker is running as the leader with working storage. A master that loses a replica now stops
            serving.
          runbook_url: docs/operations/runbook.md#undermoonbrokerdown

      - alert: UndermoonCoordinatorsDown
        expr: |
          (
            max by (namespace, installation) (undermoon_broker_coordinators) == 0
              unless on (namespace, installation) undermoon_coordinator_broker_up == 1
            or min by (namespace, installation) (undermoon_proxy_coordinator_last_seen_seconds) > 30
          )
          unless on (namespace, installation) ALERTS{alertname="UndermoonBrokerDown"}
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: No coordinator is working, so there is no failover.
          description: >-
            No coordinator reaches both the broker and the proxies. A master that loses a replica now stops serving.
          runbook_url: docs/operations/runbook.md#undermooncoordinatorsdown

      - alert: UndermoonMetadataConflict
        expr: |
          max by (namespace, installation) (undermoon_broker_roles_differ or undermoon_coordinator_proxies_ahead) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The proxies have newer metadata than the broker.
          description: >-
            The broker has lost recent changes, and cannot fail over until it has recovered them. Run "undermoon
            recover".
          runbook_url: docs/operations/runbook.md#undermoonmetadataconflict

      # One alert per shard, so that the short syncs of a rolling upgrade do not add up.
      - alert: UndermoonShardWithoutReplica
        expr: |
          group by (namespace, installation, cluster, shard) (undermoon_broker_shard_replica_state{state=~"out-of-sync|lagging|missing"})
          unless on (namespace, installation, cluster, shard) undermoon_broker_shard_replica_state{state="in-sync"}
          unless on (namespace, installation, cluster) ALERTS{alertstate="firing", alertname="UndermoonFailoverBlocked"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A master has no replica that is in sync.
          description: >-
            Shard {{ $labels.shard }} of cluster {{ $labels.cluster }} cannot be failed over without data loss, and its
            recent writes exist only on its master.
          runbook_url: docs/operations/runbook.md#undermoonshardwithoutreplica

      - alert: UndermoonReplicaMissing
        expr: |
          group by (namespace, installation, cluster, shard) (undermoon_broker_shard_replica_state{state=~"out-of-sync|missing"})
          and on (namespace, installation, cluster, shard) undermoon_broker_shard_replica_state{state="in-sync"}
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: A shard has only one of its two replicas in sync.
          description: >-
            Shard {{ $labels.shard }} of cluster {{ $labels.cluster }} survives the loss of one host, but no longer of
            two.
          runbook_url: docs/operations/runbook.md#undermoonreplicamissing

      # A replica that is being moved in has no alert of its own. Slot migrations do.
      - alert: UndermoonShapeChangeStalled
        expr: |
          max by (namespace, installation, cluster) (undermoon_broker_shape_changing) > 0
          unless on (namespace, installation, cluster) undermoon_broker_migrations > 0
        for: 2h
        labels: { severity: warning }
        annotations:
          summary: A change of shards or replicas does not finish.
          description: >-
            Cluster {{ $labels.cluster }} has been adding, moving or removing servers for two hours. Run "undermoon
            status" to see what it waits for.
          runbook_url: docs/operations/runbook.md#undermoonshapechangestalled

      # A component that has had no margin for a day is assumed to be deliberate. Replicas have their own alerts.
      - alert: UndermoonFailureMarginReduced
        expr: |
          (
            min by (namespace, installation, component) (undermoon_broker_member_up) == 0
            or max by (namespace, installation, component) (undermoon_broker_failure_margin{component!="replica"})
              < max by (namespace, installation, component) (max_over_time(undermoon_broker_failure_margin[1d]))
          )
          unless on (namespace, installation) ALERTS{alertname=~"UndermoonBrokerDown|UndermoonCoordinatorsDown"}
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: An etcd member, broker, coordinator or spare is missing.
          description: >-
            The component "{{ $labels.component }}" has lost redundancy. Run "undermoon status" to see which hosts must
            not fail now.
          runbook_url: docs/operations/runbook.md#undermoonfailuremarginreduced

      - alert: UndermoonLinkDown
        expr: group by (namespace, installation, target, port) (undermoon_broker_link_down)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A component cannot connect to one that is running.
          description: >-
            {{ $labels.target }} ({{ $labels.port }}) is unreachable from some hosts, so a failover or a repair may fail.
            Run "undermoon status" to see the sources and the error.
          runbook_url: docs/operations/runbook.md#undermoonlinkdown

      - alert: UndermoonClockSkew
        expr: max by (namespace, installation) (abs(undermoon_broker_clock_offset_seconds))
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The clock of a host is wrong.
          description: >-
            A clock is off by {{ $value | humanizeDuration }}, so keys may expire early or late after a failover. Run
            "undermoon status" to see the host.
          runbook_url: docs/operations/runbook.md#undermoonclockskew

      - alert: UndermoonDrainedTooLong
        expr: |
          group by (namespace, installation, cluster, shard) (undermoon_broker_shard_replica_state{state="drained"})
        for: 2h
        labels: { severity: warning }
        annotations:
          summary: A drained proxy has left a shard with a replica less.
          description: >-
            A replica of shard {{ $labels.shard }} of cluster {{ $labels.cluster }} is drained and not in sync.
            Finish the maintenance, or replace its proxy.
          runbook_url: docs/operations/runbook.md#undermoondrainedtoolong

      - alert: UndermoonMemoryHigh
        expr: |
          max by (namespace, installation, cluster) (
            undermoon_proxy_server_memory_used_bytes{role="master"} / (undermoon_proxy_server_memory_max_bytes > 0)
            and undermoon_proxy_server_evicts == 0
          ) > 0.9
          unless on (namespace, installation, cluster) ALERTS{alertstate="firing", alertname="UndermoonOutOfMemory"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A master that does not evict keys is almost full.
          description: >-
            The fullest master of cluster {{ $labels.cluster }} uses {{ $value | humanizePercentage }} of its
            maxmemory, and will reject writes at 100%.
          runbook_url: docs/operations/runbook.md#undermoonmemoryhigh

      - alert: UndermoonPersistenceFailing
        expr: |
          max by (namespace, installation, cluster, backend) (undermoon_proxy_server_save_error) > 0
          unless on (namespace, installation, cluster, backend) ALERTS{alertstate="firing", alertname="UndermoonWritesRejected"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A Redis server cannot write to its disk.
          description: >-
            The Redis server {{ $labels.backend }} of cluster {{ $labels.cluster }} failed to write its snapshot or
            its append-only file.
          runbook_url: docs/operations/runbook.md#undermoonpersistencefailing

      # The errors that servers cause have their own alerts.
      - alert: UndermoonErrorRateHigh
        expr: |
          sum by (namespace, installation, cluster, type) (rate(undermoon_proxy_error_replies_total{cluster!="", type=~"NO(AUTH|PERM|GROUP|PROTO)|WRONG.+|BUSY.+|CROSSSLOT|EXECABORT|ERR|OTHER"}[2m])) > 2.5
            > ignoring (type) group_left 0.05 * sum by (namespace, installation, cluster) (rate(undermoon_proxy_requests_total[2m]))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Many commands are denied or invalid.
          description: >-
            Cluster {{ $labels.cluster }} rejects {{ $value | humanize }} commands per second with {{ $labels.type }}.
            "undermoon status" names the users and shards.
          runbook_url: docs/operations/runbook.md#undermoonerrorratehigh

      - alert: UndermoonLatencyHigh
        expr: |
          histogram_quantile(
            0.99, sum by (namespace, installation, cluster, le) (rate(undermoon_proxy_request_duration_seconds_bucket[5m]))
          ) > 0.1
          and sum by (namespace, installation, cluster) (rate(undermoon_proxy_requests_total[5m])) > 1
          unless on (namespace, installation, cluster) ALERTS{alertstate="firing", alertname=~"Undermoon(ShardUnavailable|FailoverBlocked|SlotsUnavailable|RequestsFailing)"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Commands are slow.
          description: >-
            The 99th percentile of command latency in cluster {{ $labels.cluster }} is
            {{ $value | humanizeDuration }}.
          runbook_url: docs/operations/runbook.md#undermoonlatencyhigh

      - alert: UndermoonClientsWaiting
        expr: |
          max by (namespace, installation, cluster, backend) (undermoon_proxy_clients_waiting) == 1
          unless on (namespace, installation, cluster) ALERTS{alertstate="firing", alertname=~"Undermoon(ShardUnavailable|FailoverBlocked|SlotsUnavailable|RequestsFailing)"}
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Commands wait for seconds.
          description: >-
            Commands in cluster {{ $labels.cluster }} keep waiting for {{ $labels.backend }}.
            "undermoon status" names the server or link.
          runbook_url: docs/operations/runbook.md#undermoonclientswaiting

      - alert: UndermoonClientsNearLimit
        expr: |
          max by (namespace, installation, cluster) (undermoon_proxy_clients / (undermoon_proxy_clients_max > 0)) > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A proxy is close to its connection limit.
          description: >-
            The busiest proxy of cluster {{ $labels.cluster }} has {{ $value | humanizePercentage }} of the clients
            that it accepts.
          runbook_url: docs/operations/runbook.md#undermoonclientsnearlimit

      # The second case is a migration that copies for a while and then fails, three times in an hour.
      - alert: UndermoonMigrationStalled
        expr: |
          group by (namespace, installation, cluster, source, destination) (
            undermoon_proxy_migration_stalled > 0
            or undermoon_proxy_migration_stalled and changes(undermoon_proxy_migration_stalled[1h]) > 4
          )
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: A slot migration makes no progress.
          description: >-
            The migration from {{ $labels.source }} to {{ $labels.destination }} in cluster {{ $labels.cluster }}
            keeps failing.
          runbook_url: docs/operations/runbook.md#undermoonmigrationstalled

      - alert: UndermoonBackupStale
        expr: |
          max by (namespace, installation, cluster) (undermoon_broker_backup_stale) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A backup has stopped.
          description: >-
            The backup of cluster {{ $labels.cluster }} has no recent restorable point.
          runbook_url: docs/operations/runbook.md#undermoonbackupstale

      - alert: UndermoonStandbyBehind
        expr: |
          max by (namespace, installation, cluster) (undermoon_broker_standby_lag_seconds) > 30
          or max by (namespace, installation, cluster) (undermoon_broker_standby_ready) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A standby does not follow its primary.
          description: >-
            The standby {{ $labels.cluster }} is more than 30 seconds behind, is failing or cannot be promoted.
          runbook_url: docs/operations/runbook.md#undermoonstandbybehind

      - alert: UndermoonBackupDamaged
        expr: |
          max by (namespace, installation, cluster) (undermoon_broker_backup_damaged_objects) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A backup is damaged.
          description: >-
            Objects of the backup of cluster {{ $labels.cluster }} are missing or altered.
          runbook_url: docs/operations/runbook.md#undermoonbackupdamaged

      - alert: UndermoonBackupRetentionFailing
        expr: |
          max by (namespace, installation, cluster) (undermoon_broker_backup_retention_failing) == 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: Expired backups are not deleted.
          description: >-
            The archiver of cluster {{ $labels.cluster }} cannot delete expired objects.
          runbook_url: docs/operations/runbook.md#undermoonbackupretentionfailing

      - alert: UndermoonBackupMissing
        expr: |
          max by (namespace, installation, cluster) (undermoon_broker_backup_configured) == 0
          unless on (namespace, installation, cluster) undermoon_broker_cluster_role{role="standby"}
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: A cluster has no backup.
          description: >-
            Deleted or lost data of cluster {{ $labels.cluster }} cannot be restored.
          runbook_url: docs/operations/runbook.md#undermoonbackupmissing

      - alert: UndermoonCertificateExpiring
        expr: |
          min by (namespace, installation) (
            undermoon_proxy_certificate_expiry_timestamp_seconds
            or undermoon_broker_tls_certificate_expiry_timestamp_seconds
            or undermoon_coordinator_tls_certificate_expiry_timestamp_seconds
          ) - time() < 7 * 86400
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: A TLS certificate expires within a week.
          description: >-
            A certificate or a CA expires in {{ $value | humanizeDuration }}. New connections will then fail.
          runbook_url: docs/operations/runbook.md#undermooncertificateexpiring

      # Compares with the number of registered proxies, so this also fires if a proxy vanishes from discovery.
      - alert: UndermoonProxyDown
        expr: |
          (
            sum by (namespace, installation) (max by (namespace, installation, state) (undermoon_broker_proxies{state!="drained"}))
            - sum by (namespace, installation) (up{job="undermoon-proxy"} or 0 * undermoon_broker_proxies)
          ) > 0
          or max by (namespace, installation) (undermoon_broker_proxies{state="failed"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A registered proxy is down or cannot be scraped.
          description: >-
            Number of proxies that have failed or do not respond to Prometheus, without drained ones: {{ $value }}.
          runbook_url: docs/operations/runbook.md#undermoonproxydown

      - alert: UndermoonControlPlaneDegraded
        expr: |
          up{job=~"undermoon-(broker|coordinator)"} == 0
          unless on (namespace, installation) ALERTS{alertstate="firing", alertname=~"UndermoonBrokerDown|UndermoonCoordinatorsDown"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A broker or a coordinator is down or cannot be scraped.
          description: >-
            {{ $labels.job }} at {{ $labels.instance }} does not respond to Prometheus. One more failure may stop
            automatic failover.
          runbook_url: docs/operations/runbook.md#undermooncontrolplanedegraded

      - alert: UndermoonMetricsMissing
        expr: |
          absent(up{job=~"undermoon-.+"})
          or group by (namespace, installation) (undermoon_coordinator_broker_up == 1)
            unless on (namespace, installation) up{job="undermoon-broker"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Prometheus has no targets for undermoon, or none for its brokers.
          description: >-
            Most other undermoon alerts cannot fire. Check the scrape configuration and the job names.
          runbook_url: docs/operations/runbook.md#undermoonmetricsmissing

      # Proxies with the labels of the chart's PodMonitor imply an operator, even if it has vanished from discovery.
      - alert: UndermoonOperatorDown
        expr: |
          group(up{job="undermoon-operator"} or up{job="undermoon-proxy", installation!="", pod!=""})
          unless on () undermoon_operator_is_leader == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: No Kubernetes operator is the leader.
          description: >-
            Clusters keep serving and failing over, but are not created, scaled or updated.
          runbook_url: docs/operations/runbook.md#undermoonoperatordown

      - alert: UndermoonResourceNotReady
        expr: |
          max by (resource_namespace, resource) (undermoon_operator_resource_ready) == 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: An Undermoon resource is not ready.
          description: >-
            The resource {{ $labels.resource_namespace }}/{{ $labels.resource }} has not reached its desired state for
            an hour.
          runbook_url: docs/operations/runbook.md#undermoonresourcenotready
