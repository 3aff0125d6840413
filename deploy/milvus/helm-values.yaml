# Values for Milvus' own chart, in the namespace of the Quorate release `quorate`.
# They remove that chart's etcd: move the data of an existing Milvus first (docs/migrate.md).
etcd:
  enabled: false
externalEtcd:
  enabled: true
  endpoints:
    - quorate-1.quorate:2379
    - quorate-2.quorate:2379
    - quorate-3.quorate:2379

# Leave out `volumes`, `volumeMounts` and `etcd.ssl` if the group has no TLS.
volumes:
  - name: quorate
    secret: {secretName: milvus-quorate}
volumeMounts:
  - {name: quorate, mountPath: /quorate, readOnly: true}
extraConfigFiles:
  user.yaml: |
    # Lets every call give up on a dead query node at once: docs/milvus-dead-nodes.md.
    grpc:
      client: {minSessionCheckInterval: 0}
    etcd:
      ssl:
        enabled: true
        tlsCACert: /quorate/ca.pem
        tlsCert: /quorate/milvus.pem
        tlsKey: /quorate/milvus.key
