# Three control planes with stacked etcd share the free address 10.0.0.100.
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.37.4
controlPlaneEndpoint: 10.0.0.100:16443
---
apiVersion: hactl.io/v1alpha1
kind: HighAvailability
secretsEncryption: true
loadBalancer: {virtualIP: 10.0.0.100/24}
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
podNetwork: flannel
openFirewall: true
hosts:
- {name: cp-1, address: 10.0.0.11, role: control-plane}
- {name: cp-2, address: 10.0.0.12, role: control-plane}
- {name: cp-3, address: 10.0.0.13, role: control-plane}
- {name: worker-1, address: 10.0.0.21}
