{{- $name := include "operator.name" . -}}
{{- $labels := include "operator.labels" . | fromYaml -}}
{{- with .Values.monitoring.podMonitor }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- merge (dict) $labels .labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- toYaml $labels | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      interval: {{ .interval }}
      relabelings:
        - { action: replace, targetLabel: job, replacement: undermoon-operator }
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}-clusters
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- merge (dict) $labels .labels | toYaml | nindent 4 }}
spec:
  namespaceSelector:
    {{- with $.Values.watchNamespaces }}
    matchNames: {{- toYaml . | nindent 6 }}
    {{- else }}
    any: true
    {{- end }}
  selector:
    matchLabels:
      app.kubernetes.io/name: undermoon
      app.kubernetes.io/managed-by: undermoon-operator
  podMetricsEndpoints:
    - port: metrics
      interval: {{ .interval }}
      relabelings:
        # A sidecar may have a port of the same name.
        - { action: keep, sourceLabels: [__meta_kubernetes_pod_container_name], regex: proxy|broker|coordinator }
        - { action: replace, sourceLabels: [__meta_kubernetes_pod_container_name], targetLabel: job, replacement: undermoon-$1 }
        # Unlike its IP address, the name of a storage pod survives a restart.
        - { action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance }
        # Each Undermoon resource has its own brokers and coordinators.
        - { action: replace, sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_instance], targetLabel: installation }
{{- end }}
{{- end }}
{{- with .Values.monitoring.prometheusRule }}
{{- if .enabled }}
{{- $disabled := .disabledAlerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- merge (dict) $labels .labels | toYaml | nindent 4 }}
spec:
  groups:
    {{- range ($.Files.Get "monitoring/alerts.yaml" | fromYaml).groups }}
    - name: {{ .name }}
      rules:
        {{- $rules := list }}
        {{- range .rules }}
        {{- if not (has .alert $disabled) }}{{ $rules = append $rules . }}{{ end }}
        {{- end }}
        {{- toYaml $rules | nindent 8 }}
    {{- end }}
{{- end }}
{{- end }}
{{- with .Values.monitoring.dashboard }}
{{- if .enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  namespace: {{ .namespace | default $.Release.Namespace | quote }}
  labels: {{- merge (dict) $labels .labels | toYaml | nindent 4 }}
  {{- with .annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  undermoon.json: {{ $.Files.Get "monitoring/dashboard.json" | quote }}
{{- end }}
{{- end }}
