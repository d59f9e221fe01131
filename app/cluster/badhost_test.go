package cluster_test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func TestOneBadWorkerBlocksNoRescue(t *testing.T) {
	for name, spoil := range map[string]func(*site, *clustertest.Machine){
		"HostKey": func(_ *site, m *clustertest.Machine) { m.LoginError = errHostKey },
		"FullDisk": func(_ *site, m *clustertest.Machine) {
			m.DiskFull, m.Disk[nodeinfo.InstallPath] = true, "another build"
		},
		"Busy":         func(_ *site, m *clustertest.Machine) { m.Busy = "hactl upgrade node" },
		"NoFacts":      func(s *site, m *clustertest.Machine) { s.failOn(m.Hostname, "node facts", errors.New("out of memory")) },
		"OtherCluster": func(_ *site, m *clustertest.Machine) { m.CACertHash = "sha256:other" },
		"OtherEtcd":    func(_ *site, m *clustertest.Machine) { m.Etcd.ClusterID = "other" },
		"OtherName":    func(_ *site, m *clustertest.Machine) { m.NodeName = "other" },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				s.apply().exits(0)
				spoil(s, s.Machines["worker-1"])
				status, err := cluster.Status(s.Context(), s.input())
				noError(t, err)
				equal(s, "nodes in the status", 4, len(status.Cluster.Nodes.Items))
				s.diagnose().lacks("--lost", "node remove")
				s.repair().exits(1).lacks("--lost", "node remove")
				collected, err := cluster.Support(s.Context(), s.input(), filepath.Join(s.dir, "support"))
				noError(t, err)
				equal(s, "control planes in the archive", []string{"cp-1", "cp-2", "cp-3"}, collected.Hosts[:3])
				s.saw(cluster.Renew(s.Context(), s.input(), "all")).exits(1, "skipped: worker-1").ran("cp-3: certs renew all")
				s.wipe("cp-1")
				s.wipe("cp-2")
				s.recover(cluster.Snapshot{}).ran("cp-3: recover --yes", "cp-2: join")
				equal(s, "members that may fail", 1, s.MayFail())
			})
		})
	}
}

func TestHostIsRemovedWithoutContact(t *testing.T) {
	for example, names := range map[string][]string{"stacked": {"worker-1", "cp-2"}, "external-etcd": {"etcd-3"}} {
		for _, name := range names {
			simulate(t, example, func(s *site) {
				s.apply().exits(0)
				m := s.Machines[name]
				m.LoginError = errHostKey
				s.apply().exits(1, name+" cannot be used", "ssh-keygen -R", "--lost "+name).unchanged()
				s.markAbsent(name)
				m.Logins, s.in.Lost = 0, []string{name}
				s.apply().exits(0, name+" may still run")
				equal(s, "logins", 0, m.Logins)
				equal(s, "it is listed", false, s.Nodes[name] != nil || s.Members[name])
				s.in.Lost = nil
				s.apply().exits(0, "Nothing to do.")
			})
		}
	}
}

func TestLostDoesNotRemoveANodeAtAnotherAddress(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.edit("10.0.0.21", "10.0.0.29, absent: true")
		s.in.Lost = []string{"worker-1"}
		s.apply().exits(5, "is Ready, and has the address 10.0.0.21").unchanged()
	})
}

func TestWrongCredentialsAreTriedTwice(t *testing.T) {
	denied := faults.CodePreflight.Fault("the SSH login was refused", remote.Denied(errors.New("permission denied")), "load your key")
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(20)
		s.input()
		for _, m := range s.Machines {
			m.LoginError = denied
		}
		s.apply().exits(3, "cp-1, cp-2: the SSH login was refused", "not tried", "load your key")
		logins := 0
		for _, m := range s.Machines {
			logins, m.LoginError = logins+m.Logins, nil
		}
		equal(s, "logins", 2, logins)

		s.apply().exits(0)
		s.Machines["cp-1"].LoginError = denied
		s.add("new", "worker")
		s.apply().exits(1, "cp-1 cannot be used").ran("new: join")
	})
}

func TestNodeBinaryOfAnotherVersion(t *testing.T) {
	simulate(t, "single", func(s *site) {
		in := s.input()
		own := in.Access.Binary
		in.Access.Binary = func(arch string) (fleet.Binary, error) {
			b, err := own(arch)
			b.Named = "hactl-linux"
			return b, err
		}
		for version, code := range map[string]faults.Code{"v1.1.9": faults.CodeUsage, ownVersion: 0} {
			s.Machines["cp-1"].Disk[clustertest.VersionFile] = version
			o := s.saw(cluster.Plan(s.Context(), in)).exits(code)
			equal(s, "the versions are named", code != 0, strings.Contains(o.text, "is hactl v1.1.9, but this is "+ownVersion))
		}
	})
}
