apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: stable-1
networking: {podSubnet: 10.244.0.0}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
nodeRegistration: {name: cp-1}
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
ssh: {user: "a b"}
software: {mirror: "https://user:password@mirror.example.com"}
podNetwork: calico
files: [{from: missing.yaml, to: audit.yaml}]
hosts:
- {name: cp-1, address: 10.0.0.11, role: control-plane}
- {name: cp-1, address: 10.0.0.11, rol: worker}
- {name: Worker_1, address: worker.example.com, role: master}
- {name: worker-2, address: 10.0.0.22, ssh: -oPort=2222}
- {name: worker-3, address: 10.0.0.23, nodeRegistration: {taints: [{key: gpu, effect: Never}]}}
