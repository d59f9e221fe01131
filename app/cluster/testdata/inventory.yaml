all:
  vars:
    hactl_endpoint: 10.0.0.100:16443
    hactl_join:
      apiVersion: kubeadm.k8s.io/v1beta4
      caCertPath: /etc/kubernetes/pki/ca.crt
      discovery: {}
      kind: JoinConfiguration
      nodeRegistration:
        imagePullPolicy: IfNotPresent
        imagePullSerial: false
        taints: null
      timeouts:
        controlPlaneComponentHealthCheck: 4m0s
        discovery: 5m0s
        etcdAPICall: 2m0s
        kubeletHealthCheck: 4m0s
        kubernetesAPICall: 1m0s
        tlsBootstrap: 5m0s
        upgradeManifests: 5m0s
    hactl_join_flags:
      - --prepare
      - --open-firewall
    hactl_source_flags: []
    hactl_files:
      - from: file-1
        to: !unsafe /etc/{{ x }}
  children:
    etcd:
      children:
        kube_control_plane: {}
    k8s_cluster:
      children:
        kube_control_plane: {}
        kube_node: {}
    kube_control_plane:
      hosts:
        cp-1:
          ansible_host: 10.0.0.11
        cp-2:
          ansible_host: 10.0.0.12
        cp-3:
          ansible_host: 10.0.0.13
    kube_node:
      hosts:
        "no":
          ansible_host: fd00::1
          ansible_port: "2222"
          ansible_user: ops
          hactl_join:
            apiVersion: kubeadm.k8s.io/v1beta4
            caCertPath: /etc/kubernetes/pki/ca.crt
            discovery: {}
            kind: JoinConfiguration
            nodeRegistration:
              imagePullPolicy: IfNotPresent
              imagePullSerial: false
              kubeletExtraArgs:
                - name: node-ip
                  value: 10.0.0.21
              name: "no"
              taints: null
            timeouts:
              controlPlaneComponentHealthCheck: 4m0s
              discovery: 5m0s
              etcdAPICall: 2m0s
              kubeletHealthCheck: 4m0s
              kubernetesAPICall: 1m0s
              tlsBootstrap: 5m0s
              upgradeManifests: 5m0s
    load_balancer: {}
