# Lets Prometheus scrape the voters of a cluster from paxbank init. It needs alerts.yml in /etc/prometheus, and three files
# from the folder of the keys: bank.pem, monitor.token and targets.json. Prometheus reloads the targets by itself.
scrape_configs:
  - job_name: paxbank
    file_sd_configs: [{ files: [/etc/prometheus/targets.json] }]
    scheme: https
    tls_config: { ca_file: /etc/prometheus/bank.pem }
    authorization: { credentials_file: /etc/prometheus/monitor.token }
rule_files: [/etc/prometheus/alerts.yml]
