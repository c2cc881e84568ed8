{{- $name := include "cluster.name" . -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-test
  namespace: {{ .Release.Namespace | quote }}
  {{- with .Values.cluster.podLabels }}
  labels: {{- toYaml . | nindent 4 }}
  {{- end }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  {{- $context := include "cluster.podSecurityContext" . | default `{"runAsUser": 1000}` | fromJson }}
  securityContext: {{ mergeOverwrite (dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault")) $context | toJson }}
  {{- with pick .Values.cluster "imagePullSecrets" "nodeSelector" "tolerations" }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  containers:
    - name: use
      image: {{ .Values.cluster.redisImage | default "docker.io/valkey/valkey:9.1" }}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: { drop: [ALL] }
      # A ResourceQuota rejects pods without these.
      resources:
        requests: { cpu: 10m, memory: 32Mi }
        limits: { cpu: 200m, memory: 32Mi }
      command:
        - sh
        - -ec
        - |
          export REDISCLI_AUTH="$(head -n 1 /secrets/password)"
          cli="$(command -v valkey-cli || command -v redis-cli) -c -h {{ include "cluster.host" . }} -p {{ .Values.cluster.port | default 5299 }}"
          {{- if .Values.cluster.tls }}
          cli="$cli --tls --cacert /secrets/ca.crt"
          {{- end }}
          $cli set undermoon-helm-test works ex 60
          $cli get undermoon-helm-test | grep works
      volumeMounts:
        - { name: secrets, mountPath: /secrets, readOnly: true }
  volumes:
    - name: secrets
      projected:
        sources:
          - secret:
              name: {{ include "cluster.passwordSecret" . }}
              items: [{ key: password, path: password }]
          {{- with .Values.cluster.tls }}
          - secret:
              name: {{ .secretName }}
              items: [{ key: ca.crt, path: ca.crt }]
          {{- end }}
