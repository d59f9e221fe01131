# None of these has a disruption budget. Patroni has its default timeouts.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: postgres}
spec:
  replicas: 2
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: postgres}}
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
  template:
    metadata: {labels: {app: postgres, cluster-name: postgres}}
    spec:
      containers:
      - name: patroni
        image: DEBIAN_IMAGE
        env:
        - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        - name: PATRONI_CONFIGURATION
          value: |
            scope: postgres
            name: $(POD)
            kubernetes: {namespace: default, labels: {app: postgres}, pod_ip: $(IP)}
            restapi: {listen: "0.0.0.0:8008", connect_address: "$(IP):8008"}
            bootstrap: {dcs: {synchronous_mode: true, postgresql: {use_pg_rewind: true}}, initdb: [data-checksums]}
            postgresql:
              listen: "0.0.0.0:5432"
              connect_address: "$(IP):5432"
              data_dir: /data/postgres
              pgpass: /tmp/pgpass
              basebackup: {checkpoint: fast}
              parameters: {unix_socket_directories: /tmp}
              pg_hba: [local all all trust, host all all all trust, host replication all all trust]
              authentication: {superuser: {username: postgres}, replication: {username: standby}}
        command:
        - sh
        - -ec
        - |
          chown postgres /data
          cd /usr/lib/postgresql/*/bin
          exec setpriv --reuid postgres --regid postgres --clear-groups env PATH=$PWD:$PATH HOME=/tmp patroni
        lifecycle: {preStop: {exec: {command: [sh, -c, "curl -sS -m 5 127.0.0.1:8008/cluster >>/data/evictions 2>&1"]}}}
        readinessProbe: {httpGet: {path: /readiness, port: 8008}, periodSeconds: 3, timeoutSeconds: 5}
        volumeMounts: [{name: data, mountPath: /data}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: patroni}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
subjects: [{kind: ServiceAccount, name: default, namespace: default}]
---
apiVersion: v1
kind: Service
metadata: {name: postgres-0}
spec: {type: NodePort, selector: {statefulset.kubernetes.io/pod-name: postgres-0}, ports: [{port: 5432, nodePort: 30000}]}
---
apiVersion: v1
kind: Service
metadata: {name: postgres-1}
spec: {type: NodePort, selector: {statefulset.kubernetes.io/pod-name: postgres-1}, ports: [{port: 5432, nodePort: 30001}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: store}
spec:
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: store}}
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
  template:
    metadata: {labels: {app: store}}
    spec:
      hostNetwork: true
      containers:
      - name: store
        image: ETCD_IMAGE
        env:
        - {name: ETCD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        command:
        - etcd
        - --data-dir=/data/etcd
        - --initial-cluster=MEMBERS
        - --listen-client-urls=http://$(IP):3379
        - --advertise-client-urls=http://$(IP):3379
        - --listen-peer-urls=http://$(IP):3380
        - --initial-advertise-peer-urls=http://$(IP):3380
        readinessProbe: {httpGet: {path: /readyz, port: 3379}, periodSeconds: 3, timeoutSeconds: 5}
        volumeMounts: [{name: data, mountPath: /data}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: nginx}
spec:
  selector: {matchLabels: {app: nginx}}
  template:
    metadata: {labels: {app: nginx}}
    spec:
      hostNetwork: true
      containers:
      - name: nginx
        image: DEBIAN_IMAGE
        command: [nginx, -g, "daemon off;"]
        readinessProbe: {httpGet: {port: 80}, periodSeconds: 3, timeoutSeconds: 5}
