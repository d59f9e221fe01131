# Every field of the document Hosts that commit 4583e67 reads.
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.37.1
controlPlaneEndpoint: api.example.com:6443
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
ssh: {user: admin, configFile: ssh_config}
software:
  mirror: https://files.example.com
  registryMirror: https://images.example.com
  checksumFile: checksums
  images: [nginx]
keepalived: {virtualIP: 10.0.0.100/24, routerID: 77, unicast: true}
podNetwork: flannel
manifests: [namespace.yaml]
files:
- {from: audit.yaml, to: /etc/kubernetes/audit.yaml, role: control-plane}
maxUnavailable: 100%
hosts:
- {name: lb-1, address: 10.0.0.98, role: load-balancer}
- {name: lb-2, address: 10.0.0.99, role: load-balancer}
- {name: etcd-1, address: 10.0.0.31, role: etcd}
- {name: cp-1, address: 10.0.0.11, role: control-plane}
- {name: worker-1, address: 10.0.0.21}
- name: worker-2
  address: 10.0.0.22
  role: worker
  ssh: ssh://root@gpu.example.com:2222
  nodeRegistration:
    criSocket: unix:///run/crio/crio.sock
    taints: [{key: gpu, value: large, effect: NoExecute, timeAdded: "2026-01-02T03:04:05Z"}]
    kubeletExtraArgs: [{name: max-pods, value: "50"}]
    ignorePreflightErrors: [Swap]
- {name: worker-3, address: 10.0.0.23, absent: true}
