apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.37.1
controlPlaneEndpoint: 10.0.0.11:6443
---
apiVersion: hactl.io/v1alpha1
kind: HighAvailability
failover: fast
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
podNetwork: flannel
runPodsOnControlPlanes: true
openFirewall: true
ports: [4789/udp]
metricsDir: /var/lib/metrics
manifests: [{path: settings.yaml, namespace: shop}]
sysctls: {vm.swappiness: 1}
modules: [nfs]
packages: [nfs-common]
proxy: {url: "http://proxy.example.com:3128", noProxy: .example.com}
registries:
- {name: docker.io, mirrors: ["https://images.example.com"]}
software: {containerd: v2.4.3, runc: v1.5.4, cniPlugins: v1.9.1, flannel: v0.28.11}
snapshots: {recipients: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p], every: 6h, keep: 9}
keep: [registries]
drainExceptions:
- {workload: db/pg, allow: [ignore-budget]}
files: [{from: iscsid.conf, to: /etc/iscsi/iscsid.conf, selector: tier=gold}]
drainChecks:
- {name: store, selector: tier=gold, timeout: 10m, check: store-status}
roles:
  worker:
    labels: {tier: gold}
    taints: [{key: reserved, value: shop, effect: NoSchedule}]
hosts:
- {name: cp-1, address: 10.0.0.11, role: control-plane}
- {name: worker-1, address: 10.0.0.21, role: worker, labels: {zone: b}, sysctls: {vm.max_map_count: 262144}}
charts:
- name: metrics
  namespace: monitoring
  repository: https://charts.example.com
  chart: metrics-server
  version: 3.13.0
  timeout: 10m
  rollback: true
  values: {replicas: 2, args: [--kubelet-insecure-tls]}
