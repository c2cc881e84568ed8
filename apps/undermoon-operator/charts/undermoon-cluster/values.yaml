# Accepts every field of the Undermoon spec; see `kubectl explain undermoon.spec`. Omitted fields use the
# CRD defaults.
cluster:
  # Defaults to the release name.
  # clusterName: my-cluster-name
  # Number of chunks. A chunk is two pods on different nodes, with two masters and their replicas.
  chunkNumber: 1
  # maxmemory of each Redis server, in MB. Each pod runs two servers.
  maxMemory: 256
  port: 5299
  # persistence: { enabled: true, size: 8Gi }

# Name of the resource and of the Service that clients connect to. Defaults to the release name.
fullnameOverride: ''
