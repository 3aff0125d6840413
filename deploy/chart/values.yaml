# There is no published image: build it from ../Containerfile, and push it to your registry.
image: quorate:local
imagePullPolicy: ""
# Those in global.imagePullSecrets are added.
imagePullSecrets: []

# 3 or 5. An upgrade adds members, or removes them and deletes their claims.
members: 3

# The jobs that restart pods in turn, change the members, and make certificates and tokens. Their
# roles name only this release's objects. Without them, that work is yours:
# docs/kubernetes-without-helm.md.
automation:
  enabled: true
  # It must be of this chart's release. Default: `image`.
  image: ""
  # How long a job waits for any one step, such as the start of a pod.
  patience: 4m

# Resources are called NAME, NAME-backup and so on. By default NAME is that of the release, and pods
# are selected by it alone. With any of these three, NAME is RELEASE-CHART (or RELEASE-ALIAS), and the
# selector also has the release and the component. Set one in a dependency, or if the release is
# called like another application. They cannot be changed after the installation.
scopedNames: false
# In place of CHART.
nameOverride: ""
# In place of NAME.
fullnameOverride: ""

tls:
  # Without TLS, whoever passes the network policy may do everything, unless a login is demanded.
  # To change this later, follow docs/security.md.
  enabled: true
  # A Secret of your own, with ca.pem, member.pem and member.key. Default: NAME-tls, which the chart
  # makes and renews unless you have created it first. NAME-ca is refused: it has the CA's key.
  secret: ""
  # Of the members' certificate, in hours or minutes. The chart renews it after half of that.
  validFor: 8760h
  renewSchedule: "17 3 * * *"
  # More names and addresses by which the members are called.
  extraHosts: []
  # With the chart's own CA, each of these users gets this role, and a certificate in the Secret
  # USER-NAME. An empty role leaves a user out.
  clients: {milvus: worker}
  certManager:
    # The Secret has cert-manager's names: ca.crt, tls.crt and tls.key.
    enabled: false
    # If set, the chart asks this issuer for the members' certificate.
    issuerRef: {}

# A PodMonitor and the alert rules, for the Prometheus Operator.
monitoring:
  enabled: false
  # Those by which your Prometheus selects the two.
  labels: {}

# Secrets with tokens. Without TLS, set adminSecret before `etcdctl auth enable` or importing a login;
# the tokens then travel unencrypted.
login:
  # Holds backup.token, of the role `operate`. Default: NAME-backup if that exists, and otherwise
  # NAME-backup-token, which the chart makes.
  backupSecret: ""
  # Holds admin.token, of the role `administer`, for the other jobs and `kubectl exec`.
  # Unused with TLS.
  adminSecret: ""

# Form an empty group if this release has never had one, no pod has data, and there is no backup.
bootstrap: true
# Also if it has had one. Set it for one upgrade, to begin anew after the loss of all volumes.
bootstrapOnUpgrade: false

# A member that has lost its volume rejoins without a command: docs/members.md.
autoRejoin: true

# Revoke the leases of a dead Milvus process at once: docs/milvus-dead-nodes.md. The members must
# be able to connect to Milvus' pods. False: none is revoked.
revokeDeadNodes: true
# False: only those of query nodes, as for an image that lacks --milvus-revoke-dead-processes.
revokeDeadProcesses: true

storage:
  # An upgrade enlarges the claims, if their class allows that.
  size: 25Gi
  # Empty: the default class. "-": none.
  className: ""

# The default quota of 4 GiB needs 7Gi. 1Gi holds over 600 MiB of keys.
# A request above its limit is lowered to it. At the installation, a limit on the memory also lowers
# the quota to what fits.
# Set no limit on the CPU: a throttled leader misses its heartbeats.
resources:
  requests: {cpu: 500m, memory: 7Gi}
jobResources: {}

# Of all pods and containers. "" removes a field, and `enabled: false` the whole context. So does
# null, but Helm may ignore that in the values of a parent chart.
podSecurityContext:
  runAsNonRoot: true
  # On OpenShift set it to "": the cluster chooses user and group.
  fsGroup: 7420
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

# The members mount no token of it. The jobs of `automation` have accounts of their own, but one that
# restores or recovers from a bucket without continuousBackup.secret runs under this one, to get its
# cloud role. The account then may delete the members' claims, so share it with no other workload.
serviceAccount:
  create: false
  # Default: NAME if it is created, otherwise that of the namespace.
  name: ""
  annotations: {}

# The chart's own labels take precedence. The members' claims get none: their template cannot change.
commonLabels: {}
commonAnnotations: {}
podLabels: {}
podAnnotations: {}
service:
  annotations: {}

# No two members run on nodes with the same value of this label. Empty: anywhere, for a trial.
spreadBy: kubernetes.io/hostname
# For the members, in addition. A constraint without a labelSelector gets theirs.
affinity: {}
topologySpreadConstraints: []
podDisruptionBudget:
  enabled: true
# For all pods.
nodeSelector: {}
tolerations: []
priorityClassName: ""

# More flags for `quorate serve`; $(HOST) is the pod's DNS name.
extraArgs: []
# For all pods but those that make certificates.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

networkPolicy:
  enabled: true
  # Other namespaces that may reach the etcd port, such as that of the Milvus Operator.
  namespaces: []
  # More rules, as a NetworkPolicy has them.
  extraIngress: []

# About a second behind the group: docs/backup.md.
continuousBackup:
  # Such as s3://BUCKET/PREFIX?endpoint=http://minio:9000. The bucket must exist. Or a directory on
  # a share in extraVolumeMounts. Empty: off.
  to: ""
  # Holds AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Default: NAME-bucket, if that exists.
  secret: ""

# Milvus' bucket and minio.rootPath, such as s3://milvus-bucket/file?endpoint=http://minio:9000, so
# that the guards see its files: docs/milvus-verify.md. Its keys are in continuousBackup.secret.
# Or its directory, on a share in extraVolumeMounts.
milvusStorage: ""

# Snapshot files on a claim.
backup:
  enabled: true
  schedule: "0 * * * *"
  keep: 48
  # Choose storage that does not fail with that of the members.
  storage:
    size: 20Gi
    className: ""

# After the loss of all volumes. Read docs/kubernetes.md first.
restore:
  # `continuous` for the bucket, `newest` for the newest backup file, or the name of a file.
  from: ""
  # More flags for `quorate backup restore`, such as --at or --timeline.
  args: []
  # False: only show the plan. The code that it prints carries out that plan, once.
  confirmed: false

# After the loss of the quorum, and only under Helm itself. Read docs/kubernetes.md first.
recover:
  # The member to recover from, at most `members`. While this is set, all members are stopped.
  survivor: 0
  # More flags for `quorate member recover`.
  args: []
  # False: only show what may be lost. The code that it prints carries out that recovery, once.
  confirmed: false

# The same two without Helm's hooks, only for `helm template --show-only templates/repair.yaml`.
repair:
  # The name of a backup file to restore, or `continuous` for the bucket.
  restore: ""
  # More flags for `quorate backup restore`, such as --at or --timeline.
  restoreArgs: []
  # The number of the member to recover from.
  survivor: 0
  # For both. False: only show the plan. The code that it prints carries out that plan, once.
  confirmed: false
