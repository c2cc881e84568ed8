apiVersion: v2
name: undermoon-cluster
description: A Redis cluster managed by undermoon. Requires the undermoon-operator chart.
type: application
version: 0.3.0
appVersion: 0.3.0
kubeVersion: '>=1.31.0-0'
