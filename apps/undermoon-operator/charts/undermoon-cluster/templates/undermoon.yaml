{{- $name := include "cluster.name" . -}}
{{- $spec := mergeOverwrite (dict "clusterName" (.Release.Name | trunc 31 | trimSuffix "-")) .Values.cluster -}}
{{- $requested := .Values.cluster.chunkNumber | default "" | toString -}}
{{- with lookup "undermoon.io/v1alpha1" "Undermoon" .Release.Namespace $name -}}
  {{- /* Helm would adopt the terminating resource, and the release would be empty once it is gone. */ -}}
  {{- if .metadata.deletionTimestamp -}}
    {{- fail (printf "The previous cluster %s is still being deleted. Wait for that, then try again: kubectl wait --for=delete --timeout=5m -n %s undermoon/%s" $name $.Release.Namespace $name) -}}
  {{- end -}}
  {{- /* Keep the size from kubectl scale, unless this release asks for a different size than the last one did. */ -}}
  {{- if has $requested (list "" (dig "metadata" "annotations" "undermoon.io/chart-chunk-number" "" .)) -}}
    {{- $_ := set $spec "chunkNumber" .spec.chunkNumber -}}
  {{- end -}}
{{- end -}}
apiVersion: undermoon.io/v1alpha1
kind: Undermoon
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  annotations:
    undermoon.io/chart-chunk-number: {{ $requested | quote }}
spec:
  {{- toYaml $spec | nindent 2 }}
