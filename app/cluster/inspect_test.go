package cluster_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
)

func TestImportedFileOnlyInstallsHactl(t *testing.T) {
	for _, example := range []string{"stacked", "external-etcd"} {
		simulate(t, example, func(s *site) {
			s.apply().exits(0)
			for _, m := range s.Machines {
				clear(m.Disk)
			}
			s.IsForeign = true
			s.Machines["cp-2"].Disk[clustertest.DiffFile] = "-    - --audit-log-maxage=7"
			r, err := cluster.Import(s.Context(), s.input().Access, "10.0.0.12", cluster.SSHOptions{})
			if err != nil || len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0], "--audit-log-maxage") {
				s.Fatalf("want one warning about the flag: %+v, %v", r, err)
			}
			s.file = r.Config
			s.apply().exits(0, "Done").unchanged()
			equal(s, "files", "/usr/local/bin/hactl", keys(filesOf(s.Machines["worker-1"])))
		})
	}
}

func TestSlowClusterGetsMoreTime(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.Slow = true
		s.apply().exits(0)
		r, err := cluster.Status(s.Context(), s.input())
		equal(s, "error", nil, err)
		equal(s, "healthy", true, r.Healthy)
	})
}

func TestSlowMemberGetsMoreTime(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Before = func(_ *clustertest.Machine, line string) error {
			if strings.HasPrefix(line, "hactl status") {
				s.Machines["cp-2"].MemberDown = !strings.Contains(line, "--timeout")
			}
			return nil
		}
		r, err := cluster.Status(s.Context(), s.input())
		noError(s, err)
		equal(s, "members that may fail", 1, r.Cluster.Etcd.MayFail)
	})
}

func TestStatusCoversEveryRole(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		check := func(want string) {
			r, err := cluster.Status(s.Context(), s.input())
			equal(s, "error", nil, err)
			got := ""
			for _, h := range r.Hosts {
				if h.Problem != "" {
					got += h.Name + " "
				}
			}
			equal(s, "hosts with problems", want, got)
			equal(s, "healthy", want == "", r.Healthy)
		}
		check("")
		s.Machines["lb-2"].LoadBalancer.Running = false
		check("lb-2 ")
		s.Machines["cp-1"].Off = true
		s.wipe("etcd-1")
		check("cp-1 etcd-1 lb-2 ")
	})
}

func TestKubeconfigCannotRunPrograms(t *testing.T) {
	for user, valid := range map[string]bool{"token: a": true, "exec: {command: sh}": false, "tokenFile: /a": false} {
		simulate(t, "stacked", func(s *site) {
			in := s.input()
			s.Machines["cp-1"].Off = true
			s.Machines["cp-2"].Disk[clustertest.KubeconfigFile] = "users: [{name: a, user: {" + user + "}}]"
			_, err := cluster.Kubeconfig(s.Context(), in, cluster.User{Name: "a", Groups: []string{"b"}})
			equal(s, user+" is accepted", valid, err == nil)
		})
	}
}
