# A configuration of Prometheus for examples/metrics.yaml. List each control plane, and for kube-proxy each node.
# The files prometheus-rules.yaml and token are beside this one.
global: {scrape_interval: 15s}
rule_files: [prometheus-rules.yaml]
scrape_configs:
- job_name: kube-controller-manager
  scheme: https
  authorization: {credentials_file: token}
  tls_config: {insecure_skip_verify: true} # its certificate is self-signed
  static_configs: [{targets: ["10.0.0.11:10257"]}]
- job_name: kube-scheduler
  scheme: https
  authorization: {credentials_file: token}
  tls_config: {insecure_skip_verify: true}
  static_configs: [{targets: ["10.0.0.11:10259"]}]
- job_name: etcd
  static_configs: [{targets: ["10.0.0.11:2381"]}]
- job_name: kube-proxy
  static_configs: [{targets: ["10.0.0.11:10249", "10.0.0.21:10249", "10.0.0.22:10249"]}]
