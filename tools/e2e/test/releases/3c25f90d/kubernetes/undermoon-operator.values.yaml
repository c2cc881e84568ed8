# Image of the operator, and of every cluster that does not set its own.
image:
  # Nodes must be able to pull it. See docs/guides/kubernetes.md.
  repository: localhost/undermoon
  # Defaults to the chart's appVersion.
  tag: ''
  # For example sha256:0123…. Takes precedence over the tag.
  digest: ''
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Number of operator pods, which are spread over the nodes. One is elected leader; the others are on standby.
replicas: 2
# Existing namespaces to watch and to grant permissions in. If empty, all namespaces.
watchNamespaces: []
logLevel: info

resources:
  requests: { cpu: 100m, memory: 96Mi }
  limits: { memory: 200Mi }
priorityClassName: ''
podAnnotations: {}
podLabels: {}
# Without runAsUser, the pods run as the user that the platform assigns, or else as that of the image, 1000.
podSecurityContext:
  runAsNonRoot: true
  seccompProfile: { type: RuntimeDefault }
nodeSelector: {}
tolerations: []
affinity: {}

# For the operator and all of its clusters. See docs/operations/monitoring.md.
monitoring:
  # Requires the Prometheus Operator. Set the labels that your Prometheus selects, such as release: kube-prometheus-stack.
  podMonitor:
    enabled: false
    labels: {}
    interval: 15s
  # The alert rules. Requires the Prometheus Operator.
  prometheusRule:
    enabled: false
    labels: {}
    # Names of alerts to leave out.
    disabledAlerts: []
  # A ConfigMap for Grafana's dashboard sidecar.
  dashboard:
    enabled: false
    labels: { grafana_dashboard: '1' }
    annotations: {}
    # Defaults to the namespace of the release.
    namespace: ''
