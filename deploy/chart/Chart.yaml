apiVersion: v2
name: quorate
description: Three Quorate members that take the place of etcd for Milvus
version: 0.1.0
# For StatefulSets that count from 1.
kubeVersion: ">=1.31.0-0"
