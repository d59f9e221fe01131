# A cluster with IPv6 alone. Further control planes would share the free address fd77::5.
# GitHub and its registry may lack IPv6: the hosts then need NAT64, a mirror or a bundle.
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.37.4
controlPlaneEndpoint: "[fd77::5]:16443"
networking: {podSubnet: "fd00:244::/56", serviceSubnet: "fd00:96::/112"}
---
apiVersion: hactl.io/v1alpha1
kind: HighAvailability
secretsEncryption: true
loadBalancer: {virtualIP: "fd77::5/64"}
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
podNetwork: flannel
openFirewall: true
hosts:
- {name: cp-1, address: "fd77::15", role: control-plane}
- {name: worker-1, address: "fd77::65"}
