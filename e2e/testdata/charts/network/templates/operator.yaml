apiVersion: lab.hactl.io/v1
kind: Network
metadata: {name: default}
spec: {{ toJson .Values.network }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: lab-operator}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: lab-operator}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: lab-operator, namespace: {{ .Release.Namespace }}}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: lab-operator}
spec:
  selector:
    matchLabels: {app: lab-operator}
  template:
    metadata:
      labels: {app: lab-operator}
    spec:
      hostNetwork: true
      serviceAccountName: lab-operator
      terminationGracePeriodSeconds: 1
      tolerations: [{operator: Exists}]
      containers:
      - name: operator
        image: {{ .Values.image | quote }}
        command: [/lab-operator, manage]
        volumeMounts: [{name: program, mountPath: /lab-operator}, {name: tls, mountPath: /tls}]
      volumes:
      - {name: program, hostPath: {path: /opt/lab-operator, type: File}}
      - {name: tls, secret: {secretName: lab-operator}}
