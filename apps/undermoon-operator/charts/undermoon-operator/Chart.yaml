apiVersion: v2
name: undermoon-operator
description: Kubernetes operator for persistent undermoon Redis clusters.
type: application
version: 0.3.0
appVersion: 0.3.0
kubeVersion: '>=1.31.0-0'
