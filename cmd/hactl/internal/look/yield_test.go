package look

import (
	"os"
	"path/filepath"
	"testing"
)

func TestYield(t *testing.T) {
	for name, c := range map[string]struct{ memberships, own, weightFile, weight string }{
		"v2":        {"0::/user.slice/user-0.slice/session-4.scope\n", "user.slice/user-0.slice/session-4.scope", "hactl-look/cpu.weight", "25"},
		"hybrid":    {"5:cpuset:/\n4:cpu,cpuacct:/user.slice\n0::/user.slice/a.scope\n", "cpu/user.slice", "cpu/hactl-look/cpu.shares", "256"},
		"v1":        {"9:name=systemd:/system.slice/ssh.service\n1:cpu:/\n0::/\n", "cpu", "cpu/hactl-look/cpu.shares", "256"},
		"no logind": {"0::/system.slice/sshd.service\n", "system.slice/sshd.service", "hactl-look/cpu.weight", "25"},
		"service":   {"0::/system.slice/cron.service\n", "system.slice/cron.service", "hactl-look/cpu.weight", ""},
		"container": {"0::/\n", "", "hactl-look/cpu.weight", ""},
	} {
		mount := t.TempDir()
		read := func(dir, file string) string {
			data, _ := os.ReadFile(filepath.Join(mount, dir, file))
			return string(data)
		}
		err := os.MkdirAll(filepath.Join(mount, c.own), 0o755)
		if err != nil {
			t.Fatal(err)
		}
		back := yield(mount, c.memberships)
		weight, moved := read("", c.weightFile), read(filepath.Dir(c.weightFile), "cgroup.procs") == "0"
		back()
		returned := read(c.own, "cgroup.procs") == "0"
		if weight != c.weight || moved != (c.weight != "") || returned != moved {
			t.Errorf("%s: weight %q, moved %t, returned %t", name, weight, moved, returned)
		}
	}
}
