# What depends on the cluster's keys in TestRotateCADependents. The programs come from the node.
apiVersion: v1
kind: ServiceAccount
metadata: {name: metrics}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: metrics}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: metrics, namespace: default}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: metrics}
spec:
  selector: {matchLabels: {app: metrics}}
  template:
    metadata: {labels: {app: metrics}}
    spec:
      serviceAccountName: metrics
      tolerations: [{operator: Exists}]
      terminationGracePeriodSeconds: 1
      containers:
      - name: metrics
        image: hactl.lab/echo:1
        command:
        - /metrics-server
        - --cert-dir=/tmp
        - --secure-port=4443
        - --kubelet-insecure-tls
        - --kubelet-preferred-address-types=InternalIP
        - --metric-resolution=15s
        readinessProbe: {httpGet: {scheme: HTTPS, port: 4443, path: /livez}, periodSeconds: 2, timeoutSeconds: 10}
        volumeMounts: [{name: program, mountPath: /metrics-server}, {name: tmp, mountPath: /tmp}]
      volumes:
      - {name: program, hostPath: {path: /usr/local/bin/metrics-server, type: File}}
      - {name: tmp, emptyDir: {}}
---
apiVersion: v1
kind: Service
metadata: {name: metrics}
spec:
  selector: {app: metrics}
  ports: [{name: https, port: 443, targetPort: 4443}]
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1beta1.metrics.k8s.io}
spec:
  group: metrics.k8s.io
  version: v1beta1
  service: {namespace: default, name: metrics}
  insecureSkipTLSVerify: true
  groupPriorityMinimum: 100
  versionPriority: 100
---
# Like some network plugins, it copies its token to the node once, for a program that runs there.
apiVersion: apps/v1
kind: Deployment
metadata: {name: copier}
spec:
  selector: {matchLabels: {app: copier}}
  template:
    metadata: {labels: {app: copier}}
    spec:
      tolerations: [{operator: Exists}]
      terminationGracePeriodSeconds: 1
      containers:
      - name: copier
        image: hactl.lab/echo:1
        command: [/usr/bin/sh, -ec, "/usr/bin/cp /var/run/secrets/kubernetes.io/serviceaccount/token /copied/; exec /echo"]
        readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1, timeoutSeconds: 10}
        volumeMounts:
        - {name: copied, mountPath: /copied}
        - {name: usr, mountPath: /usr, readOnly: true}
        - {name: lib, mountPath: /lib, readOnly: true}
        - {name: lib64, mountPath: /lib64, readOnly: true}
      volumes:
      - {name: copied, hostPath: {path: /root/copied, type: DirectoryOrCreate}}
      - {name: usr, hostPath: {path: /usr}}
      - {name: lib, hostPath: {path: /usr/lib}}
      - {name: lib64, hostPath: {path: /usr/lib64, type: DirectoryOrCreate}}
