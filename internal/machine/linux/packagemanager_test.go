package linux

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/internal/testing/goldentest"
)

func TestFindPackageManager(t *testing.T) {
	debian := machine{"/etc/debian_version": "13.1\n"}
	for _, c := range []struct {
		reason         string
		m              machine
		programs, want string
	}{
		{"Debian's own wins", debian, "dnf yum apt-get", "apt-get"},
		{"no other installs on Debian", debian, "dnf yum dpkg", ""},
		{"elsewhere, dnf comes first", nil, "apt-get yum dnf", "dnf"},
		{"then yum", nil, "apt-get yum", "yum"},
		{"then apt", nil, "apt-get", "apt-get"},
		{"a database installs nothing", nil, "rpm dpkg", ""},
		{"a record without a file has no distribution", machine{"": ""}, "apt-get", "apt-get"},
	} {
		has := func(name string) bool { return slices.Contains(strings.Fields(c.programs), name) }
		got := FindPackageManager(t.Context(), c.m, has)
		if got.Name != c.want || got.Known() != (c.want != "") {
			t.Errorf("%s: got %q, known: %t", c.reason, got.Name, got.Known())
		}
	}
}

func TestRecordsAreComplete(t *testing.T) {
	programs := slices.Sorted(maps.Keys(apt().packages))
	for _, p := range managers() {
		if diff := cmp.Diff(programs, slices.Sorted(maps.Keys(p.packages))); diff != "" {
			t.Errorf("%s has packages for other programs than apt (-want +got):\n%s", p.Name, diff)
		}
		if len(p.Install) == 0 {
			t.Errorf("%s cannot install", p.Name)
		}
		if !slices.Contains(databases(), p.database) {
			t.Errorf("databases lacks the one that %s uses", p.Name)
		}
	}
}

func TestAnUnknownManagerNamesNoPackages(t *testing.T) {
	programs := []string{"ss", "sysctl"}
	if diff := cmp.Diff(programs, unknownManager().Packages(programs...)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestAbsent(t *testing.T) {
	m := machine{
		"dpkg-query --show --showformat=${Package}=${db:Status-Status}  git jq vim": fails + "git=installed jq=config-files ",
		"rpm --query --whatprovides jq":                                             "jq-1.7",
		"rpm --query --whatprovides git":                                            fails,
	}
	for _, c := range []struct {
		p    PackageManager
		want []string
	}{
		{apt(), []string{"jq", "vim"}},
		{dnf(), []string{"git", "vim"}},
		{unknownManager(), []string{"git", "vim"}},
	} {
		names := []string{"git", "jq", "vim"}
		if diff := cmp.Diff(c.want, c.p.Absent(t.Context(), m, names)); diff != "" {
			t.Errorf("%q (-want +got):\n%s", c.p.Name, diff)
		}
		if strings.Join(names, " ") != "git jq vim" {
			t.Errorf("%q has changed the caller's list to %q", c.p.Name, names)
		}
	}
	if got := apt().Absent(t.Context(), nil, nil); got != nil { // dpkg would list all packages
		t.Errorf("without names: %q", got)
	}
}

func TestOwns(t *testing.T) {
	m := machine{"dpkg-query --search /deb": "", "rpm --query --file /rpm": ""}
	for own, p := range map[string]PackageManager{"/deb": apt(), "/rpm": dnf()} {
		for _, file := range []string{"/deb", "/rpm"} {
			if got := p.Owns(t.Context(), m, file); got != (file == own) {
				t.Errorf("%s owns %s: %t", p.Name, file, got)
			}
		}
	}
}

func TestIsLocked(t *testing.T) {
	for stderr, want := range map[string]bool{
		"E: Could not get lock /var/lib/dpkg/lock-frontend":             true,
		"dpkg: error: dpkg frontend lock was locked by another process": true,
		"E: Unable to locate package jq":                                false,
	} {
		if got := apt().IsLocked(stderr); got != want {
			t.Errorf("%s: got %t", stderr, got)
		}
	}
}

// emptySum is the MD5 of an empty file.
const emptySum = "d41d8cd98f00b204e9800998ecf8427e"

func TestIsAsShipped(t *testing.T) {
	const (
		conffiles = "dpkg-query --show --showformat ${Conffiles}\n "
		query     = "rpm --query --file /etc/f"
		verify    = "rpm --verify --nomtime --file /etc/f"
		shipped   = " /etc/other 0\n /etc/f " + emptySum + "\n"
	)
	for _, c := range []struct {
		reason, program string
		m               machine
		want            bool
	}{
		{"no database", "haproxy", machine{}, false},
		{"dpkg has the sum", "haproxy", machine{conffiles + "haproxy": shipped}, true},
		{"another package has nginx's file", "nginx", machine{conffiles + "nginx-common": shipped}, true},
		{"dpkg has another sum", "haproxy", machine{conffiles + "haproxy": " /etc/f 0\n"}, false},
		{"the sum is another file's", "haproxy", machine{conffiles + "haproxy": " /etc/g " + emptySum}, false},
		{"the file is obsolete", "haproxy", machine{conffiles + "haproxy": " /etc/f " + emptySum + " obsolete"}, false},
		{"dpkg's answer is final", "haproxy", machine{conffiles + "haproxy": "", query: "", verify: ""}, false},
		{"rpm has what dpkg lacks", "haproxy", machine{conffiles + "haproxy": fails, query: "", verify: ""}, true},
		{"rpm does not own it", "haproxy", machine{query: fails, verify: ""}, false},
		{"rpm lists it", "haproxy", machine{query: "", verify: fails + "S.5...... c /etc/f\n"}, false},
		{"rpm lists another file", "haproxy", machine{query: "", verify: fails + "S.5...... c /x/etc/f\n"}, true},
		{"rpm cannot verify", "haproxy", machine{query: "", verify: fails}, false},
	} {
		if got := IsAsShipped(t.Context(), c.m, ConfigFile{Program: c.program, Path: "/etc/f"}); got != c.want {
			t.Errorf("%s: got %t", c.reason, got)
		}
	}
}

func TestIsAsShippedByDebian(t *testing.T) {
	for out, want := range map[string]bool{" /etc/f " + emptySum: true, " /etc/f 0": false, fails: false} {
		m := machine{"dpkg-query --show --showformat=${Conffiles} containerd": out}
		if got := IsAsShippedByDebian(t.Context(), m, ConfigFile{Program: "containerd", Path: "/etc/f"}); got != want {
			t.Errorf("%q: got %t", out, got)
		}
	}
}

const (
	rebootTool   = "needs-restarting -r"
	rebootPlugin = "dnf --disablerepo=* needs-restarting -r"
	rebootYes    = fails + "Reboot is required to fully utilize these updates.\n"
)

func TestUpdatesNeedReboot(t *testing.T) {
	for _, c := range []struct {
		reason string
		m      machine
		want   bool
	}{
		{"no sign", machine{}, false},
		{"a record without a file has no sign", machine{"": ""}, false},
		{"Debian's file", machine{"/run/reboot-required": ""}, true},
		{"the tool says yes", machine{rebootTool: rebootYes}, true},
		{"the tool says no", machine{rebootTool: "No core libraries", rebootPlugin: rebootYes}, false},
		{"silent success is an answer", machine{rebootTool: "", rebootPlugin: rebootYes}, false},
		{"silent failure is none", machine{rebootTool: fails + "\n", rebootPlugin: rebootYes}, true},
		{"only the plugin exists", machine{rebootPlugin: rebootYes}, true},
	} {
		if got := UpdatesNeedReboot(t.Context(), c.m, time.Minute); got != c.want {
			t.Errorf("%s: got %t", c.reason, got)
		}
	}
}

// hangingTool is a machine on which needs-restarting never answers.
type hangingTool struct{ machine }

func (m hangingTool) Probe(ctx context.Context, argv ...string) ([]byte, error) {
	if argv[0] == "needs-restarting" {
		<-ctx.Done()
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return m.machine.Probe(ctx, argv...)
}

func TestEachQueryForARebootHasItsOwnLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if !UpdatesNeedReboot(t.Context(), hangingTool{machine{rebootPlugin: rebootYes}}, time.Minute) {
			t.Error("the second query got no time")
		}
	})
}

func TestAdvice(t *testing.T) {
	lines := slices.Concat(
		ManagerNames(), HowToInstall("nginx"), HowToInstall("keepalived", "killall", "curl"),
		HowToInstallKubelet("1.37.1"), ReinstallCommands())
	goldentest.Check(t, "advice.golden", strings.Join(lines, "\n")+"\n")
}

func TestHowToFindPackage(t *testing.T) {
	for want, m := range map[string]machine{
		"dpkg -S /usr/bin/runc": {"/etc/debian_version": "13.1\n"},
		"rpm -qf /usr/bin/runc": {"/etc/redhat-release": "Rocky Linux release 9.6\n"},
	} {
		if got := HowToFindPackage(t.Context(), m, "/usr/bin/runc"); got != want {
			t.Errorf("%v: got %q, want %q", m, got, want)
		}
	}
}
