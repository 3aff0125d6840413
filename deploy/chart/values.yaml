# There is no published image: build it from ../Containerfile, and push it to your registry.
image: quorate:local
imagePullSecrets: []

tls:
  # Without TLS there is no authentication either: only the network policy protects the group.
  # To change this later, follow docs/security.md.
  enabled: true
  # Holds ca.pem, member.pem and member.key. Default: RELEASE-tls.
  secret: ""

# Whether `helm install` bootstraps the group; an upgrade never does. Turn it off to restore.
bootstrap: true

# Revoke the leases of a dead Milvus process at once: docs/milvus-dead-nodes.md. The members must
# be able to connect to Milvus' pods. False: none is revoked.
revokeDeadNodes: true
# False: only those of query nodes, as for an image that lacks --milvus-revoke-dead-processes.
revokeDeadProcesses: true

storage:
  size: 25Gi
  className: ""

# For the default quota of 4 GiB. With etcd_quota_bytes=536870912, 3Gi are enough.
# Set no limit on the CPU: a throttled leader misses its heartbeats.
resources:
  requests: {cpu: 500m, memory: 11Gi}

# No two members run on nodes with the same value of this label. Empty: anywhere, for a trial.
spreadBy: kubernetes.io/hostname
nodeSelector: {}
tolerations: []

# More flags for `quorate serve`; $(HOST) is the pod's DNS name.
extraArgs: []

networkPolicy:
  enabled: true
  # Other namespaces that may reach the etcd port, such as that of the Milvus Operator.
  namespaces: []

# About a second behind the group: docs/continuous-backup.md.
continuousBackup:
  # Such as s3://BUCKET/PREFIX?endpoint=http://minio:9000. The bucket must exist. Empty: off.
  to: ""
  # Holds AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Default: RELEASE-bucket.
  secret: ""

# Snapshot files on a claim.
backup:
  enabled: true
  schedule: "0 * * * *"
  keep: 48
  # Choose storage that does not fail with that of the members.
  storage:
    size: 20Gi
    className: ""

# Only for `helm template --show-only templates/repair.yaml`: see docs/deploy.md.
repair:
  # The name of a backup file to restore, or `continuous` for the bucket.
  restore: ""
  # More flags for `quorate snapshot restore`, such as --dry-run or --timeline.
  restoreArgs: []
  # The number of the member to recover from, and whether to do it or only show what may be lost.
  survivor: 0
  confirmed: false
