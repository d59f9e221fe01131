# The layout that kubespray gives a cluster by default, as of its commit 46dbdd399: paths, names and
# settings are its own. The lab has no image of nginx, so the workers' proxy is a service here.
# It reads PLANES, ADDRESS, VERSION and PODS.
ssl=/etc/ssl/etcd/ssl
name=$(hostname)
each() { local i=0 a; for a in $PLANES; do i=$((i + 1)); eval "echo \"$1\""; done; }
joined() { each "$1" | paste -sd,; }

etcd_certificates() {
	mkdir -p $ssl && cd $ssl
	openssl req -x509 -newkey rsa:2048 -nodes -keyout ca-key.pem -out ca.pem -days 36500 -subj /CN=etcd-ca
	for host in $(each 'cp-$i'); do
		for kind in member admin node; do
			openssl req -x509 -CA ca.pem -CAkey ca-key.pem -newkey rsa:2048 -nodes -keyout $kind-$host-key.pem -out $kind-$host.pem \
				-days 36499 -subj /CN=etcd-$kind-$host -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=clientAuth,serverAuth \
				-addext "subjectAltName=DNS:localhost,IP:127.0.0.1,$(joined 'DNS:cp-$i,IP:$a')"
		done
	done
}

etcd_service() {
	cat >/etc/etcd.env <<END
ETCD_NAME=etcd${name#cp-}
ETCD_DATA_DIR=/var/lib/etcd
ETCD_ADVERTISE_CLIENT_URLS=https://$ADDRESS:2379
ETCD_LISTEN_CLIENT_URLS=https://$ADDRESS:2379,https://127.0.0.1:2379
ETCD_INITIAL_ADVERTISE_PEER_URLS=https://$ADDRESS:2380
ETCD_LISTEN_PEER_URLS=https://$ADDRESS:2380
ETCD_INITIAL_CLUSTER=$(joined 'etcd$i=https://$a:2380')
ETCD_INITIAL_CLUSTER_STATE=new
ETCD_INITIAL_CLUSTER_TOKEN=k8s_etcd
ETCD_ELECTION_TIMEOUT=5000
ETCD_HEARTBEAT_INTERVAL=250
ETCD_AUTO_COMPACTION_RETENTION=8
ETCD_QUOTA_BACKEND_BYTES=2147483648
ETCD_SNAPSHOT_COUNT=100000
ETCD_ENABLE_V2=true
ETCD_TRUSTED_CA_FILE=$ssl/ca.pem
ETCD_CERT_FILE=$ssl/member-$name.pem
ETCD_KEY_FILE=$ssl/member-$name-key.pem
ETCD_CLIENT_CERT_AUTH=true
ETCD_PEER_TRUSTED_CA_FILE=$ssl/ca.pem
ETCD_PEER_CERT_FILE=$ssl/member-$name.pem
ETCD_PEER_KEY_FILE=$ssl/member-$name-key.pem
ETCD_PEER_CLIENT_CERT_AUTH=True
ETCDCTL_CACERT=$ssl/ca.pem
ETCDCTL_CERT=$ssl/admin-$name.pem
ETCDCTL_KEY=$ssl/admin-$name-key.pem
END
	printf '%s\n' '[Service]' Type=notify EnvironmentFile=/etc/etcd.env ExecStart=/usr/local/bin/etcd Restart=always RestartSec=10s \
		'[Install]' WantedBy=multi-user.target >/etc/systemd/system/etcd.service
	systemctl daemon-reload
	systemctl enable --now --no-block etcd
}

# The kubelet has a unit, flags and a configuration of its own, and ignores those of kubeadm.
node() {
	mkdir -p /etc/kubernetes/ssl /etc/kubernetes/manifests
	ln -s /etc/kubernetes/ssl /etc/kubernetes/pki
	cp /usr/bin/kubelet /usr/local/bin
	rm -r /usr/bin/kubelet /usr/lib/systemd/system/kubelet.service*
	. /etc/default/kubelet # what the lab's machine needs
	cat >/etc/kubernetes/kubelet.env <<END
KUBELET_ADDRESS="--node-ip=$ADDRESS"
KUBELET_HOSTNAME="--hostname-override=$name"
KUBELET_ARGS="--bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf \\
--config=/etc/kubernetes/kubelet-config.yaml \\
--kubeconfig=/etc/kubernetes/kubelet.conf \\
$KUBELET_EXTRA_ARGS"
END
	cat >/etc/kubernetes/kubelet-config.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: false}, webhook: {enabled: true}, x509: {clientCAFile: /etc/kubernetes/ssl/ca.crt}}
authorization: {mode: Webhook}
staticPodPath: /etc/kubernetes/manifests
cgroupDriver: systemd
containerRuntimeEndpoint: unix:///var/run/containerd/containerd.sock
address: $ADDRESS
clusterDomain: cluster.local
clusterDNS: [10.233.0.3]
rotateCertificates: true
END
	printf '%s\n' '[Unit]' After=containerd.service Wants=containerd.service '[Service]' EnvironmentFile=-/etc/kubernetes/kubelet.env \
		'ExecStart=/usr/local/bin/kubelet \' '	$KUBELET_ADDRESS \' '	$KUBELET_HOSTNAME \' '	$KUBELET_ARGS' Restart=always RestartSec=1s \
		'[Install]' WantedBy=multi-user.target >/etc/systemd/system/kubelet.service
	systemctl daemon-reload
	systemctl reenable kubelet
}

control_plane() {
	cat >/etc/kubernetes/kubescheduler-config.yaml <<END
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
clientConnection: {kubeconfig: /etc/kubernetes/scheduler.conf}
END
	cat >/etc/kubernetes/kubeadm-config.yaml <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
clusterName: cluster.local
kubernetesVersion: $VERSION
controlPlaneEndpoint: ${PLANES%% *}:6443
certificatesDir: /etc/kubernetes/ssl
networking: {serviceSubnet: 10.233.0.0/18, podSubnet: $PODS}
etcd:
  external: {endpoints: [$(joined 'https://$a:2379')], caFile: $ssl/ca.pem, certFile: $ssl/node-cp-1.pem, keyFile: $ssl/node-cp-1-key.pem}
apiServer:
  certSANs: [localhost, 127.0.0.1, lb-apiserver.kubernetes.local, $(joined 'cp-$i,$a')]
  extraArgs:
  - {name: bind-address, value: "::"}
  - {name: endpoint-reconciler-type, value: lease}
  - {name: service-cluster-ip-range, value: 10.233.0.0/18}
  - {name: kubelet-preferred-address-types, value: "InternalDNS,InternalIP,Hostname,ExternalDNS,ExternalIP"}
  - {name: profiling, value: "False"}
  - {name: storage-backend, value: etcd3}
controllerManager:
  extraArgs: [{name: bind-address, value: "::"}, {name: cluster-cidr, value: $PODS}, {name: profiling, value: "False"}]
scheduler:
  extraArgs: [{name: bind-address, value: "::"}, {name: config, value: /etc/kubernetes/kubescheduler-config.yaml}]
  extraVolumes:
  - {name: kubescheduler-config, hostPath: /etc/kubernetes/kubescheduler-config.yaml, mountPath: /etc/kubernetes/kubescheduler-config.yaml, readOnly: true}
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
clusterDNS: [10.233.0.3]
END
}

nginx_proxy() {
	cat >/etc/nginx/nginx.conf <<END
include /etc/nginx/modules-enabled/*.conf;
pid /run/nginx.pid;
events {}
stream {
  upstream kube_apiserver { least_conn; $(each 'server $a:6443;') }
  server { listen 127.0.0.1:6443; proxy_pass kube_apiserver; proxy_timeout 10m; proxy_connect_timeout 1s; }
}
END
	systemctl enable --now nginx
}

use_proxy() {
	sed -i 's|server: .*|server: https://localhost:6443|' /etc/kubernetes/kubelet.conf
	systemctl restart kubelet
}

# kube-proxy uses the loopback on every node. DNS is a CoreDNS with the tag $1, which kubeadm has not installed.
addons() {
	export KUBECONFIG=/etc/kubernetes/admin.conf
	kubectl -n kube-system get cm kube-proxy -o yaml | sed 's|server: .*|server: https://127.0.0.1:6443|' | kubectl replace -f -
	kubectl -n kube-system delete pod -l k8s-app=kube-proxy --wait=false
	kubectl -n kube-system create serviceaccount coredns
	kubectl create clusterrole system:coredns --verb list,watch --resource endpoints,services,pods,namespaces,endpointslices.discovery.k8s.io
	kubectl create clusterrolebinding system:coredns --clusterrole system:coredns --serviceaccount kube-system:coredns
	kubectl -n kube-system create configmap coredns --from-literal 'Corefile=.:53 {
  kubernetes cluster.local in-addr.arpa
}'
	kubectl -n kube-system create -f - <<END
apiVersion: v1
kind: Service
metadata: {name: coredns, labels: {k8s-app: kube-dns, addonmanager.kubernetes.io/mode: Reconcile}}
spec:
  clusterIP: 10.233.0.3
  selector: {k8s-app: kube-dns}
  ports: [{name: dns, port: 53, protocol: UDP}, {name: dns-tcp, port: 53}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: coredns, labels: {k8s-app: kube-dns, addonmanager.kubernetes.io/mode: Reconcile}}
spec:
  replicas: 2
  selector: {matchLabels: {k8s-app: kube-dns}}
  template:
    metadata: {labels: {k8s-app: kube-dns}}
    spec:
      serviceAccountName: coredns
      dnsPolicy: Default
      tolerations: [{key: node-role.kubernetes.io/control-plane, effect: NoSchedule}]
      volumes: [{name: config-volume, configMap: {name: coredns}}]
      containers:
      - name: coredns
        image: registry.k8s.io/coredns/coredns:$1
        args: [-conf, /etc/coredns/Corefile]
        securityContext: {runAsUser: 0}
        volumeMounts: [{name: config-volume, mountPath: /etc/coredns}]
END
}
