---
# A server of GlusterFS, which runs the programs of its node. As with Longhorn, a drain stops it, and it is
# Ready long before its copy is whole. When it is evicted, it notes how many files another copy still lacks.
apiVersion: apps/v1
kind: Deployment
metadata: {name: gluster-NODE}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: gluster, node: NODE}}
  template:
    metadata: {labels: {app: gluster, node: NODE}}
    spec:
      nodeSelector: {kubernetes.io/hostname: NODE}
      tolerations: [{key: node-role.kubernetes.io/control-plane}]
      hostNetwork: true
      terminationGracePeriodSeconds: 10
      containers:
      - name: gluster
        image: IMAGE
        securityContext: {privileged: true, runAsUser: 0, runAsGroup: 0}
        env: [{name: PATH, value: "/usr/sbin:/usr/bin"}]
        command: [/host/usr/sbin/chroot, /host, sh, -ec, "mount -t proc proc /proc; rm -rf /run/gluster; exec glusterd --no-daemon"]
        lifecycle:
          preStop:
            exec:
              command:
              - /host/usr/sbin/chroot
              - /host
              - sh
              - -c
              - cd BRICK/.glusterfs/indices/xattrop && ls | grep -v ^xattrop | wc -l >>/srv/unhealed
        volumeMounts: [{name: host, mountPath: /host}, {name: lib, mountPath: /lib}, {name: lib64, mountPath: /lib64}]
      volumes:
      - {name: host, hostPath: {path: /}}
      - {name: lib, hostPath: {path: /usr/lib}}
      - {name: lib64, hostPath: {path: /usr/lib64, type: DirectoryOrCreate}}
