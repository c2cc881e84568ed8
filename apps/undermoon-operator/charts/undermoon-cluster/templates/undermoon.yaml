{{- $name := include "cluster.name" . -}}
{{- $spec := mergeOverwrite (dict "clusterName" (.Release.Name | trunc 31 | trimSuffix "-")) .Values.cluster -}}
{{- with include "cluster.podSecurityContext" . -}}
  {{- $_ := set $spec "podSecurityContext" (fromJson .) -}}
{{- end -}}
{{- $hasShards := or (hasKey $spec "shards") (hasKey $spec "replicasPerShard") -}}
{{- if and $hasShards $spec.chunkNumber -}}
  {{- fail "Set either cluster.chunkNumber, or cluster.shards and cluster.replicasPerShard." -}}
{{- end -}}
{{- $live := lookup "undermoon.io/v1alpha1" "Undermoon" .Release.Namespace $name -}}
{{- /* Helm would adopt the terminating resource, and the release would be empty once it is gone. */ -}}
{{- if dig "metadata" "deletionTimestamp" "" $live -}}
  {{- fail (printf "The previous cluster %s is still being deleted. Wait for that, then try again: kubectl wait --for=delete --timeout=5m -n %s undermoon/%s" $name .Release.Namespace $name) -}}
{{- end -}}

{{- /* The layout is that of the resource, or of the data that an earlier release has left behind. */ -}}
{{- $layout := lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-metadata" $name) | dig "metadata" "annotations" "undermoon.io/layout" "" -}}
{{- if and $live (not $layout) -}}
  {{- $layout = hasKey $live.spec "shards" | ternary "shards" "chunks" -}}
{{- end -}}
{{- if or (and $hasShards (eq $layout "chunks")) (and $spec.chunkNumber (eq $layout "shards")) -}}
  {{- fail (printf "The data of %s consists of %s, and cannot switch between chunkNumber and shards. Create a cluster with another name and import the data." $name $layout) -}}
{{- end -}}
{{- $defaults := or (hasKey $spec "chunkNumber") (eq $layout "chunks") | ternary (dict "chunkNumber" 1) (dict "shards" (dig "sharding" true $spec | ternary 3 1) "replicasPerShard" 1) -}}

{{- /* Keep the size from kubectl scale, unless this release asks for a different size than the last one did. */ -}}
{{- $requested := $spec.chunkNumber | default $spec.shards | default "" | toString -}}
{{- if and $live (eq $requested (dig "metadata" "annotations" "undermoon.io/chart-size" "" $live)) -}}
  {{- $spec = omit $spec "chunkNumber" "shards" -}}
{{- end -}}
{{- range $field, $default := $defaults -}}
  {{- if not (hasKey $spec $field) -}}
    {{- $_ := set $spec $field (dig "spec" $field $default $live) -}}
  {{- end -}}
{{- end -}}
apiVersion: undermoon.io/v1alpha1
kind: Undermoon
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  annotations:
    undermoon.io/chart-size: {{ $requested | quote }}
spec:
  {{- toYaml $spec | nindent 2 }}
