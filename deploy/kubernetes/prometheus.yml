# The job for a Prometheus in the cluster. It needs keys/bank.pem, and a token from the access file.
rule_files: [../alerts.yml, alerts.yml]
scrape_configs:
  - job_name: paxbank
    kubernetes_sd_configs:
      - role: pod
        namespaces: { names: [paxbank] }
    relabel_configs:
      - source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name, __meta_kubernetes_pod_container_port_name]
        regex: paxbank;https
        action: keep
      - source_labels: [__meta_kubernetes_pod_name]
        target_label: instance
    scheme: https
    tls_config:
      ca_file: bank.pem
      # Prometheus connects to a pod's IP address, which is not in its certificate. This name is in every certificate.
      server_name: paxbank.paxbank.svc
    authorization:
      credentials_file: token
