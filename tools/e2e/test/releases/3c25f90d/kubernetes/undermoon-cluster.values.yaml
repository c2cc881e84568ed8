# Accepts every field of the Undermoon spec; see `kubectl explain undermoon.spec`. Omitted fields use the
# CRD defaults.
cluster:
  # Defaults to the release name.
  # clusterName: my-cluster-name
  # Number of shards, and of replicas per shard (0 to 2). A shard's pods run on different nodes. If unset, a new
  # cluster has these values and an existing one keeps its own.
  # shards: 3
  # replicasPerShard: 1
  # One shard, whose database 0 behaves as on a single server:
  # sharding: false
  # Instead of shards and replicasPerShard: the number of chunks. A chunk is two pods, with two masters and their replicas.
  # A cluster cannot switch between shards and chunks.
  # chunkNumber: 1
  # maxmemory of each Redis server, in MB.
  maxMemory: 256
  port: 5299
  # persistence: { enabled: true, size: 8Gi }
  # Passwords are generated and stored in the Secret <name>-passwords. To choose the client password:
  # passwordSecret: my-password
  # Requires TLS on every connection. The Secret has tls.crt, tls.key and ca.crt.
  # tls: { secretName: my-cluster-tls }
  # The brokers serve a web console. To turn it off:
  # settings: { broker: { console: 'false' } }
  # users:
  #   - { name: app, rules: '~app:* +@all -@dangerous', passwordSecret: { name: app-password } }
  # Continuous backup. You create both Secrets; keep a copy of the key outside Kubernetes.
  # backup: { location: s3://bucket/my-cluster, keySecret: backup-key, credentialsSecret: s3, keep: 7d }
  # Fills a new cluster from the backup of another one.
  # restore: { location: s3://bucket/old-cluster, keySecret: backup-key, credentialsSecret: s3 }
  # Follows the backup of a cluster at another site, until it is promoted.
  # standby: { location: s3://bucket/primary, keySecret: backup-key, credentialsSecret: s3 }
  # Who may scrape the metrics port. Defaults to pods with the label app.kubernetes.io/name=prometheus.
  # metrics:
  #   allowFrom: [{ namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } } }]

# Name of the resource and of the Service that clients connect to. Defaults to the release name.
fullnameOverride: ''
