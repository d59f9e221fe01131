//go:build linux && e2e

package e2e

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestDrivers makes the calls that programs which drive kubeadm make, in their order
// and with their files. On the nodes, kubeadm is a link to hactl.
func TestDrivers(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "drivers", ControlPlanes: 4, Workers: 1, LoadBalancers: 1})
	for i, driver := range []struct {
		name string
		run  func(*driven)
	}{{"Kind", kind}, {"Minikube", minikube}, {"ClusterAPI", clusterAPI}} {
		t.Run(driver.name, func(t *testing.T) {
			d := &driven{t, lab}
			d.dropIn(i > 0)
			driver.run(d)
		})
	}
}

// TestSurfaceOfKubeadm compares the command line that hactl is compared with, and its
// documentation, with the real kubeadm's.
func TestSurfaceOfKubeadm(t *testing.T) {
	t.Parallel()
	kubeadm := os.Getenv("HACTL_KUBEADM")
	if kubeadm == "" {
		t.Fatal("HACTL_KUBEADM is not set: run make e2e")
	}
	section := func(help, title string) string {
		_, rest, _ := strings.Cut(help, "\n"+title+":\n")
		text, _, _ := strings.Cut(rest, "\n\n")
		return text
	}
	command, flag := regexp.MustCompile(`(?m)^  ([a-z.-]+) `), regexp.MustCompile(`(?m)^ +(?:-\w, )?(--[a-z-]+)`)
	var lines []string
	var visit func(path ...string)
	visit = func(path ...string) {
		help, err := exec.CommandContext(t.Context(), kubeadm, append(path, "--help")...).Output()
		if err != nil {
			t.Fatal(err)
		}
		line := strings.TrimSpace("kubeadm "+strings.Join(path, " ")) + " :"
		for _, f := range flag.FindAllStringSubmatch(section(string(help), "Flags"), -1) {
			if f[1] != "--help" {
				line += " " + f[1]
			}
		}
		lines = append(lines, line)
		for _, sub := range command.FindAllStringSubmatch(section(string(help), "Available Commands"), -1) {
			if sub[1] != "help" {
				visit(append(slices.Clone(path), sub[1])...)
			}
		}
	}
	visit()
	want, err := os.ReadFile("../cmd/testdata/kubeadm-v1.37.1.txt")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), strings.Join(lines, "\n")+"\n"); diff != "" {
		t.Errorf("cmd/testdata/kubeadm-v1.37.1.txt: -recorded +kubeadm\n%s", diff)
	}
}

// driven is a lab in which a driver sets up a cluster.
type driven struct {
	t   *testing.T
	lab *nodes.Lab
}

// dropIn replaces kubeadm by hactl, at the place of the package's file. Nothing called
// hactl is in the PATH. Used nodes are emptied before.
func (d *driven) dropIn(used bool) {
	d.t.Helper()
	var wait sync.WaitGroup
	for _, n := range d.lab.Nodes() {
		if n.Role() == nodes.LoadBalancer {
			continue
		}
		wait.Go(func() {
			if used {
				if err := n.Wipe(d.t.Context()); err != nil {
					d.t.Errorf("wipe %s: %v", n.Name(), err)
				}
			}
			if err := n.CopyTo(d.t.Context(), binary, "/opt/hactl/hactl", 0o755); err != nil {
				d.t.Errorf("install hactl on %s: %v", n.Name(), err)
			}
		})
	}
	wait.Wait()
	if d.t.Failed() {
		d.t.FailNow()
	}
	for _, n := range d.lab.Nodes() {
		if n.Role() != nodes.LoadBalancer {
			d.on(n.Name(), "rm -rf /usr/local/bin/hactl /etc/hactl; ln -sf /opt/hactl/hactl /usr/bin/kubeadm")
		}
	}
}

// on runs a script on a node, which must succeed, and returns its standard output,
// trimmed.
func (d *driven) on(node, script string) string {
	d.t.Helper()
	o := run(d.t, d.lab.Node(node), "bash", "-c", script)
	if o.code != 0 {
		d.t.Fatalf("on %s: %s: exit code %d\n%s%s", node, script, o.code, o.stdout, o.stderr)
	}
	return strings.TrimSpace(o.stdout)
}

// file returns a file of a driver, with values for its words in capitals.
func (d *driven) file(name string, values ...string) string {
	d.t.Helper()
	data, err := os.ReadFile("testdata/drivers/" + name)
	if err != nil {
		d.t.Fatal(err)
	}
	values = append(values, "VERSION", d.lab.Versions().Kubernetes, "ENDPOINT", d.lab.Endpoint())
	return strings.NewReplacer(values...).Replace(string(data))
}

func (d *driven) put(node, name, data string) {
	d.t.Helper()
	d.on(node, "mkdir -p $(dirname "+name+")")
	if err := d.lab.Node(node).WriteFile(d.t.Context(), name, []byte(data), 0o600); err != nil {
		d.t.Fatal(err)
	}
}

// copy copies files of cp-1 to other nodes.
func (d *driven) copy(files []string, to ...string) {
	d.t.Helper()
	for _, file := range files {
		data, err := d.lab.Node("cp-1").ReadFile(d.t.Context(), file)
		if err != nil {
			d.t.Fatal(err)
		}
		for _, node := range to {
			d.put(node, file, string(data))
		}
	}
}

func (d *driven) podNetwork(cidr string) {
	d.t.Helper()
	if err := d.lab.PodNetwork(d.t.Context(), cidr); err != nil {
		d.t.Fatal(err)
	}
}

// below returns the names, each with the directory before it.
func below(dir, names string) []string {
	list := strings.Fields(names)
	for i := range list {
		list[i] = dir + "/" + list[i]
	}
	return list
}

// pkiFiles are the files that control planes share.
const pkiFiles = "ca.crt ca.key front-proxy-ca.crt front-proxy-ca.key sa.pub sa.key etcd/ca.crt etcd/ca.key"

const driverKubectl = "kubectl --kubeconfig=/etc/kubernetes/admin.conf "

// kind makes the calls of kind v0.32 (pkg/build/nodeimage, pkg/cluster/internal/create,
// images/base).
func kind(d *driven) {
	const config = "/kind/kubeadm.conf"
	// Building the node image: an image per line, and nothing else.
	images := strings.Split(d.on("cp-1", "kubeadm config images list --kubernetes-version "+d.lab.Versions().Kubernetes), "\n")
	if len(images) != 7 {
		d.t.Errorf("images %q", images)
	}
	// One file for init and join.
	for _, n := range d.lab.Nodes() {
		controlPlane := ""
		if n.Role() == nodes.ControlPlane {
			controlPlane = "controlPlane:\n  localAPIEndpoint:\n    advertiseAddress: \"ADDRESS\"\n    bindPort: 6443\n"
		}
		if n.Role() != nodes.LoadBalancer {
			address := n.Address().String()
			d.put(n.Name(), config, d.file("kind.yaml", "NODE", n.Name(), "CONTROLPLANE", strings.ReplaceAll(controlPlane, "ADDRESS", address), "ADDRESS", address))
		}
	}
	d.on("cp-1", "kubeadm init --config="+config+" --skip-token-print --v=6")
	d.copy(append(below("/etc/kubernetes/pki", pkiFiles), "/etc/kubernetes/admin.conf"), "cp-2", "cp-3")
	// kind takes the kubeconfig: it has exactly one cluster, user and context.
	if names := d.on("cp-1", driverKubectl+`config view -o jsonpath="{.clusters[*].name}|{.users[*].name}|{.contexts[*].name}"`); len(strings.Fields(names)) != 1 {
		d.t.Errorf("admin.conf has %s", names)
	}
	d.podNetwork(podCIDR)
	for _, node := range []string{"cp-2", "cp-3", "worker-1"} {
		d.on(node, "kubeadm join --config "+config+" --v=6")
	}
	d.ready(4)
	if list := d.on("cp-1", driverKubectl+"get nodes --selector=node-role.kubernetes.io/control-plane --no-headers"); strings.Count(list, "\n") != 2 {
		d.t.Errorf("control planes:\n%s", list)
	}
	// A cluster of one node: this taint and this label must be there.
	d.on("cp-1", driverKubectl+"taint nodes cp-1 node-role.kubernetes.io/control-plane- | grep untainted")
	d.on("cp-1", driverKubectl+"label nodes cp-1 node.kubernetes.io/exclude-from-external-load-balancers- | grep unlabeled")
	// The container has another address after a restart: the entrypoint makes the
	// certificate again before systemd runs, and edits these files.
	d.on("cp-1", "rm /etc/kubernetes/pki/apiserver.crt /etc/kubernetes/pki/apiserver.key; unshare -m bash -c 'mount -t tmpfs none /run/systemd && kubeadm init phase certs apiserver --config "+config+"' && test -s /etc/kubernetes/pki/apiserver.crt")
	d.on("cp-1", "ls /etc/kubernetes/manifests/{etcd,kube-apiserver,kube-controller-manager,kube-scheduler}.yaml /etc/kubernetes/{controller-manager,scheduler,kubelet}.conf /var/lib/kubelet/kubeadm-flags.env")
}

// ready waits until the number of nodes is Ready.
func (d *driven) ready(count int) {
	d.t.Helper()
	eventually(d.t, 2*time.Minute, "all nodes to be Ready", func() (bool, string) {
		list := run(d.t, d.lab.Node("cp-1"), "bash", "-c", driverKubectl+"get nodes --no-headers").stdout
		return strings.Count(list, " Ready ") == count, list
	})
}

// minikube makes the calls of minikube (pkg/minikube/bootstrapper/kubeadm,
// pkg/minikube/node).
func minikube(d *driven) {
	const dir, config = "/var/lib/minikube/", "/var/tmp/minikube/kubeadm.yaml"
	const ignored = "DirAvailable--etc-kubernetes-manifests,DirAvailable--var-lib-minikube,DirAvailable--var-lib-minikube-etcd,FileAvailable--etc-kubernetes-manifests-kube-scheduler.yaml,FileAvailable--etc-kubernetes-manifests-kube-apiserver.yaml,FileAvailable--etc-kubernetes-manifests-kube-controller-manager.yaml,FileAvailable--etc-kubernetes-manifests-etcd.yaml,Port-10250,Swap,NumCPU,Mem,SystemVerification,FileContent--proc-sys-net-bridge-bridge-nf-call-iptables"
	bin := dir + "binaries/" + d.lab.Versions().Kubernetes
	kubeadm := `env PATH="` + bin + `:$PATH" kubeadm`
	address := d.lab.Node("cp-1").Address().String()
	prepare := func(node string) {
		n := d.lab.Node(node)
		d.on(node, "mkdir -p "+bin+" /var/tmp/minikube; ln -sf /usr/bin/kubelet /usr/bin/kubectl "+bin+"; ln -sf /opt/hactl/hactl "+bin+"/kubeadm; echo '"+address+" control-plane.minikube.internal' >> /etc/hosts")
		d.put(node, "/etc/systemd/system/kubelet.service.d/10-kubeadm.conf", "[Unit]\nWants=containerd.service\n[Service]\nExecStart=\nExecStart="+bin+"/kubelet --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf --config=/var/lib/kubelet/config.yaml --hostname-override="+node+" --kubeconfig=/etc/kubernetes/kubelet.conf --node-ip="+n.Address().String()+" --config-dir=/etc/hactl-lab/kubelet.conf.d\n")
		d.on(node, "systemctl daemon-reload; systemctl start kubelet || true")
	}
	prepare("cp-1")
	// minikube's own CA, and a serving certificate that is also an administrator's.
	d.on("cp-1", `mkdir -p /var/lib/minikube/certs && cd /var/lib/minikube/certs
printf '[req]\ndistinguished_name=d\nprompt=no\nx509_extensions=v\n[d]\nCN=minikubeCA\n[v]\nbasicConstraints=critical,CA:TRUE\nkeyUsage=critical,digitalSignature,keyEncipherment,keyCertSign\nextendedKeyUsage=clientAuth,serverAuth\n' > /tmp/ca
openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -config /tmp/ca -keyout ca.pem -out ca.crt && openssl rsa -in ca.pem -traditional -out ca.key && rm ca.pem`)
	d.minikubeCertificate("cp-1")
	d.put("cp-1", dir+"kubeconfig", `apiVersion: v1
kind: Config
current-context: mk
clusters: [{name: mk, cluster: {certificate-authority: /var/lib/minikube/certs/ca.crt, server: "https://localhost:8443"}}]
contexts: [{name: mk, context: {cluster: mk, user: mk}}]
users: [{name: mk, user: {client-certificate: /var/lib/minikube/certs/apiserver.crt, client-key: /var/lib/minikube/certs/apiserver.key}}]
`)
	d.put("cp-1", config, d.file("minikube.yaml", "ADDRESS", address))
	// minikube shows its steps by these marks, in this order.
	printed := d.on("cp-1", kubeadm+" init --config "+config+"  --ignore-preflight-errors="+ignored)
	rest := printed
	for _, mark := range []string{"[certs]", "[control-plane]", "[bootstrap-token]"} {
		var found bool
		if _, rest, found = strings.Cut(rest, mark); !found {
			d.t.Errorf("%s is missing, or is not in its place\n%s", mark, printed)
		}
	}
	admin := "kubectl --kubeconfig=" + dir + "kubeconfig "
	d.on("cp-1", admin+"create clusterrolebinding minikube-rbac --clusterrole=cluster-admin --serviceaccount=kube-system:default")
	d.on("cp-1", "ls /var/lib/kubelet/kubeadm-flags.env /var/lib/kubelet/config.yaml /var/lib/minikube/etcd")
	d.podNetwork(podCIDR)
	// The first "kubeadm" in the command is replaced.
	join := d.on("cp-1", kubeadm+" token create --print-join-command --ttl=0 2>/dev/null")
	if !strings.HasPrefix(join, "kubeadm join control-plane.minikube.internal:8443 --token ") || strings.Contains(join, "\n") {
		d.t.Fatalf("the join command is %q", join)
	}
	join = strings.Replace(join, "kubeadm", kubeadm, 1) + " --ignore-preflight-errors=all --cri-socket unix:///run/containerd/containerd.sock"
	prepare("worker-1")
	d.copy(below(dir+"certs", "ca.crt"), "worker-1")
	d.on("worker-1", join+" --node-name=worker-1")
	// A second control plane, with an API server's certificate of its own.
	prepare("cp-2")
	d.copy(below(dir+"certs", pkiFiles), "cp-2")
	d.minikubeCertificate("cp-2")
	d.on("cp-2", join+" --node-name=cp-2 --control-plane --apiserver-advertise-address="+d.lab.Node("cp-2").Address().String()+" --apiserver-bind-port=8443")
	d.on("cp-2", "systemctl daemon-reload && systemctl enable kubelet && systemctl start kubelet")
	// "minikube start" on a stopped cluster.
	d.on("cp-1", "systemctl stop kubelet; ctr -n k8s.io tasks ls -q | xargs -r -n1 ctr -n k8s.io tasks kill -s SIGKILL 2>/dev/null; sleep 3")
	for _, phase := range []string{"certs all", "kubeconfig all", "kubelet-start", "control-plane all", "etcd local"} {
		d.on("cp-1", kubeadm+" init phase "+phase+" --config "+config)
	}
	d.on("cp-1", "for i in $(seq 60); do curl -skf https://localhost:8443/healthz && exit 0; sleep 2; done; exit 1")
	d.on("cp-1", kubeadm+" init phase addon all --config "+config)
	// "minikube node delete" resets the node; after a failed start, the socket has no
	// scheme.
	d.on("cp-2", "KUBECONFIG="+dir+"kubeconfig "+kubeadm+" reset --force --ignore-preflight-errors=all --cri-socket=unix:///run/containerd/containerd.sock")
	if list := d.on("cp-1", memberList(dir+"certs")); strings.Contains(list, "\n") {
		d.t.Errorf("members:\n%s", list)
	}
	d.on("cp-1", kubeadm+" reset --cri-socket /run/containerd/containerd.sock --force </dev/null")
	d.on("cp-1", "! ls /var/lib/kubelet/kubeadm-flags.env /var/lib/kubelet/config.yaml")
}

// minikubeCertificate makes the serving certificate of a node, which is also that of
// an administrator. It names all control planes.
func (d *driven) minikubeCertificate(node string) {
	d.t.Helper()
	d.on(node, `cd /var/lib/minikube/certs
printf 'basicConstraints=critical,CA:FALSE\nkeyUsage=critical,digitalSignature,keyEncipherment\nextendedKeyUsage=serverAuth,clientAuth\nsubjectAltName=DNS:minikubeCA,DNS:control-plane.minikube.internal,DNS:`+node+`,DNS:kubernetes.default.svc.cluster.local,DNS:kubernetes.default.svc,DNS:kubernetes.default,DNS:kubernetes,DNS:localhost,IP:10.96.0.1,IP:127.0.0.1,IP:10.0.0.1,IP:`+d.lab.Node("cp-1").Address().String()+`,IP:`+d.lab.Node("cp-2").Address().String()+`\n' > /tmp/ext
openssl req -newkey rsa:2048 -nodes -subj /O=system:masters/CN=minikube -keyout /tmp/key -out /tmp/csr && openssl rsa -in /tmp/key -traditional -out apiserver.key
openssl x509 -req -in /tmp/csr -CA ca.crt -CAkey ca.key -set_serial 2 -days 1095 -extfile /tmp/ext -out apiserver.crt`)
}

// memberList is the command that lists etcd's members.
func memberList(certDir string) string {
	dir := certDir + "/etcd/"
	return "etcdctl --cacert " + dir + "ca.crt --cert " + dir + "healthcheck-client.crt --key " + dir + "healthcheck-client.key --endpoints https://127.0.0.1:2379 member list -w simple"
}

// clusterAPI makes the calls of Cluster API: CABPK's bootstrap data as CAPD runs it, and
// the KubeadmControlPlane.
func clusterAPI(d *driven) {
	const ignored = "SystemVerification,Swap,FileContent--proc-sys-net-bridge-bridge-nf-call-iptables"
	const done = " && echo success > /run/cluster-api/bootstrap-success.complete"
	const pki = "/etc/kubernetes/pki"
	// CABPK makes the CAs: serial number 0, path length 0.
	d.on("cp-1", `mkdir -p `+pki+`/etcd && cd `+pki+`
printf '[req]\ndistinguished_name=d\nprompt=no\nx509_extensions=v\n[d]\nCN=kubernetes\n[v]\nbasicConstraints=critical,CA:TRUE,pathlen:0\nkeyUsage=critical,digitalSignature,keyEncipherment,keyCertSign\n' > /tmp/ca
for ca in ca front-proxy-ca etcd/ca; do openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -set_serial 0 -config /tmp/ca -keyout /tmp/key -out $ca.crt && openssl rsa -in /tmp/key -traditional -out $ca.key; done
openssl genrsa -traditional -out sa.key 2048 && openssl rsa -in sa.key -pubout -out sa.pub`)
	d.copy(below(pki, pkiFiles), "cp-2", "cp-3", "cp-4")
	for _, node := range []string{"cp-1", "cp-2", "cp-3", "cp-4", "worker-1"} {
		d.on(node, "mkdir -p /run/cluster-api /run/kubeadm; [ ! -d "+pki+" ] || chmod 640 "+pki+"/*.crt")
	}
	d.put("cp-1", "/run/kubeadm/kubeadm.yaml", d.file("cluster-api.yaml"))
	d.on("cp-1", "kubeadm init --ignore-preflight-errors="+ignored+" --config /run/kubeadm/kubeadm.yaml --v 5"+done)
	d.podNetwork("192.168.0.0/16")
	// The provider makes the token.
	d.on("cp-1", driverKubectl+`-n kube-system create secret generic bootstrap-token-capi00 --type=bootstrap.kubernetes.io/token --from-literal=token-id=capi00 --from-literal=token-secret=0123456789abcdef --from-literal=expiration=$(date -u -d '+30 min' +%FT%TZ) --from-literal=usage-bootstrap-signing=true --from-literal=usage-bootstrap-authentication=true --from-literal=auth-extra-groups=system:bootstrappers:kubeadm:default-node-token`)
	hash := d.on("cp-1", "openssl x509 -in "+pki+"/ca.crt -pubkey -noout | openssl pkey -pubin -outform der | sha256sum | cut -d' ' -f1")
	join := func(node string) {
		controlPlane := ""
		if d.lab.Node(node).Role() == nodes.ControlPlane {
			controlPlane = "controlPlane:\n  localAPIEndpoint: {}\n"
		}
		d.put(node, "/run/kubeadm/kubeadm-join-config.yaml", d.file("cluster-api-join.yaml", "CONTROLPLANE", controlPlane, "HASH", hash))
		d.on(node, "kubeadm join --ignore-preflight-errors="+ignored+" --config /run/kubeadm/kubeadm-join-config.yaml "+done)
	}
	for _, node := range []string{"cp-2", "cp-3", "worker-1"} {
		join(node)
	}
	// What the KubeadmControlPlane reads.
	if list := d.on("cp-1", driverKubectl+"get nodes -l node-role.kubernetes.io/control-plane= --no-headers"); strings.Count(list, "\n") != 2 {
		d.t.Errorf("control planes:\n%s", list)
	}
	d.on("cp-1", driverKubectl+"get node cp-2 -o jsonpath='{.spec.taints[*].key}' | grep node-role.kubernetes.io/control-plane")
	for _, component := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler", "etcd"} {
		eventually(d.t, time.Minute, "the pod of "+component, func() (bool, string) {
			o := run(d.t, d.lab.Node("cp-1"), "bash", "-c", driverKubectl+"-n kube-system get pod "+component+"-cp-2")
			return o.code == 0, o.stderr
		})
	}
	members := d.on("cp-1", memberList(pki))
	for _, node := range []string{"cp-1", "cp-2", "cp-3"} {
		if !strings.Contains(members, "started, "+node+", ") || strings.Contains(members, "true") {
			d.t.Errorf("the member of %s is missing, or is a learner:\n%s", node, members)
		}
	}
	d.on("cp-1", "curl -skv https://127.0.0.1:6443/ 2>&1 | grep CN=kube-apiserver")
	d.on("cp-1", driverKubectl+"get clusterrolebinding kubeadm:apiserver-kubelet-client")
	d.on("cp-1", driverKubectl+"-n kube-system get cm kubeadm-config -o jsonpath='{.data.ClusterConfiguration}' | tee /root/cluster | grep -x 'apiVersion: kubeadm.k8s.io/v1beta4'")
	// A rollout replaces etcd.local of the stored configuration before the new node
	// joins.
	d.on("cp-1", `sed '/^etcd:/,/^[a-z]/{/^etcd:/!{/^ /d}}' /root/cluster | sed 's/^etcd:.*/etcd:\n  local:\n    dataDir: ""/' > /root/replaced && grep -A2 ^etcd: /root/replaced && `+
		driverKubectl+"-n kube-system create cm kubeadm-config --from-file=ClusterConfiguration=/root/replaced --dry-run=client -o yaml | "+driverKubectl+"replace -f -")
	join("cp-4")
	// Scale down: the member is removed over etcd's API, and the machine is deleted.
	etcdctl := strings.TrimSuffix(memberList(pki), "member list -w simple")
	// etcd refuses until its members have been connected for 5 s. The KubeadmControlPlane tries again, too.
	eventually(d.t, 30*time.Second, "the removal of cp-1's member", func() (bool, string) {
		o := run(d.t, d.lab.Node("cp-4"), "bash", "-c", etcdctl+"member remove $("+memberList(pki)+" | sed -n 's/, started, cp-1,.*//p')")
		return o.code == 0, o.stderr
	})
	if err := d.lab.Node("cp-1").PowerOff(d.t.Context()); err != nil {
		d.t.Fatal(err)
	}
	eventually(d.t, 2*time.Minute, "the API of the others", func() (bool, string) {
		o := run(d.t, d.lab.Node("cp-4"), "bash", "-c", driverKubectl+"delete node cp-1 --ignore-not-found && "+driverKubectl+"get --raw /readyz")
		return o.code == 0, o.stderr
	})
	// All members have the same limit of learners.
	limits := map[string]bool{}
	for _, node := range []string{"cp-2", "cp-3", "cp-4"} {
		limits[d.on(node, "grep -o -- '--max-learners=.*' /etc/kubernetes/manifests/etcd.yaml || echo none")] = true
	}
	if len(limits) != 1 {
		d.t.Errorf("limits of learners: %v", limits)
	}
}
