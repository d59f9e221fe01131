# etcd has its own hosts, and two HAProxy hosts share the free address 10.0.0.100.
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.37.4
controlPlaneEndpoint: 10.0.0.100:6443
---
apiVersion: hactl.io/v1alpha1
kind: HighAvailability
secretsEncryption: true
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
podNetwork: flannel
hosts:
- {name: lb-1, address: 10.0.0.98, role: load-balancer}
- {name: lb-2, address: 10.0.0.99, role: load-balancer}
- {name: etcd-1, address: 10.0.0.31, role: etcd}
- {name: etcd-2, address: 10.0.0.32, role: etcd}
- {name: etcd-3, address: 10.0.0.33, role: etcd}
- {name: cp-1, address: 10.0.0.11, role: control-plane}
- {name: cp-2, address: 10.0.0.12, role: control-plane}
- {name: cp-3, address: 10.0.0.13, role: control-plane}
- {name: worker-1, address: 10.0.0.21}
