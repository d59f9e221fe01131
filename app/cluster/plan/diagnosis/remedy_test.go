package diagnosis_test

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app/cluster/plan/diagnosis"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

func TestDamagedMemberIsRebuiltOnlyFromAQuorum(t *testing.T) {
	const bringBack = "bring etcd-3 back, and repair again"
	spoil := func(d *diagnosis.Diagnosis, hosts ...string) {
		for _, name := range hosts {
			d.Hosts[name].Damage = []nodeinfo.Damage{{Kind: nodeinfo.KindEtcdData, Remedies: []nodeinfo.Remedy{nodeinfo.Rebuild}}}
		}
	}
	for _, c := range []struct {
		reason    string
		situation func(*diagnosis.Diagnosis)
		// fixes take the place of the remedy.
		fixes []string
	}{
		{"two of three are intact", func(d *diagnosis.Diagnosis) { spoil(d, "etcd-1") }, nil},
		{"one is", func(d *diagnosis.Diagnosis) { spoil(d, "etcd-1", "etcd-2") }, []string{"hactl cluster recover"}},
		{"none is", func(d *diagnosis.Diagnosis) { spoil(d, "etcd-1", "etcd-2", "etcd-3") }, []string{"hactl cluster recover --snapshot FILE"}},
		{"another is silent", func(d *diagnosis.Diagnosis) {
			spoil(d, "etcd-1")
			delete(d.Hosts, "etcd-3")
		}, []string{bringBack, "if that cannot be done: hactl cluster recover --lost etcd-3"}},
		{"a host that answers over SSH is not given up", func(d *diagnosis.Diagnosis) {
			spoil(d, "etcd-1")
			delete(d.Hosts, "etcd-3")
			d.Answers = func(string) bool { return true }
		}, []string{bringBack}},
		{"the silent host's member still votes", func(d *diagnosis.Diagnosis) {
			spoil(d, "etcd-1")
			delete(d.Hosts, "etcd-3")
			listNodes(d, func(map[string]health.Node) {})
		}, nil},
		{"one of two stacked members is intact", func(d *diagnosis.Diagnosis) {
			d.Spec.Hosts = slices.DeleteFunc(d.Spec.Hosts, func(h spec.Host) bool { return h.Role == spec.Etcd })
			spoil(d, "cp-1")
		}, []string{"hactl cluster recover"}},
	} {
		d := intact(t)
		c.situation(d)
		got := d.Damage()[0]
		if diff := cmp.Diff(c.fixes, got.Fix.Texts()); diff != "" || (len(got.Remedies) > 0) != (c.fixes == nil) {
			t.Errorf("%s: the remedies are %q; fixes (-want +got):\n%s", c.reason, got.Remedies, diff)
		}
	}
}

func TestWhatAHostReportsIsNotAlwaysDamage(t *testing.T) {
	for _, c := range []struct {
		reason, host string
		situation    func(*nodeinfo.Facts)
		counts       bool
	}{
		{"a worker of this cluster", "worker-1", func(f *nodeinfo.Facts) { f.CACertHash = "ours" }, true},
		{"a worker of another one", "worker-1", func(f *nodeinfo.Facts) { f.CACertHash = "theirs" }, false},
		{"a command is changing the host", "cp-2", func(f *nodeinfo.Facts) { f.Busy = "hactl upgrade node" }, false},
		{"another host has the file", "cp-2", func(f *nodeinfo.Facts) { f.Damage[0].Doubtful = true }, true},
		{"no host has it, as with an external CA", "cp-2", func(f *nodeinfo.Facts) {
			f.Damage[0].Doubtful, f.Damage[0].Thing = true, "/etc/kubernetes/pki/front-proxy-ca.key"
		}, false},
		{"a load balancer with wrong servers", "lb-1", func(f *nodeinfo.Facts) {
			f.LoadBalancer = nodeinfo.LoadBalancer{Installed: true, Enabled: true, Servers: []string{"old=10.9.0.11:6443"}}
		}, true},
		{"one that was switched off for good", "lb-1", func(f *nodeinfo.Facts) {
			f.LoadBalancer = nodeinfo.LoadBalancer{Installed: true, Servers: []string{"old=10.9.0.11:6443"}}
		}, false},
	} {
		d := intact(t)
		d.Hosts["cp-1"].CACertHash = "ours"
		d.Hosts[c.host].Damage = []nodeinfo.Damage{{Thing: caCert, Condition: nodeinfo.Missing}}
		c.situation(d.Hosts[c.host])
		if got := d.Damage(); (len(got) > 0) != c.counts {
			t.Errorf("%s: got %+v", c.reason, got)
		}
	}
}
