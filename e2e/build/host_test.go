//go:build linux

package build

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestMissingPackages(t *testing.T) {
	cases := map[string]struct {
		reason, programs, want string
		err                    error
	}{
		"Complete": {"apt is only needed to install", "debootstrap systemd-nspawn nsenter mount", "", nil},
		"Apt":      {"apt installs the rest", "apt-get nsenter mount", "mmdebstrap systemd-container", nil},
		"NoApt":    {"the user must install the rest", "nsenter mount", "", ErrHost},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for program := range strings.FieldsSeq(c.programs) {
				if err := os.WriteFile(filepath.Join(dir, program), nil, 0o755); err != nil {
					t.Fatal(err)
				}
			}
			t.Setenv("PATH", dir)
			got, err := missingPackages()
			if strings.Join(got, " ") != c.want || !errors.Is(err, c.err) {
				t.Errorf("%s: got %q, %v; want %q, %v", c.reason, got, err, c.want, c.err)
			}
		})
	}
}

func TestWritableCgroups(t *testing.T) {
	for mounts, want := range map[string]bool{
		"cgroup2 /sys/fs/cgroup cgroup2 rw,nosuid 0 0\n":   true,
		"cgroup /sys/fs/cgroup/cpu cgroup rw,cpu 0 0\n":    true,
		"cgroup /sys/fs/cgroup cgroup2 ro,nosuid 0 0\n":    false,
		"tmpfs /sys/fs/cgroup tmpfs rw,nosuid,nodev 0 0\n": false,
	} {
		if got := writableCgroups(mounts); got != want {
			t.Errorf("%q: got %t", mounts, got)
		}
	}
}

func TestDebianCodename(t *testing.T) {
	for osRelease, want := range map[string]string{
		"ID=debian\nVERSION_CODENAME=trixie\n":                "trixie",
		"ID=ubuntu\nID_LIKE=debian\nVERSION_CODENAME=noble\n": "",
		"ID=\"fedora\"\n": "",
	} {
		if got := debianCodename(osRelease); got != want {
			t.Errorf("%q: got %q, want %q", osRelease, got, want)
		}
	}
}
