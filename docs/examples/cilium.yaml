# stacked.yaml with Cilium as the pod network, and without kube-proxy. It has not run on nodes.
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.37.4
controlPlaneEndpoint: 10.0.0.100:16443
networking: {podSubnet: 10.244.0.0/16}
proxy: {disabled: true}
---
apiVersion: hactl.io/v1alpha1
kind: HighAvailability
secretsEncryption: true
loadBalancer: {virtualIP: 10.0.0.100/24}
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
podNetwork: cilium
openFirewall: true
ports: [8472/udp, 4240/tcp] # VXLAN and health checks
charts:
- name: cilium
  namespace: kube-system
  chart: oci://quay.io/cilium/charts/cilium
  version: 1.20.5
  timeout: 10m
  values:
    ipam: {mode: kubernetes}
    kubeProxyReplacement: true
    loadBalancer: {serviceTopology: true} # for the nodes' own DNS pods, with failover: fast
    # controlPlaneEndpoint, because no Service works before Cilium runs.
    k8sServiceHost: 10.0.0.100
    k8sServicePort: 16443
    # Restart the pods when these values change.
    rollOutCiliumPods: true
    operator: {rollOutPods: true} # with only one node, add replicas: 1
hosts:
- {name: cp-1, address: 10.0.0.11, role: control-plane}
- {name: cp-2, address: 10.0.0.12, role: control-plane}
- {name: cp-3, address: 10.0.0.13, role: control-plane}
- {name: worker-1, address: 10.0.0.21}
