# What to add to the configuration of Prometheus. Paths are relative to this file.
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: quorate
    scheme: https
    # Where targets are discovered as IP addresses, add `server_name` with the host of any member.
    tls_config: {ca_file: ca.pem}
    # From `quorate user add prometheus --role metrics`, which may read no key or value.
    authorization: {credentials_file: prometheus.token}
    static_configs:
      - targets: [quorate-1.internal:7422, quorate-2.internal:7422, quorate-3.internal:7422]
