//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
)

// mishap is one damage. In its texts, NODE stands for the name of its victim.
type mishap struct {
	name string
	// on are the nodes among which the victim is chosen.
	on []string
	// script causes it on the victim. With byAPI, it runs on cp-1, which has an administrator's kubectl.
	script string
	byAPI  bool
	// named is what status must say.
	named string
	// advice is what repair must say if it cannot mend the damage, and follow does that on the victim.
	advice, follow string
}

var (
	threePlanes = []string{"cp-1", "cp-2", "cp-3"}
	twoWorkers  = []string{"worker-1", "worker-2"}
	fiveNodes   = slices.Concat(threePlanes, twoWorkers)
)

const (
	kubeletPEM = "/var/lib/kubelet/pki/kubelet-client-current.pem"
	// spoilEtcd overwrites both headers of a member's database.
	spoilEtcd = `stop_etcd; dd if=/dev/urandom of=/var/lib/etcd/member/snap/db bs=4k count=8 conv=notrunc; systemctl start kubelet`
)

func deleted(kind, name string) mishap {
	return mishap{
		name: "deleted " + kind + " " + name, on: []string{"cp-1"}, byAPI: true, named: name + " is missing",
		script: "kubectl -n kube-system delete " + kind + " " + name,
	}
}

func service(condition, unit string, on []string, script string) mishap {
	return mishap{name: condition + " " + unit, on: on, script: script + " " + unit, named: "NODE: " + unit + " is " + condition}
}

var (
	// The lab test gives the workers an expired certificate beforehand, because only a control plane can sign one.
	expiredKubelet = mishap{
		name: "expired kubelet certificate", on: twoWorkers, named: "NODE: " + kubeletPEM + " has expired",
		script: "cat expired.pem >" + kubeletPEM + "; systemctl restart kubelet",
	}
	leakedLeases = mishap{
		name: "leaked leases", on: twoWorkers, named: "has leases of pods that no longer exist",
		script: `cd "$(dirname "$(find /var/lib/cni /run/cni -name last_reserved_ip.0 2>/dev/null | head -1)")"
			net=$(cut -d. -f1-3 last_reserved_ip.0)
			for n in $(seq 2 254); do [ -e $net.$n ] || printf '%064x\r\neth0' $n >$net.$n; done`,
	}
	resetNode = mishap{
		name: "reset node", on: []string{"cp-3"}, named: "NODE: everything that made it a node is missing",
		script: "hactl reset --force",
	}
	lostKubeletDir = mishap{
		name: "emptied /var/lib/kubelet", on: twoWorkers, named: "NODE: /var/lib/kubelet/config.yaml is missing",
		script: "systemctl stop kubelet; find /var/lib/kubelet -mindepth 1 -maxdepth 1 ! -name pods -exec rm -r {} +; systemctl start kubelet",
	}
	noForwarding = mishap{
		name: "forwarding turned off", on: twoWorkers, named: "NODE: net.ipv4.ip_forward has the wrong setting",
		script: "echo net.ipv4.ip_forward=0 >>/etc/sysctl.conf; sysctl -p",
	}
)

// incidents are the kinds of damage that are not about one file.
var incidents = []mishap{
	expiredKubelet, leakedLeases, noForwarding, resetNode,
	service("stopped", "kubelet.service", fiveNodes, "systemctl stop"),
	service("masked", "containerd.service", twoWorkers, "systemctl mask --runtime --now"),
	service("disabled", "keepalived.service", threePlanes, "systemctl disable"),
	service("stopped", "haproxy.service", threePlanes, "systemctl stop"),
	{
		name: "failing kubelet", on: twoWorkers, named: "NODE: kubelet.service keeps failing",
		script: `sed -i 's/^KUBELET_KUBEADM_ARGS="/&--no-such-flag /' /var/lib/kubelet/kubeadm-flags.env; systemctl restart kubelet; sleep 3`,
	},
	deleted("deployment", "coredns"), deleted("daemonset", "hactl-flannel"), deleted("serviceaccount", "kube-proxy"),
	deleted("configmap", "kubeadm-config"), deleted("clusterrolebinding", "kubeadm:cluster-admins"),
	{name: "renamed host", on: twoWorkers, script: "hostname renamed", named: "NODE: the host name has the wrong setting"},
	{name: "deleted Node", on: twoWorkers, byAPI: true, script: "kubectl delete node NODE", named: "NODE: Node NODE is missing"},
	{
		name: "deleted role label", on: threePlanes, byAPI: true, named: "NODE: Node NODE lacks labels",
		script: "kubectl label node NODE node-role.kubernetes.io/control-plane-",
	},
	{name: "damaged etcd database", on: threePlanes, script: spoilEtcd, named: "NODE: the data of its etcd member in /var/lib/etcd is damaged"},
	{
		// The member keeps running: one that starts empty may get the data from a new leader by itself.
		name: "deleted etcd data", on: []string{"cp-1"}, named: "NODE: the data of its etcd member in /var/lib/etcd is missing",
		// Without the directories, etcd would exit within 30 s, and could get its data back before anyone looks.
		script: "find /var/lib/etcd/member -type f -delete",
	},
	{
		name: "rolled-back etcd member", on: []string{"cp-2", "cp-3"}, named: "NODE: the data of its etcd member in /var/lib/etcd is damaged",
		script: `stop_plane; cp -a /var/lib/etcd/member earlier; systemctl start kubelet
			timeout 90 sh -c 'until curl -sf http://127.0.0.1:2381/health; do sleep 1; done'; sleep 3
			stop_plane; rm -r /var/lib/etcd/member; mv earlier /var/lib/etcd/member; systemctl start kubelet`,
	},
	{
		name: "damaged containerd database", on: twoWorkers, named: "NODE: the database of containerd in /var/lib/containerd is damaged",
		script: `systemctl stop containerd
			dd if=/dev/urandom of=/var/lib/containerd/io.containerd.metadata.v1.bolt/meta.db bs=4k count=8 conv=notrunc
			systemctl start --no-block containerd`,
	},
	{
		name: "expired API server certificate", on: threePlanes, named: "NODE: /etc/kubernetes/pki/apiserver.crt has expired",
		script: "expired $pki/ca /CN=kube-apiserver $pki/apiserver.key >old.crt; cat old.crt >$pki/apiserver.crt",
	},
	{
		name: "dead webhook", on: []string{"cp-1"}, byAPI: true, named: "guard.example.com has no server",
		script: `kubectl create -f - <<END
{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: guard},
  webhooks: [{name: guard.example.com, sideEffects: None, admissionReviewVersions: [v1],
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: shop}}, clientConfig: {service: {namespace: default, name: guard}},
    rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]}]}
END`,
		advice: "kubectl delete validatingwebhookconfiguration guard", follow: "kubectl delete validatingwebhookconfiguration guard",
	},
}

// harm is a way to damage a file, which is FILE in its script.
type harm struct{ name, script, named string }

var (
	missingFile = harm{"missing", "rm FILE", "is missing"}
	emptyFile   = harm{"empty", "shorten FILE 0", "is empty"}
	cutFile     = harm{"cut", "shorten FILE $(($(stat -L -c %s FILE) / 3))", "is "}
	openFile    = harm{"world-writable", "chmod 666 FILE", "has the wrong mode"}
)

// nodeFiles are those of a node of stacked.yaml, with the nodes that have them.
var nodeFiles = []struct {
	on    []string
	paths string
}{
	{threePlanes, `/etc/kubernetes/pki/ca.key /etc/kubernetes/pki/sa.key /etc/kubernetes/pki/front-proxy-ca.crt /etc/kubernetes/pki/etcd/ca.key`},
	{threePlanes, `/etc/kubernetes/pki/apiserver.key /etc/kubernetes/pki/apiserver-etcd-client.crt /etc/kubernetes/pki/front-proxy-client.key`},
	{threePlanes, `/etc/kubernetes/pki/etcd/peer.crt /etc/kubernetes/pki/etcd/server.key`},
	{threePlanes, `/etc/kubernetes/admin.conf /etc/kubernetes/scheduler.conf /etc/kubernetes/controller-manager.conf`},
	{threePlanes, `/etc/kubernetes/manifests/kube-controller-manager.yaml /etc/kubernetes/manifests/kube-scheduler.yaml`},
	{threePlanes, `/etc/kubernetes/manifests/kube-apiserver.yaml /etc/kubernetes/manifests/etcd.yaml`},
	{threePlanes, `/etc/haproxy/haproxy.cfg /etc/keepalived/keepalived.conf /etc/systemd/system/hactl-lb-sync.service`},
	{threePlanes, kubeletPEM},
	{twoWorkers, kubeletPEM + ` /etc/kubernetes/kubelet.conf`},
	{twoWorkers, `/etc/kubernetes/pki/ca.crt`},
	{fiveNodes, `/var/lib/kubelet/config.yaml /var/lib/kubelet/kubeadm-flags.env`},
	{fiveNodes, `/etc/systemd/system/kubelet.service /etc/systemd/system/containerd.service /etc/containerd/config.toml`},
	{fiveNodes, `/usr/local/bin/kubelet /usr/local/bin/containerd /usr/local/bin/hactl /opt/cni/bin/bridge`},
	{twoWorkers, `/etc/cni/net.d/10-hactl-flannel.conflist`},
}

// seededDamages returns all incidents, and so many damaged files that they are count in all. Each has one victim.
func seededDamages(seed uint64, count int) []mishap {
	random := rand.New(rand.NewPCG(seed, 0))
	list := slices.Clone(incidents)
	list = append(list, mishap{
		name: "cut checkpoint", on: fiveNodes, named: "NODE: /var/lib/kubelet/cpu_manager_state is",
		script: "shorten /var/lib/kubelet/cpu_manager_state 20; systemctl restart kubelet",
	})
	for i := 0; len(list) < count; i++ {
		group := nodeFiles[i%len(nodeFiles)]
		paths := strings.Fields(group.paths)
		file := paths[random.IntN(len(paths))]
		h := []harm{missingFile, emptyFile, cutFile, openFile}[random.IntN(4)]
		list = append(list, mishap{
			name: fmt.Sprint(h.name, " ", path.Base(file)), on: group.on,
			script: strings.ReplaceAll(h.script, "FILE", file), named: "NODE: " + file + " " + h.named,
		})
	}
	random.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	for i := range list {
		list[i] = list[i].hitting(list[i].on[random.IntN(len(list[i].on))])
	}
	return list
}

// hitting returns the damage with one victim.
func (d mishap) hitting(victim string) mishap {
	d.on = []string{victim}
	d.script, d.named = strings.ReplaceAll(d.script, "NODE", victim), strings.ReplaceAll(d.named, "NODE", victim)
	return d
}

// runsOn names the node that runs the scripts.
func (d mishap) runsOn() string {
	if d.byAPI {
		return "cp-1"
	}
	return d.on[0]
}
