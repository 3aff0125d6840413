# A Milvus for the Milvus Operator, in the namespace of the Quorate release `quorate`. Replace
# NAMESPACE. Move the data of an existing Milvus first (docs/migrate.md).
apiVersion: milvus.io/v1beta1
kind: Milvus
metadata:
  # Also the root of its keys: milvus/meta.
  name: milvus
spec:
  dependencies:
    etcd:
      external: true
      # The Operator checks these from its own namespace: add that to `networkPolicy.namespaces`.
      endpoints:
        - quorate-1.quorate.NAMESPACE.svc:2379
        - quorate-2.quorate.NAMESPACE.svc:2379
        - quorate-3.quorate.NAMESPACE.svc:2379

  components:
    # Before 2.6.6, Milvus can go down when a member's node loses power, unless its pods give up on
    # a dead connection sooner: docs/kubernetes-milvus.md. In cluster mode, give this to
    # every component. Leave it out if the namespace forbids privileged containers.
    standalone:
      initContainers:
        - name: tcp
          image: busybox:1.37
          command: [sysctl, -w, net.ipv4.tcp_retries2=5, net.ipv4.tcp_keepalive_probes=2]
          securityContext: {privileged: true, runAsUser: 0, runAsNonRoot: false}
    # Leave out these two and `etcd.ssl` if the group has no TLS.
    volumes:
      - name: quorate
        secret: {secretName: milvus-quorate}
    volumeMounts:
      - {name: quorate, mountPath: /quorate, readOnly: true}
  config:
    # Lets every call give up on a dead query node at once: docs/milvus-dead-nodes.md.
    grpc:
      client: {minSessionCheckInterval: 0}
    etcd:
      # Milvus 3.0 would log in as etcdadmin, which a secured group refuses.
      auth: {enabled: false}
      ssl:
        enabled: true
        tlsCACert: /quorate/ca.pem
        tlsCert: /quorate/milvus.pem
        tlsKey: /quorate/milvus.key
