{{- define "cluster.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end -}}

{{- define "cluster.host" -}}
{{ include "cluster.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.cluster.clusterDomain | default "cluster.local" }}
{{- end -}}

{{- define "cluster.passwordSecret" -}}
{{ .Values.cluster.passwordSecret | default .Values.cluster.credentialsSecret | default (printf "%s-passwords" (include "cluster.name" .)) }}
{{- end -}}
