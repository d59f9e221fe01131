# Lets Prometheus scrape the controller manager, the scheduler, etcd and kube-proxy, which otherwise listen
# on loopback. Everyone who reaches the hosts, and every pod, can then read the metrics of etcd and kube-proxy
# without a login. See: hactl help services.md scrape-the-components
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.37.4
controllerManager: {extraArgs: [{name: bind-address, value: 0.0.0.0}]}
scheduler: {extraArgs: [{name: bind-address, value: 0.0.0.0}]}
etcd:
  local:
    extraArgs: [{name: listen-metrics-urls, value: "http://0.0.0.0:2381"}]
---
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
metricsBindAddress: 0.0.0.0:10249
---
apiVersion: hactl.io/v1alpha1
kind: HighAvailability
secretsEncryption: true
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
podNetwork: flannel
hosts:
- {name: cp-1, address: 10.0.0.11, role: control-plane}
- {name: worker-1, address: 10.0.0.21}
- {name: worker-2, address: 10.0.0.22}
