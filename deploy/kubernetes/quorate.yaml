# Three coordinators, for Kubernetes 1.31 or later. They wait for bootstrap.yaml or restore.yaml.
# docs/kubernetes.md says how to make the Secret quorate-tls.
apiVersion: v1
kind: Service
metadata:
  name: quorate
  labels: {app.kubernetes.io/name: quorate}
spec:
  clusterIP: None
  # Members become ready by electing a leader, and need each other's names for that.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: quorate}
  ports:
    - {name: client, port: 7420}
    - {name: peer, port: 7421}
    - {name: http, port: 7422}
    - {name: etcd, port: 2379}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
spec:
  serviceName: quorate
  # Scaling does not change the group: see `quorate member add` and `quorate member remove`.
  replicas: 3
  # The number of a pod is that of its member, and there is no member 0.
  ordinals: {start: 1}
  # By default the second pod waits until the first is ready, which it never is alone.
  podManagementPolicy: Parallel
  # A rolling update would delete a pod even while another is down, and the disruption budget does
  # not apply to it. docs/kubernetes-without-helm.md has the steps.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app.kubernetes.io/name: quorate}
  template:
    metadata:
      labels: {app.kubernetes.io/name: quorate}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 30
      affinity:
        # Two members on one node would take the quorum with it.
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: quorate}
      securityContext:
        runAsNonRoot: true
        fsGroup: 7420
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: quorate
          image: quorate:local
          args:
            - serve
            - --data-dir=/var/lib/quorate/data
            - --client-listen=[::]:7420
            - --peer-listen=[::]:7421
            - --http-listen=[::]:7422
            - --etcd-listen=[::]:2379
            - --advertise-client=$(HOST):7420
            - --advertise-peer=$(HOST):7421
            - --advertise-etcd=$(HOST):2379
            - --tls-ca=/tls/ca.pem
            - --tls-cert=/tls/member.pem
            - --tls-key=/tls/member.key
            - --log-format=json
            - --milvus-revoke-dead-processes
          env:
            - name: QUORATE_MEMBER
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            - name: DOMAIN
              value: quorate.$(NAMESPACE).svc
            - name: HOST
              value: quorate-$(QUORATE_MEMBER).$(DOMAIN)
            # A member that has lost its volume rejoins without a command.
            - {name: QUORATE_AUTO_REJOIN, value: "true"}
            # For `kubectl exec`: whoever may do that can read the key anyway. The first address
            # needs no name server, and the second serves if the certificate lacks `localhost`.
            # The others answer for the group while this member is empty.
            - name: QUORATE_COORDINATORS
              value: localhost:7420,$(HOST):7420,quorate-1.$(DOMAIN):7420,quorate-2.$(DOMAIN):7420,quorate-3.$(DOMAIN):7420
            - {name: QUORATE_CA_FILE, value: /tls/ca.pem}
            - {name: QUORATE_CERT_FILE, value: /tls/member.pem}
            - {name: QUORATE_KEY_FILE, value: /tls/member.key}
          ports:
            - {name: client, containerPort: 7420}
            - {name: peer, containerPort: 7421}
            - {name: http, containerPort: 7422}
            - {name: etcd, containerPort: 2379}
          # Ten minutes to read the snapshot and the log.
          startupProbe:
            httpGet: {path: /livez, port: http, scheme: HTTPS}
            periodSeconds: 1
            failureThreshold: 600
          # Not /readyz: restarting a member does not bring a quorum back.
          livenessProbe:
            httpGet: {path: /livez, port: http, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
          # No limit on the CPU: a throttled leader misses its heartbeats.
          resources:
            # The default quota of 4 GiB needs 7Gi.
            requests: {cpu: 500m, memory: 7Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            # No subPath, or a renewed Secret would not reach a running pod.
            - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
        - name: tls
          secret: {secretName: quorate-tls, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 25Gi}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorate
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: quorate}
---
# Other namespaces reach metrics and health only: Milvus' port, if opened, has no authentication.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quorate
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: quorate}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {}
    - ports:
        - port: http
