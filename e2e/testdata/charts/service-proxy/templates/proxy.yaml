apiVersion: v1
kind: ServiceAccount
metadata: {name: service-proxy}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: service-proxy}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:node-proxier"}
subjects:
- {kind: ServiceAccount, name: service-proxy, namespace: {{ .Release.Namespace }}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: service-proxy}
spec:
  selector:
    matchLabels: {app: service-proxy}
  template:
    metadata:
      labels: {app: service-proxy}
    spec:
      hostNetwork: true
      serviceAccountName: service-proxy
      tolerations: [{operator: Exists}]
      containers:
      - name: proxy
        image: registry.k8s.io/kube-proxy:{{ .Capabilities.KubeVersion.Version }}
        command: [/usr/local/bin/kube-proxy, --cluster-cidr=10.244.0.0/16, "--hostname-override=$(NODE)"]
        env:
        - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        - {name: KUBERNETES_SERVICE_HOST, value: {{ .Values.host | quote }}}
        - {name: KUBERNETES_SERVICE_PORT, value: {{ .Values.port | quote }}}
        securityContext: {privileged: true}
