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

  # Leave out `components` and `etcd.ssl` if the group has no TLS.
  components:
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
