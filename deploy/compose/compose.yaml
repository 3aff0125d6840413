# Milvus 2.6 on one machine, with Quorate as the service `etcd`. docs/compose.md has the steps.
# If you have a compose file already, follow them first: etcd's only copy may be in its container.
services:
  etcd:
    # There is no published image: build it from ../Containerfile.
    image: quorate:local
    pull_policy: never
    # Docker creates the folders as root, and only root can read etcd's files.
    user: "0:0"
    command:
      - standalone
      - --data-dir=/etcd
      - --backup-dir=/backups
      - --etcd-listen=0.0.0.0:2379
      - --advertise-etcd=etcd:2379
      - --milvus-revoke-dead-processes
      - --http-listen=0.0.0.0:7422
      - --page=open
      # No TLS and no login, so publish no other port, and this one only on loopback.
      - --insecure
    # The page, which shows keys and values: http://localhost:7422/ui/
    ports: ["127.0.0.1:7422:7422"]
    # The continuous backup goes to /backups. For a bucket instead, set these in the file .env.
    # QUORATE_MILVUS__STORAGE lets the guards see Milvus' files: docs/milvus-verify.md.
    environment:
      [QUORATE_BACKUP__TO, QUORATE_MILVUS__STORAGE, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY]
    volumes:
      - ${DOCKER_VOLUME_DIRECTORY:-.}/volumes/etcd:/etcd
      # Outside `volumes`, and best on another disk.
      - ${BACKUP_DIRECTORY:-./quorate-backups}:/backups
    read_only: true
    restart: unless-stopped
    logging: &limited
      driver: json-file
      options: {max-size: 50m, max-file: "4"}
    stop_grace_period: 30s
    healthcheck:
      # Unlike `status`, it also passes after `etcdctl auth enable`.
      test: [CMD, /usr/local/bin/quorate, health, --ready]
      interval: 10s
      timeout: 10s
      # To take over a large etcd, or to read the snapshot and the log.
      start_period: 10m

  minio:
    image: minio/minio:RELEASE.2024-12-18T13-15-44Z
    command: [server, /minio_data]
    # What Milvus expects by default. No port is published.
    environment: {MINIO_ROOT_USER: minioadmin, MINIO_ROOT_PASSWORD: minioadmin}
    volumes:
      - ${DOCKER_VOLUME_DIRECTORY:-.}/volumes/minio:/minio_data
    restart: unless-stopped
    logging: *limited

  standalone:
    image: milvusdb/milvus:v2.6.20
    command: [milvus, run, standalone]
    depends_on:
      etcd: {condition: service_healthy}
      minio: {condition: service_started}
    environment:
      ETCD_ENDPOINTS: etcd:2379
      MINIO_ADDRESS: minio:9000
      MQ_TYPE: woodpecker
    volumes:
      - ${DOCKER_VOLUME_DIRECTORY:-.}/volumes/milvus:/var/lib/milvus
    ports: ["127.0.0.1:19530:19530", "127.0.0.1:9091:9091"]
    security_opt: ["seccomp:unconfined"]
    restart: unless-stopped
    logging: *limited
