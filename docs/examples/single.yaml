# One machine, which also runs your pods. To grow, add an endpoint and more hosts.
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.37.4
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
