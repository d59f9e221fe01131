package linux

import (
	"errors"
	"io/fs"
	"testing"
)

func TestSpellingsOfASysctl(t *testing.T) {
	for name, key := range map[string]string{
		"vm":                             "vm",
		"vm.swappiness":                  "vm/swappiness",
		"net.ipv4.conf.eth0/7.rp_filter": "net/ipv4/conf/eth0.7/rp_filter",
	} {
		for _, setting := range []string{name, key} {
			got := [...]string{SysctlName(setting), SysctlKey(setting), SysctlPath(setting)}
			if want := [...]string{name, key, "/proc/sys/" + key}; got != want {
				t.Errorf("%s: got %q, want %q", setting, got, want)
			}
		}
	}
}

func TestReadSysctl(t *testing.T) {
	m := machine{"/proc/sys/net/ipv4/tcp_rmem": "4096\t131072\t6291456\n"}
	if got, err := ReadSysctl(t.Context(), m, "net.ipv4.tcp_rmem"); got != "4096 131072 6291456" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
	if _, err := ReadSysctl(t.Context(), m, "vm.missing"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing setting: %v", err)
	}
}
