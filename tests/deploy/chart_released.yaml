# The default values of the chart at a194edb, and what `permanent` in test_chart_conventions.py keeps
# of that chart's rendering. Installed releases depend on it: never write it from a newer chart.
cases:
- flags: []
  release: meta
  rendered:
    CronJob/meta-backup:
      claimName: [meta-backups]
      hosts: [meta.$(NAMESPACE).svc, 'meta-1.$(DOMAIN):7420,meta-2.$(DOMAIN):7420,meta-3.$(DOMAIN):7420']
      secretName: [meta-tls, meta-backup]
    Job/meta-bootstrap:
      hosts: ['1=meta-1.$(DOMAIN):7421,meta-1.$(DOMAIN):7420', '2=meta-2.$(DOMAIN):7421,meta-2.$(DOMAIN):7420',
        '3=meta-3.$(DOMAIN):7421,meta-3.$(DOMAIN):7420', meta.$(NAMESPACE).svc]
      secretName: [meta-tls]
    Job/meta-recover:
      claimName: [data-meta-2]
      secretName: [meta-tls]
    Job/meta-restore:
      claimName: [meta-backups]
      hosts: ['1=meta-1.$(DOMAIN):7421,meta-1.$(DOMAIN):7420', '2=meta-2.$(DOMAIN):7421,meta-2.$(DOMAIN):7420',
        '3=meta-3.$(DOMAIN):7421,meta-3.$(DOMAIN):7420', meta.$(NAMESPACE).svc]
      secretName: [meta-tls]
    NetworkPolicy/meta:
      podSelector:
      - matchLabels: {app.kubernetes.io/name: meta}
      - {}
    PersistentVolumeClaim/meta-backups:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        annotations: {helm.sh/resource-policy: keep}
        name: meta-backups
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
    PodDisruptionBudget/meta:
      selector:
      - matchLabels: {app.kubernetes.io/name: meta}
    Service/meta:
      clusterIP: [None]
      selector:
      - {app.kubernetes.io/name: meta}
    StatefulSet/meta:
      hosts: [meta-$(QUORATE_MEMBER).meta.$(NAMESPACE).svc]
      labelSelector:
      - matchLabels: {app.kubernetes.io/name: meta}
      labels:
      - {app.kubernetes.io/name: meta}
      ordinals:
      - {start: 1}
      podManagementPolicy: [Parallel]
      secretName: [meta-tls]
      selector:
      - matchLabels: {app.kubernetes.io/name: meta}
      serviceName: [meta]
      volumeClaimTemplates:
      - - metadata: {name: data}
          spec:
            accessModes: [ReadWriteOnce]
            resources:
              requests: {storage: 25Gi}
- flags: [--set=tls.enabled=false, '--set=storage.className=fast,storage.size=5Gi,spreadBy=zone',
    '--set=backup.storage.className=far,global.storageClass=shared']
  release: quorate
  rendered:
    CronJob/quorate-backup:
      claimName: [quorate-backups]
      hosts: [quorate.$(NAMESPACE).svc, 'quorate-1.$(DOMAIN):7420,quorate-2.$(DOMAIN):7420,quorate-3.$(DOMAIN):7420']
    Job/quorate-bootstrap:
      hosts: ['1=quorate-1.$(DOMAIN):7421,quorate-1.$(DOMAIN):7420', '2=quorate-2.$(DOMAIN):7421,quorate-2.$(DOMAIN):7420',
        '3=quorate-3.$(DOMAIN):7421,quorate-3.$(DOMAIN):7420', quorate.$(NAMESPACE).svc]
    Job/quorate-recover:
      claimName: [data-quorate-2]
    Job/quorate-restore:
      claimName: [quorate-backups]
      hosts: ['1=quorate-1.$(DOMAIN):7421,quorate-1.$(DOMAIN):7420', '2=quorate-2.$(DOMAIN):7421,quorate-2.$(DOMAIN):7420',
        '3=quorate-3.$(DOMAIN):7421,quorate-3.$(DOMAIN):7420', quorate.$(NAMESPACE).svc]
    NetworkPolicy/quorate:
      podSelector:
      - matchLabels: {app.kubernetes.io/name: quorate}
      - {}
    PersistentVolumeClaim/quorate-backups:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        annotations: {helm.sh/resource-policy: keep}
        name: quorate-backups
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
        storageClassName: far
    PodDisruptionBudget/quorate:
      selector:
      - matchLabels: {app.kubernetes.io/name: quorate}
    Service/quorate:
      clusterIP: [None]
      selector:
      - {app.kubernetes.io/name: quorate}
    StatefulSet/quorate:
      hosts: [quorate-$(QUORATE_MEMBER).quorate.$(NAMESPACE).svc]
      labelSelector:
      - matchLabels: {app.kubernetes.io/name: quorate}
      labels:
      - {app.kubernetes.io/name: quorate}
      ordinals:
      - {start: 1}
      podManagementPolicy: [Parallel]
      selector:
      - matchLabels: {app.kubernetes.io/name: quorate}
      serviceName: [quorate]
      volumeClaimTemplates:
      - - metadata: {name: data}
          spec:
            accessModes: [ReadWriteOnce]
            resources:
              requests: {storage: 5Gi}
            storageClassName: fast
values:
  backup:
    enabled: true
    keep: 48
    schedule: 0 * * * *
    storage: {className: '', size: 20Gi}
  bootstrap: true
  extraArgs: []
  image: quorate:local
  imagePullSecrets: []
  networkPolicy:
    enabled: true
    namespaces: []
  nodeSelector: {}
  repair: {confirmed: false, restore: '', survivor: 0}
  resources:
    requests: {cpu: 500m, memory: 11Gi}
  revokeDeadNodes: true
  spreadBy: kubernetes.io/hostname
  storage: {className: '', size: 25Gi}
  tls: {enabled: true, secret: ''}
  tolerations: []
