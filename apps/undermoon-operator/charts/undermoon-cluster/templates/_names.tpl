{{- define "cluster.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end -}}

{{- define "cluster.host" -}}
{{ include "cluster.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.cluster.clusterDomain | default "cluster.local" }}
{{- end -}}

{{- define "cluster.passwordSecret" -}}
{{ .Values.cluster.passwordSecret | default .Values.cluster.credentialsSecret | default (printf "%s-passwords" (include "cluster.name" .)) }}
{{- end -}}
{{- /* Empty for the default user. OpenShift assigns the IDs itself, and rejects a pod that has others. */ -}}
{{- define "cluster.podSecurityContext" -}}
{{- if hasKey .Values.cluster "podSecurityContext" -}}
{{ toJson .Values.cluster.podSecurityContext }}
{{- else if .Capabilities.APIVersions.Has "security.openshift.io/v1" -}}
{}
{{- end -}}
{{- end -}}
