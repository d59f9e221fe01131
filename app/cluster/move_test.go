package cluster_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/release"
)

var newEtcdHosts = []string{"etcd-1", "etcd-2", "etcd-3"}

// createStacked also gives the control planes the CA of their etcd.
func (s *site) createStacked() {
	s.apply().exits(0)
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		s.Machines[name].Disk["/etc/kubernetes/pki/etcd/ca.crt"], s.Machines[name].Disk["/etc/kubernetes/pki/etcd/ca.key"] = "CA", "key"
	}
	for _, name := range newEtcdHosts {
		s.add(name, "etcd")
	}
}

func (s *site) hasEtcd(members string) {
	s.apply().exits(0).unchanged()
	equal(s, "members", members, keys(s.Members))
	equal(s, "external", strings.HasPrefix(members, "etcd"), s.Config.Etcd.External != nil)
}

func (s *site) retireEtcdHosts() {
	for _, name := range newEtcdHosts {
		s.markAbsent(name)
	}
}

func TestEtcdMovesOutAndBack(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createStacked()
		s.apply().exits(0).ran("cp-1: apply --config - --move-etcd", "cp-3: node refresh", "cp-1: etcd move out")
		s.hasEtcd("etcd-1 etcd-2 etcd-3")
		equal(s, "the key on a control plane, for its renewal timer", "key", s.Machines["cp-2"].Disk["/etc/kubernetes/pki/etcd/ca.key"])
		s.retireEtcdHosts()
		s.apply().exits(0).ran("cp-3: etcd move in", "cp-1: apply --config - --move-etcd", "cp-3: node refresh", "cp-1: node remove etcd-1")
		s.hasEtcd("cp-1 cp-2 cp-3")
	})
}

func TestMoveContinuesOrTurnsBack(t *testing.T) {
	for _, stop := range []string{"etcd-2: etcd join", "cp-1: apply", "cp-3: node refresh", "cp-1: etcd move out", "cp-3: etcd move out"} {
		for _, back := range []bool{false, true} {
			t.Run(fmt.Sprint(stop, back), func(t *testing.T) {
				simulate(t, "stacked", func(s *site) {
					s.createStacked()
					host, command, _ := strings.Cut(stop, ": ")
					s.Before = func(m *clustertest.Machine, line string) error {
						if m.Hostname == host && strings.Contains(line, command) {
							return errors.New("stopped")
						}
						return nil
					}
					s.apply().exits(1, "stopped")
					want := "etcd-1 etcd-2 etcd-3"
					if s.Before = nil; back {
						s.retireEtcdHosts()
						want = "cp-1 cp-2 cp-3"
					}
					s.apply().exits(0)
					s.hasEtcd(want)
				})
			})
		}
	}
}

func TestFileFromBeforeAMoveDoesNotUndoIt(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		before := s.file
		s.createStacked()
		s.apply().exits(0)
		s.file = before
		s.edit("controlPlaneEndpoint:", "etcd: {local: {imageTag: 3.7.3-0}}\ncontrolPlaneEndpoint:")
		s.apply().exits(5, "from before a move").unchanged()
	})
}

func TestMoveComesAlone(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createStacked()
		s.add("cp-4", "control-plane")
		s.apply().exits(5, "etcd moves only while", "cp-4").unchanged()
	})
}

func TestEtcdHostsFollowKubernetes(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.edit("v1.37.1", "v1.33.4")
		s.apply().exits(0)
		for _, name := range []string{"etcd-1", "etcd-2", "etcd-3"} {
			s.Machines[name].EtcdVersion = "3.5.21"
		}
		s.edit("v1.33.4", "v1.37.1")
		s.in.NoSnapshot, s.Unpublished = true, []string{"3.5.37", "3.6.18"}
		s.apply().exits(0).ran("etcd-3: etcd upgrade 3.5.37 --fallback 3.5.32", "etcd-3: etcd upgrade 3.6.18 --fallback 3.6.5",
			"cp-1: upgrade apply v1.34.3", "etcd-3: etcd upgrade 3.6.18 --fallback 3.6.16", "etcd-3: etcd upgrade 3.7.5 --fallback 3.7.0",
			"cp-1: upgrade apply v1.37.1")
		equal(s, "etcd", "3.7.5", s.Machines["etcd-1"].EtcdVersion)
		s.apply().exits(0).unchanged()
	})
}

func TestEtcdHostsTakeTheNamedVersion(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.edit("kind: Hosts\n", "kind: Hosts\nsoftware: {etcd: 3.7.3}\n")
		s.apply().exits(0)
		equal(s, "etcd", "3.7.3", s.Machines["etcd-2"].EtcdVersion)
		s.edit("3.7.3", "3.6.16")
		s.apply().exits(5, "cannot go back a minor version").unchanged()
		s.edit("3.6.16", "3.7.2")
		s.apply().exits(5, "--allow-downgrade").unchanged()
		s.in.AllowDowngrade = true
		s.apply().exits(0).ran("etcd-3: etcd upgrade 3.7.2")
		s.edit("software: {etcd: 3.7.2}\n", "")
		s.apply().exits(0).unchanged()
		s.add("etcd-4", "etcd")
		s.apply().exits(0)
		equal(s, "etcd of a newcomer", "3.7.2", s.Machines["etcd-4"].EtcdVersion)
	})
}

func TestExamplesNameTheNewestPatchAndNoEtcd(t *testing.T) {
	files, err := filepath.Glob("../../docs/examples/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	made, err := cluster.New(cluster.NewInput{Hosts: []string{"10.0.0.11"}})
	if err != nil {
		t.Fatal(err)
	}
	texts := map[string]string{"cluster new": made.Config}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		texts[file] = string(data)
	}
	for name, text := range texts {
		s, err := spec.Load(name, ".", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		if s.PinEtcd(&s.Cluster); s.Cluster.ChoosesEtcd() || s.Cluster.Version != release.Default().NewestPatch() {
			t.Errorf("%s has %s, and etcd %s", name, s.Cluster.Version, s.Cluster.EtcdTag())
		}
	}
}
