package recovery

import (
	"testing"

	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

func TestLoadFindsTheDataOfAUnit(t *testing.T) {
	unit := etcdmember.Unit()
	for name, c := range map[string]struct {
		reason string
		flags  map[string]string // by file
		want   string
	}{
		"Twice":    {"etcd takes the last value", map[string]string{unit.File: "--data-dir=/a --data-dir=/b"}, "/b"},
		"Separate": {"etcd knows this form", map[string]string{unit.File: "--data-dir /a"}, "/a"},
		"Resumed": {"an interrupted recovery continues with its copy",
			map[string]string{unit.BeforeRecovery: "--data-dir=/a", unit.File: "--data-dir=/b"}, "/a"},
		"Replacing": {"the unit counts before the copy of a replacement",
			map[string]string{unit.File: "--data-dir=/a", unit.BeforeReplacement: "--data-dir=/b"}, "/a"},
		"Stopped": {"a replacement has taken the unit away", map[string]string{unit.BeforeReplacement: "--data-dir=/a"}, "/a"},
	} {
		t.Run(name, func(t *testing.T) {
			machine := hosttest.NewMemory()
			for file, flags := range c.flags {
				check(t, machine.WriteFile(t.Context(), file, []byte("[Service]\nExecStart=/bin/etcd "+flags+"\n"), 0o644))
			}
			task := &Task{Node: staticpods.Node{Host: machine}, Unit: unit.File}
			check(t, task.load(t.Context()))
			if got := task.dirs().Data; got != c.want {
				t.Errorf("%s: the data is in %s, want %s", c.reason, got, c.want)
			}
		})
	}
}
