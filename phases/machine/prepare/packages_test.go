package prepare

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/testing/goldentest"
	"github.com/hactl/hactl/internal/workflow"
)

// recorder notes each command that reaches a machine. A package is installed if /usr/sbin has a file of its name.
type recorder struct {
	*machine
	lines []string
}

func newRecorder(t *testing.T, files string) *recorder {
	r := &recorder{machine: newMachine(t, "sh")}
	r.task.Host = r
	for file := range strings.FieldsSeq(files) {
		if !path.IsAbs(file) {
			file = "/usr/bin/" + file
		}
		r.put(file, "an answer")
	}
	return r
}

func (r *recorder) note(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lines = append(r.lines, fmt.Sprintf(format, args...))
}

func (r *recorder) noteError(err error) {
	if fault, is := errors.AsType[*faults.Fault](err); is {
		r.note("exit %d: %v; %s", fault.Code(), fault, strings.Join(fault.Fixes.Texts(), "; "))
	} else if err != nil {
		r.note("%v", err)
	}
}

func (r *recorder) remove(files ...string) { r.noteError(r.Memory.RemoveAll(r.t.Context(), files...)) }

func (r *recorder) Exec(ctx context.Context, argv ...string) ([]byte, error) {
	r.note("$ %s", strings.Join(argv, " "))
	return r.machine.Exec(ctx, argv...)
}

func (r *recorder) Probe(ctx context.Context, argv ...string) ([]byte, error) {
	r.note("? %s", strings.Join(argv, " "))
	if path.IsAbs(argv[0]) {
		return r.machine.Probe(ctx, argv...)
	}
	if r.task.find(ctx, argv[0]) == "" {
		return nil, exec.ErrNotFound
	}
	var out []byte
	for _, name := range argv[1:] {
		if r.task.exists(ctx, "/usr/sbin/"+path.Base(name)) {
			out = append(out, name+"=installed "...)
		}
	}
	if out == nil {
		return nil, errors.New("no such package")
	}
	return out, nil
}

func (r *recorder) runPackagesPhase(ctx context.Context) {
	if state, _ := packagesPhase().Observe(ctx, &r.task); state != workflow.Done {
		r.noteError(packagesPhase().Apply(ctx, &r.task))
	}
}

func (r *recorder) applySettings(ctx context.Context, s nodeinfo.Settings) {
	c := &Configuration{Task: &r.task, Settings: &s}
	differences, _ := c.packageDifferences(ctx)
	r.note("differences: %q", differences)
	if len(differences) > 0 {
		r.noteError(c.applyPackages(ctx))
	}
}

var packageUses = []struct {
	name string
	run  func(context.Context, *recorder)
}{
	{"a bare control plane", func(ctx context.Context, r *recorder) {
		r.remove("/usr/bin/sysctl", "/usr/bin/ss", "/usr/bin/mount", "/usr/bin/losetup", "/usr/bin/modprobe", "/etc/ssl")
		r.put("/sys/module/apparmor/parameters/enabled", "Y\n")
		r.put("/sys/fs/selinux/enforce", "1")
		r.task.Cluster.KubeProxy.Mode = "nftables"
		r.task.Cluster.LoadBalancer = &config.LoadBalancer{}
		r.runPackagesPhase(ctx)
	}},
	{"repositories with iptables-nft", func(ctx context.Context, r *recorder) {
		r.put("/usr/sbin/iptables-nft", "") // so that a search finds it
		r.runPackagesPhase(ctx)
	}},
	{"a node that lacks nothing", func(ctx context.Context, r *recorder) {
		r.put("/usr/sbin/iptables", "")
		r.put("/usr/sbin/container-selinux", "")
		r.put("/sys/fs/selinux/enforce", "1")
		r.runPackagesPhase(ctx)
	}},
	{"an etcd host with SELinux", func(ctx context.Context, r *recorder) {
		r.put("/sys/fs/selinux/enforce", "1")
		r.task.Role = EtcdHost
		r.runPackagesPhase(ctx)
	}},
	{"an interrupted installation", func(ctx context.Context, r *recorder) {
		r.put("/usr/sbin/iptables", "")
		r.put("/var/cache/hactl-packages.pending", "iptables\n")
		r.runPackagesPhase(ctx)
	}},
	{"kernels without br_netfilter", func(ctx context.Context, r *recorder) {
		r.put("/proc/sys/kernel/osrelease", "6.1")
		r.put("/sys/module/overlay", "")
		r.put("/lib/modules/6.1/modules.dep", coreModules)
		r.put("/lib/modules/6.2/modules.dep", coreModules)
		r.put("/lib/modules/6.2/vmlinuz", "")
		r.noteError(r.task.checkModules(ctx))
		r.noteError(r.task.loadModule(ctx, "br_netfilter"))
		r.noteError(r.task.equipLaterKernels(ctx))
	}},
	{"settings with an installed package", func(ctx context.Context, r *recorder) {
		r.put("/usr/sbin/git", "")
		r.applySettings(ctx, nodeinfo.Settings{Packages: []string{"git"}})
	}},
	{"settings that need sysctl", func(ctx context.Context, r *recorder) {
		r.remove("/usr/bin/sysctl")
		r.applySettings(ctx, nodeinfo.Settings{Packages: []string{"jq"}, Sysctls: map[string]string{"vm.swappiness": "1"}})
	}},
	{"a survey", func(ctx context.Context, r *recorder) {
		r.put("/etc/sysctl.d/99-zz-hactl.conf", "")
		r.put("/usr/sbin/bridge", "")
		r.put(cniDir+"/bridge", "")
		r.note("foreign plugins: %t", r.task.Survey(ctx)["cni-plugins"].Foreign)
	}},
}

var packageHosts = []struct{ name, files string }{
	{"apt", "/etc/debian_version apt-get dpkg-query"},
	{"dnf", "dnf yum rpm"},
	{"yum", "yum rpm"},
	{"none", ""},
	{"rpm alone", "rpm"},
	{"dpkg alone", "/etc/debian_version dpkg-query"},
	{"apt outside of Debian", "apt-get dpkg-query"},
	{"both on Debian", "/etc/debian_version apt-get dpkg-query dnf rpm"},
	{"both outside of Debian", "apt-get dpkg-query dnf rpm"},
	{"Debian with dnf and without apt-get", "/etc/debian_version dpkg-query dnf rpm"},
}

// TestCommandsForPackages has the probes (?) and the commands ($) of each kind of host in a golden file.
func TestCommandsForPackages(t *testing.T) {
	var text string
	var records []string
	for _, h := range packageHosts {
		var record string
		for _, use := range packageUses {
			r := newRecorder(t, h.files)
			use.run(t.Context(), r)
			record += "  " + strings.Join(append([]string{use.name + ":"}, r.lines...), "\n    ") + "\n"
		}
		if same := slices.Index(records, record); same >= 0 {
			text += h.name + ": as " + packageHosts[same].name + "\n"
		} else {
			text += h.name + ":\n" + record
		}
		records = append(records, record)
	}
	goldentest.Check(t, "packages.golden", text)
}

// failingOnce fails the first command that has a word.
type failingOnce struct {
	*machine
	word, stderr string
	tries        int
}

func (f *failingOnce) Exec(ctx context.Context, argv ...string) ([]byte, error) {
	if slices.Contains(argv, f.word) {
		f.tries++
		if f.tries == 1 {
			return nil, &host.ExitError{Argv0: argv[0], Code: 100, Stderr: f.stderr}
		}
	}
	return f.machine.Exec(ctx, argv...)
}

func TestAFailureOfThePackageManager(t *testing.T) {
	for _, c := range []struct {
		reason, manager, word, stderr string
		tries                         int
		installs                      bool
	}{
		{"a lock goes away", apt, "install", "E: Could not get lock", 2, true},
		{"another failure stays", apt, "install", "E: Unable to locate package", 1, false},
		{"other sources may have the package", apt, "update", "E: Failed to fetch", 1, true},
		{"dnf waits by itself", "dnf", "install", "Could not get lock", 1, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := &failingOnce{machine: newMachine(t, c.manager), word: c.word, stderr: c.stderr}
			m.task.Host = m
			err := m.task.installPackages(t.Context(), "jq")
			if (err == nil) != c.installs || m.tries != c.tries {
				t.Errorf("%s: %v after %d tries", c.reason, err, m.tries)
			}
		})
	}
}
