apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.37.1
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
software: {containerd: "2", runc: v1.0.0, flannel: v0.28.11}
sysctls: {swappiness: 1, net.ipv4.ip_forward: 0, vm.swappiness: "1\nkernel.sysrq=1"}
modules: [../nfs]
packages: [--purge, chrony=4]
roles:
  worker:
    labels: {"a b": c, kubernetes.io/hostname: a, size: "2 TB", gpu: true}
    taints: [{key: a, effect: Never}, {key: node.kubernetes.io/not-ready, effect: NoSchedule}]
registries:
- {name: "https://docker.io", mirrors: ["https://a:password@b", "https://a\"]\n[b"]}
- {name: a.example.com, caFile: settings.yaml, loginFile: settings.yaml}
proxy: {url: proxy.example.com, noProxy: ["a,b"]}
files: [{from: settings.yaml, to: /a, mode: 644}, {from: settings.yaml, to: /b, mode: "0666"}]
charts:
- {name: A, namespace: a, chart: cilium/cilium, version: 1.x}
- {name: b, namespace: a, repository: "http://a.example.com", chart: b, version: 1.0.0, valuesFiles: [settings.yaml]}
- {name: c, namespace: a, chart: missing.tgz, values: password, timeout: 2h}
snapshots: {every: 1m, keep: 1, recipients: [AGE-SECRET-KEY-1PASSWORD], directory: "s3://backup"}
hosts:
- {name: cp-1, address: 10.0.0.11, role: control-plane}
- {name: lb-1, address: 10.0.0.98, role: load-balancer, absent: true, labels: {a: b}}
