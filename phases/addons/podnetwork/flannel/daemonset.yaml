apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: hactl-flannel
  namespace: kube-system
  labels: {k8s-app: hactl-flannel}
spec:
  selector:
    matchLabels: {k8s-app: hactl-flannel}
  template:
    metadata:
      labels: {k8s-app: hactl-flannel}
    spec:
      hostNetwork: true
      nodeSelector: {kubernetes.io/os: linux}
      priorityClassName: system-node-critical
      serviceAccountName: hactl-flannel
      tolerations:
      - operator: Exists
      containers:
      - name: flannel
        command: [/bin/sh, /etc/kube-flannel/start.sh, /opt/bin/flanneld]
        args: [--kube-subnet-mgr, --ip-masq]
        env:
        - name: NODE_NAME
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: spec.nodeName}}
        - name: NODE_IP
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: status.hostIP}}
        - {name: STATE_DIR, value: /run/flannel}
        - {name: CNI_CONFIG, value: /etc/cni/net.d/10-hactl-flannel.conflist}
        resources:
          requests: {cpu: 100m, memory: 50Mi}
        securityContext:
          capabilities: {add: [NET_ADMIN, NET_RAW]}
        startupProbe:
          exec: {command: [/bin/sh, -c, test -e /run/flannel/configured]}
          periodSeconds: 2
          timeoutSeconds: 10
          failureThreshold: 300
        volumeMounts:
        - {name: config, mountPath: /etc/kube-flannel, readOnly: true}
        - {name: state, mountPath: /run/flannel}
        - {name: cni, mountPath: /etc/cni/net.d}
        - {name: xtables-lock, mountPath: /run/xtables.lock}
      volumes:
      - name: config
        configMap: {name: hactl-flannel}
      - name: state
        emptyDir: {medium: Memory}
      - name: cni
        hostPath: {path: /etc/cni/net.d, type: DirectoryOrCreate}
      - name: xtables-lock
        hostPath: {path: /run/xtables.lock, type: FileOrCreate}
