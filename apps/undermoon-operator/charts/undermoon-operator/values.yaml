# Image of the operator, and of every cluster that does not set its own.
image:
  repository: undermoon/undermoon
  # Defaults to the chart's appVersion.
  tag: ''
  # For example sha256:0123…. Takes precedence over the tag.
  digest: ''
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Number of operator pods. One is elected leader; the others are on standby.
replicas: 1
# Existing namespaces to watch and to grant permissions in. If empty, all namespaces.
watchNamespaces: []
logLevel: info

resources:
  requests: { cpu: 20m, memory: 80Mi }
  limits: { memory: 200Mi }
priorityClassName: ''
podAnnotations: {}
nodeSelector: {}
tolerations: []
# If empty, operator pods prefer different nodes.
affinity: {}
