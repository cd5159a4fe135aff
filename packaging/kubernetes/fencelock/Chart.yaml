apiVersion: v2
name: fencelock
description: A distributed lock service with fencing tokens
type: application
version: 0.14.0
appVersion: 0.14.0
# Nodes get their IDs from the pod label apps.kubernetes.io/pod-index.
kubeVersion: ">=1.28.0-0"
