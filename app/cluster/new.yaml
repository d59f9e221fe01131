# Create or change this cluster: hactl cluster apply
# All fields are described in the manual: hactl help cluster.md
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
# The name cannot change later, and hactl cluster reset asks for it.
clusterName: {{printf "%q" (or .Name "kubernetes")}}
# To upgrade, change the version and apply the file.
kubernetesVersion: {{.Version}}
{{- if .Endpoint}}
controlPlaneEndpoint: {{printf "%q" .Endpoint}}
{{- end}}
# No host may have an address or a route in these ranges. Later, only the pod range can be widened.
{{- if .Pods.Addr.Is6}}
networking: {podSubnet: "{{.Pods}}", serviceSubnet: "{{.Services}}"}
{{- else}}
networking: {podSubnet: {{.Pods}}, serviceSubnet: {{.Services}}}
{{- end}}
---
apiVersion: hactl.io/v1alpha1
kind: HighAvailability
# Without the key on the control planes, a copy of etcd's data shows no Secrets: hactl help encryption.md
secretsEncryption: true
{{- if .FewWorkers}}
# Applications on the control planes must leave this much to Kubernetes. Raise it as the cluster grows.
memoryRequests: {apiServer: 512Mi, etcd: 256Mi, controllerManager: 128Mi, scheduler: 64Mi}
{{- end}}
# To follow the CIS benchmark:
#profile: hardened
{{- if .VirtualIP}}
# The control planes share this address, which no machine may have.
loadBalancer: {virtualIP: {{printf "%q" .VirtualIP}}}
# Notice a lost host sooner, and run a DNS pod on each node: hactl help host-failure.md
failover: fast
{{- end}}
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
# flannel, or the name of one of the charts.
podNetwork: flannel
# Opens the cluster's ports in firewalld or ufw, where one of them is on.
openFirewall: true
# Without two workers, applications need the control planes to outlast the loss of a host.
runPodsOnControlPlanes: {{.FewWorkers}}
# hactl logs in as your SSH configuration says, or:
#ssh: {user: admin, configFile: ssh.conf}
# To remove a host, add absent: true, apply the file, and then delete its line.
hosts:
{{- range .Machines}}
- {name: {{printf "%q" .Name}}, address: {{printf "%q" .Address}}{{with .Role}}, role: {{.}}{{end}}{{with .SSH}}, ssh: {{printf "%q" .}}{{end}}}
{{- end}}

{{if .Recipient -}}
# The control planes save a snapshot twice a day, encrypted for this public key.
{{else -}}
# The control planes save a snapshot twice a day, without a key. Only root can read it there.
{{end -}}
# Those are lost with the hosts, so keep a copy elsewhere: hactl cluster snapshot fetch latest
{{- if .Recipient}}
snapshots:
  every: 12h
  recipients: [{{printf "%q" .Recipient}}]
{{- else}}
# To encrypt them on the hosts too, or to use a bucket, name a public key from age-keygen:
#snapshots:
#  every: 12h
#  recipients: [age1…]
{{- end}}

#roles:
#  worker:
#    labels: {node-role.kubernetes.io/worker: ""}
#    sysctls: {vm.max_map_count: 262144}

#registries:
#- {name: docker.io, mirrors: ["https://mirror.example.com"]}

#charts:
#- name: metrics-server
#  namespace: kube-system
#  repository: https://kubernetes-sigs.github.io/metrics-server
#  chart: metrics-server
#  version: 3.14.0
#  values: {args: [--kubelet-insecure-tls]}
