{{- $name := include "operator.name" . -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "operator.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels: {{- include "operator.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "operator.labels" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      serviceAccountName: {{ $name }}
      terminationGracePeriodSeconds: 10
      {{- /* With --reuse-values, the values are those of the installed chart, which may lack newer keys. */}}
      {{- $restricted := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") }}
      securityContext: {{- .Values.podSecurityContext | default $restricted | toYaml | nindent 8 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: operator
          image: {{ include "operator.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [undermoon-operator]
          env:
            - { name: UNDERMOON_ADDRESS, value: '[::]:8080' }
            - { name: UNDERMOON_METRICS_ADDRESS, value: '[::]:9299' }
            - { name: UNDERMOON_NAMESPACE, value: {{ join "," .Values.watchNamespaces | quote }} }
            - { name: UNDERMOON_IMAGE, value: {{ include "operator.image" . | quote }} }
            - { name: UNDERMOON_LEASE_NAMESPACE, value: {{ .Release.Namespace | quote }} }
            - { name: UNDERMOON_LOG_LEVEL, value: {{ .Values.logLevel }} }
          ports:
            - { name: health, containerPort: 8080 }
            - { name: metrics, containerPort: 9299 }
          startupProbe: { httpGet: { path: /healthz, port: health }, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 150 }
          readinessProbe: { httpGet: { path: /readyz, port: health }, periodSeconds: 5, timeoutSeconds: 5 }
          livenessProbe: { httpGet: { path: /healthz, port: health }, periodSeconds: 20, timeoutSeconds: 10 }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources: {{- toYaml .Values.resources | nindent 12 }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      tolerations:
        {{- range list "not-ready" "unreachable" }}
        - { key: node.kubernetes.io/{{ . }}, operator: Exists, effect: NoExecute, tolerationSeconds: 15 }
        {{- end }}
        {{- with .Values.tolerations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      # The standby must not be lost with the leader. They share a node only if no other accepts them.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {{- include "operator.labels" . | nindent 14 }}
          # Pods that a rollout is about to remove must not count.
          matchLabelKeys: [pod-template-hash]
