# Values for Milvus' own chart, in the namespace of the Quorate release `quorate`.
# Under a common parent chart, replace `quorate` in the endpoints with RELEASE-quorate.
# They remove that chart's etcd: move the data of an existing Milvus first (docs/migrate.md).
etcd:
  enabled: false
externalEtcd:
  enabled: true
  endpoints:
    - quorate-1.quorate:2379
    - quorate-2.quorate:2379
    - quorate-3.quorate:2379

# Before 2.6.6, Milvus can go down when a member's node loses power, unless its pods give up on a
# dead connection sooner. Uncomment this only once the kubelets allow tcp_retries2, or they refuse
# Milvus' pods: docs/kubernetes-milvus.md.
# securityContext:
#   sysctls:
#     - {name: net.ipv4.tcp_retries2, value: "5"}
#     - {name: net.ipv4.tcp_keepalive_probes, value: "2"}

# Helm does not merge lists: if your values have `volumes` or `volumeMounts`, add these entries to
# yours, and pass your file last. Without TLS, leave out those named `quorate`, and `etcd.ssl`.
volumes:
  - name: quorate
    secret: {secretName: milvus-quorate}
volumeMounts:
  - {name: quorate, mountPath: /quorate, readOnly: true}
  # A user.yaml here would replace yours. This is the only other file that Milvus 2.6 and 3.0 read
  # and the chart leaves free; yours overrides it. With an older Milvus or with `customConfigMap`,
  # leave out this entry, and copy the settings below into your own.
  - name: milvus-config
    subPath: quorate.yaml
    mountPath: /milvus/configs/_test.yaml
    readOnly: true
extraConfigFiles:
  quorate.yaml: |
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
