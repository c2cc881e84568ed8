{{- define "operator.labels" -}}
app.kubernetes.io/name: undermoon-operator
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}
{{- define "operator.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}{{ with .Values.image.digest }}@{{ . }}{{ end }}
{{- end -}}
{{- define "operator.name" -}}
{{- if contains "undermoon-operator" .Release.Name }}{{ .Release.Name }}{{ else }}{{ .Release.Name }}-undermoon-operator{{ end -}}
{{- end -}}
