apiVersion: v2
name: quorate
description: A group of Quorate members that takes the place of etcd for Milvus
type: application
keywords: [etcd, milvus, raft]
version: 0.4.0
appVersion: 0.4.0
# For StatefulSets that count from 1.
kubeVersion: ">=1.31.0-0"
