package cluster_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
)

func (s *site) logs(host, component string, lines int) outcome {
	var shown strings.Builder
	show := func(line string) { shown.WriteString(line + "\n") }
	if err := cluster.Logs(s.Context(), s.input(), cluster.LogOptions{Host: host, Component: component, Lines: lines}, show); err != nil {
		return s.saw(nil, err)
	}
	return outcome{site: s, text: shown.String()}
}

func TestLogsNeedNoAPI(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["cp-1"].Off, s.Machines["cp-3"].Off = true, true
		s.Machines["cp-2"].DiskFull = true
		s.logs("cp-2", "etcd", 10).exits(1, "cp-2: it has no log of etcd")

		s.Machines["cp-2"].Disk[clustertest.LogFile] = "2026-01-01T00:00:00Z stderr F lost leader\n" + strings.Repeat("x", 1<<20) + "\nthird\n"
		want := "lost leader\n" + strings.Repeat("x", 16<<10) + "\n"
		equal(s, "the log", want, s.logs("cp-2", "apiserver", 2).text)
		equal(s, "that of the first control plane that answers", want, s.logs("control-plane", "etcd", 2).text)

		s.logs("cp-9", "etcd", 10).exits(2, "no host", "cp-1, cp-2")
		s.logs("worker-1", "etcd", 10).exits(2, "no component", "kubelet")
		s.logs("cp-2", "etcd", 0).exits(2, "--lines")
	})
}

func TestCommandOnAHostHasItsOutputAndExitCode(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		var out strings.Builder
		s.Machines["worker-1"].Disk["/etc/motd"] = "hello"
		code, err := cluster.RunOn(s.Context(), s.input(), "worker-1", []string{"cat", "/etc/motd"}, cluster.Streams{Out: &out})
		if code != 0 || err != nil || out.String() != "hello" {
			t.Errorf("got %q, %d, %v", out.String(), code, err)
		}
		code, err = cluster.RunOn(s.Context(), s.input(), "worker-1", []string{"cat", "/none"}, cluster.Streams{Out: &out})
		if code != 1 || err != nil {
			t.Errorf("the command's exit code is lost: %d, %v", code, err)
		}
	})
}
