apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: hactl-network-policies
  namespace: kube-system
  labels: {k8s-app: hactl-network-policies}
spec:
  selector:
    matchLabels: {k8s-app: hactl-network-policies}
  # The rules stay while a pod restarts, so a node that is down need not hold up the others.
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 100%}
  template:
    metadata:
      labels: {k8s-app: hactl-network-policies}
    spec:
      hostNetwork: true
      nodeSelector: {kubernetes.io/os: linux}
      priorityClassName: system-node-critical
      serviceAccountName: hactl-network-policies
      terminationGracePeriodSeconds: 5
      tolerations:
      - operator: Exists
      containers:
      - name: kube-router
        command: [/bin/sh, /etc/network-policies/start.sh, /usr/local/bin/kube-router]
        # Without --netpol-default-deny, which would also reject a host's own traffic to the pods of other nodes, and cut
        # every new pod off while the controller is down. Its health port says nothing of failed syncs, so it stays closed.
        args:
        - --run-firewall=true
        - --run-router=false
        - --run-service-proxy=false
        - --enable-cni=false
        - --health-port=0
        - --iptables-sync-period=1m
        env:
        - name: NODE_NAME
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: spec.nodeName}}
        - name: NODE_IPS
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: status.hostIPs}}
        - {name: RECORD, value: /run/hactl-network-policies/rules}
        - {name: READY, value: /run/ready}
        resources:
          requests: {cpu: 10m, memory: 50Mi}
        securityContext:
          capabilities: {add: [NET_ADMIN, NET_RAW]}
        terminationMessagePolicy: FallbackToLogsOnError
        startupProbe:
          exec: {command: [/bin/sh, -c, test -e /run/ready]}
          periodSeconds: 2
          timeoutSeconds: 10
          failureThreshold: 300
        readinessProbe:
          exec: {command: [/bin/sh, -c, test -e /run/ready]}
          periodSeconds: 20
          timeoutSeconds: 10
          failureThreshold: 2
        volumeMounts:
        - {name: script, mountPath: /etc/network-policies, readOnly: true}
        - {name: record, mountPath: /run/hactl-network-policies}
        - {name: xtables-lock, mountPath: /run/xtables.lock}
      volumes:
      - name: script
        configMap: {name: hactl-network-policies}
      - name: record
        hostPath: {path: /run/hactl-network-policies, type: DirectoryOrCreate}
      - name: xtables-lock
        hostPath: {path: /run/xtables.lock, type: FileOrCreate}
