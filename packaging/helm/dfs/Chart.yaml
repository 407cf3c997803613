apiVersion: v2
name: dfs
description: A dfs cluster, its CSI driver and its S3 gateway
type: application
version: 0.1.0
appVersion: 0.1.0
# Pods are numbered from 1, like the servers in them. Older releases may ignore that setting.
kubeVersion: ">=1.31.0-0"
