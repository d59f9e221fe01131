package diagnosis_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app/cluster/plan/diagnosis"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

const file = `apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.37.1
controlPlaneEndpoint: 10.0.0.100:6443
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
hosts:
- {name: etcd-1, address: 10.0.0.31, role: etcd}
- {name: etcd-2, address: 10.0.0.32, role: etcd}
- {name: etcd-3, address: 10.0.0.33, role: etcd}
- {name: lb-1, address: 10.0.0.98, role: load-balancer}
- {name: cp-1, address: 10.0.0.11, role: control-plane}
- {name: cp-2, address: 10.0.0.12, role: control-plane}
- {name: worker-1, address: 10.0.0.21}
`

const (
	caCert     = "/etc/kubernetes/pki/ca.crt"
	caKey      = "/etc/kubernetes/pki/ca.key"
	etcdCACert = "/etc/kubernetes/pki/etcd/ca.crt"
	etcdCAKey  = "/etc/kubernetes/pki/etcd/ca.key"
)

// intact returns the diagnosis of the file's cluster while no host reports damage.
func intact(t *testing.T) *diagnosis.Diagnosis {
	t.Helper()
	s, err := spec.Load("cluster.yaml", ".", []byte(file))
	if err != nil {
		t.Fatal(err)
	}
	d := &diagnosis.Diagnosis{Spec: s, Hosts: map[string]*nodeinfo.Facts{}}
	for _, h := range s.Hosts {
		f := &nodeinfo.Facts{Role: nodeinfo.Role(h.Role), Addresses: []string{h.Address.String()}, Time: time.Unix(1e9, 0)}
		switch h.Role {
		case spec.LoadBalancer:
			f.Role = nodeinfo.None
		case spec.Etcd:
			f.Shared = []string{etcdCACert, etcdCAKey}
		case spec.ControlPlane:
			f.Shared, f.APIServerVersion = []string{caCert, caKey, etcdCACert}, "v1.37.1"
		}
		d.Hosts[h.Name] = f
	}
	return d
}

// only returns the single damage of a cluster.
func only(t *testing.T, d *diagnosis.Diagnosis) nodeinfo.Damage {
	t.Helper()
	list := d.Damage()
	if len(list) != 1 {
		t.Fatalf("want one damage, got %+v", list)
	}
	return list[0]
}

func TestAddonThatTheFileRulesOutIsNoDamage(t *testing.T) {
	for _, c := range []struct {
		reason string
		edit   func(*spec.Spec)
		want   []string
	}{
		{"all are wanted", func(*spec.Spec) {}, []string{"coredns", "kube-proxy", "flannel"}},
		{"DNS is disabled", func(s *spec.Spec) { s.Cluster.DNS.Disabled = true }, []string{"kube-proxy", "flannel"}},
		{"the proxy is disabled", func(s *spec.Spec) { s.Cluster.ProxyDisabled = true }, []string{"coredns", "flannel"}},
		{"a chart is the pod network", func(s *spec.Spec) { s.NetworkCharts = 1 }, []string{"coredns", "kube-proxy"}},
	} {
		d := intact(t)
		c.edit(d.Spec)
		for _, addon := range []string{"coredns", "kube-proxy", "flannel"} {
			d.Objects = append(d.Objects, nodeinfo.Damage{Addon: addon, Condition: nodeinfo.Missing})
		}
		var got []string
		for _, damage := range d.Damage() {
			got = append(got, damage.Addon)
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.reason, diff)
		}
	}
}

func TestWrongClockIsSetBeforeACertificateIsReplaced(t *testing.T) {
	for ahead, isToBlame := range map[time.Duration]bool{time.Minute: false, 400 * 24 * time.Hour: true} {
		d := intact(t)
		worker := d.Hosts["worker-1"]
		worker.Time = worker.Time.Add(ahead)
		worker.Damage = []nodeinfo.Damage{{Thing: "kubelet.conf", Condition: nodeinfo.Expired, Remedies: []nodeinfo.Remedy{nodeinfo.Lend}}}
		got := only(t, d)
		setsClock := strings.Contains(fmt.Sprint(got.Fix.Texts()), "hactl cluster ssh worker-1 -- timedatectl")
		if setsClock != isToBlame || (len(got.Remedies) == 0) != isToBlame {
			t.Errorf("%s ahead: remedies %q, fixes %q", ahead, got.Remedies, got.Fix.Texts())
		}
	}
}

func TestHostGetsOnlyTheSharedFilesOfItsRole(t *testing.T) {
	for _, c := range []struct {
		host, file string
		copied     bool
	}{
		{"cp-1", caKey, true},
		{"etcd-1", etcdCACert, true},
		{"etcd-1", etcdCAKey, true},
		{"etcd-1", caKey, false},
		{"worker-1", caCert, true},
		{"worker-1", caKey, false},
		{"lb-1", caCert, false},
	} {
		d := intact(t)
		d.Hosts[c.host].Damage = []nodeinfo.Damage{{Thing: c.file, Condition: nodeinfo.Missing, Remedies: []nodeinfo.Remedy{nodeinfo.Copy}}}
		if got := only(t, d).Remedies; (len(got) > 0) != c.copied {
			t.Errorf("%s lacks %s, and is offered %q", c.host, c.file, got)
		}
	}
}

func TestSkewIsBlamedOnlyOnKnownVersions(t *testing.T) {
	for _, c := range []struct {
		reason, kubelet, first, second, want string
	}{
		{"too new", "v1.37.1", "v1.35.4", "v1.35.4", "the kubelet v1.37.1 is newer than the control plane's v1.35.4"},
		{"too old", "v1.33.1", "v1.37.1", "v1.37.1", "the kubelet v1.33.1 is too old for the control plane's v1.37.1"},
		{"one server is enough to tell", "v1.37.1", "v1.35.4", "", "is newer than the control plane's v1.35.4"},
		{"it fits one of them", "v1.37.1", "v1.36.5", "v1.37.1", "its log"},
		{"no server tells", "v1.37.1", "", "", "its log"},
		{"the kubelet does not tell", "a greeting", "v1.37.1", "v1.37.1", "its log"},
	} {
		d := intact(t)
		d.Hosts["cp-1"].APIServerVersion, d.Hosts["cp-2"].APIServerVersion = c.first, c.second
		d.Hosts["worker-1"].Kubelet.Installed = c.kubelet
		d.Hosts["worker-1"].Damage = []nodeinfo.Damage{{Thing: "kubelet.service", Condition: nodeinfo.Failing, Evidence: []string{"its log"}}}
		if got := only(t, d).Evidence; !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("%s: got %q, want %q", c.reason, got, c.want)
		}
	}
}

func TestOnlyTheSameNodeHasMoved(t *testing.T) {
	for _, c := range []struct {
		reason, name, has string
		moved             bool
	}{
		{"it has the file's address instead", "worker-1", "10.0.0.21", true},
		{"the machine is another node", "worker-9", "10.0.0.21", false},
		{"the file's address is not its own either", "worker-1", "10.0.0.77", false},
	} {
		d := intact(t)
		f := d.Hosts["worker-1"]
		f.NodeName, f.Address, f.Addresses = c.name, "10.0.0.99", []string{c.has}
		if got := fmt.Sprint(d.Damage()); strings.Contains(got, "it has moved from 10.0.0.99 to 10.0.0.21") != c.moved {
			t.Errorf("%s: got %s", c.reason, got)
		}
	}
}

// listNodes gives a diagnosis the status of a cluster with the Nodes of the file, which edit may change.
func listNodes(d *diagnosis.Diagnosis, edit func(map[string]health.Node)) {
	nodes := map[string]health.Node{"worker-1": {Address: "10.0.0.21"}}
	for _, h := range d.Spec.Present(spec.ControlPlane) {
		nodes[h.Name] = health.Node{Address: h.Address.String(), Roles: []string{"control-plane"}}
	}
	edit(nodes)
	d.Status = &health.Status{Report: &health.Report{}}
	for name, n := range nodes {
		n.Name = name
		d.Status.Nodes.Items = append(d.Status.Nodes.Items, n)
	}
}

// A repair brings back only the machines that the cluster still lists.
func TestLastResortNamesTheCommandThatJoins(t *testing.T) {
	for want, edit := range map[string]func(map[string]health.Node){
		"hactl cluster apply":  func(nodes map[string]health.Node) { delete(nodes, "cp-2") },
		"hactl cluster repair": func(nodes map[string]health.Node) { nodes["cp-2"] = health.Node{Address: "10.0.0.12"} },
	} {
		d := intact(t)
		listNodes(d, edit)
		if got := only(t, d).Fix.Texts(); !strings.HasSuffix(got[len(got)-1], want) {
			t.Errorf("got %q, want %q at the end", got, want)
		}
	}
}

func TestEmptyMachineIsDamagedOnlyIfItWasTheNode(t *testing.T) {
	for _, c := range []struct {
		reason  string
		edit    func(map[string]health.Node)
		damaged bool
	}{
		{"it was reset", func(map[string]health.Node) {}, true},
		{"it has yet to join", func(nodes map[string]health.Node) { delete(nodes, "worker-1") }, false},
		{"the Node is another machine's", func(nodes map[string]health.Node) { nodes["worker-1"] = health.Node{Address: "10.0.0.77"} }, false},
	} {
		d := intact(t)
		d.Hosts["worker-1"].Role = nodeinfo.None
		listNodes(d, c.edit)
		if got := d.Damage(); (len(got) > 0) != c.damaged {
			t.Errorf("%s: got %+v", c.reason, got)
		}
	}
}
