image:
  repository: undermoon/undermoon
  # Defaults to the major.minor part of the chart's appVersion.
  tag: ''
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Number of operator pods. One is elected leader; the others are on standby.
replicas: 1
# Namespace to watch. If empty, all namespaces are watched.
watchNamespace: ''
logLevel: info

resources:
  requests: { cpu: 20m, memory: 80Mi }
  limits: { memory: 200Mi }
nodeSelector: {}
tolerations: []
# If empty, operator pods prefer different nodes.
affinity: {}
