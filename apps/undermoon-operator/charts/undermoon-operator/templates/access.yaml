{{- $name := include "operator.name" . -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "operator.labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-{{ .Release.Namespace }}
  labels: {{- include "operator.labels" . | nindent 4 }}
rules:
  - apiGroups: [undermoon.io]
    resources: [undermoons]
    verbs: [get, list, watch, update]
  - apiGroups: [undermoon.io]
    resources: [undermoons/status, undermoons/finalizers]
    verbs: [get, update, patch]
  # Helm installs the CRD but never upgrades it, so the operator does.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    resourceNames: [undermoons.undermoon.io]
    verbs: [get, patch]
  - apiGroups: ['']
    resources: [configmaps, services, serviceaccounts, pods, persistentvolumeclaims]
    verbs: &all [get, list, watch, create, update, patch, delete]
  # The operator creates the Secret with the credentials once, and never changes a Secret.
  - apiGroups: ['']
    resources: [secrets]
    verbs: [get, list, watch, create, delete]
  # A StatefulSet reports rejected pods only in Events.
  - apiGroups: ['']
    resources: [events]
    verbs: [create, list]
  - apiGroups: [apps]
    resources: [statefulsets, deployments]
    verbs: *all
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: *all
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: *all
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [roles, rolebindings]
    verbs: *all
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ if .Values.watchNamespace }}RoleBinding{{ else }}ClusterRoleBinding{{ end }}
metadata:
  name: {{ $name }}{{ if not .Values.watchNamespace }}-{{ .Release.Namespace }}{{ end }}
  {{- with .Values.watchNamespace }}
  namespace: {{ . }}
  {{- end }}
  labels: {{- include "operator.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}-{{ .Release.Namespace }}
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ .Release.Namespace }}
---
# Nodes are not namespaced, so they need a ClusterRoleBinding even with watchNamespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-{{ .Release.Namespace }}-nodes
  labels: {{- include "operator.labels" . | nindent 4 }}
rules:
  - apiGroups: ['']
    resources: [nodes]
    verbs: [get, list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-{{ .Release.Namespace }}-nodes
  labels: {{- include "operator.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}-{{ .Release.Namespace }}-nodes
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ .Release.Namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-leader
  namespace: {{ .Release.Namespace }}
  labels: {{- include "operator.labels" . | nindent 4 }}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-leader
  namespace: {{ .Release.Namespace }}
  labels: {{- include "operator.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}-leader
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ .Release.Namespace }}
