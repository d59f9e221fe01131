# stacked.yaml with Calico as the pod network. docs/charts.md says how far it is tested.
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.37.4
controlPlaneEndpoint: 10.0.0.100:16443
networking: {podSubnet: 10.244.0.0/16}
---
apiVersion: hactl.io/v1alpha1
kind: HighAvailability
secretsEncryption: true
loadBalancer: {virtualIP: 10.0.0.100/24}
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
podNetwork: calico
openFirewall: true
ports: [4789/udp, 5473/tcp] # VXLAN and Typha
charts:
# This release fills nine tenths of helm's Secret. If a later one does not fit, apply the
# output of helm template yourself.
- name: calico-crds
  namespace: tigera-operator
  repository: https://docs.tigera.io/calico/charts
  chart: crd.projectcalico.org.v1
  version: v3.32.1
- name: calico
  namespace: tigera-operator
  repository: https://docs.tigera.io/calico/charts
  chart: tigera-operator
  version: v3.32.1
  timeout: 10m
  values:
    installation:
      calicoNetwork:
        bgp: Disabled
        nodeAddressAutodetectionV4: {kubernetes: NodeInternalIP}
        ipPools: [{cidr: 10.244.0.0/16, encapsulation: VXLAN}] # podSubnet
    goldmane: {enabled: false}
    whisker: {enabled: false}
hosts:
- {name: cp-1, address: 10.0.0.11, role: control-plane}
- {name: cp-2, address: 10.0.0.12, role: control-plane}
- {name: cp-3, address: 10.0.0.13, role: control-plane}
- {name: worker-1, address: 10.0.0.21}
