package kmod_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/machine/kmod"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

func machine(t *testing.T, files map[string]string) *hosttest.Memory {
	h := hosttest.NewMemory()
	files["/proc/sys/kernel/osrelease"] = "6.8.0\n"
	for name, text := range files {
		if err := h.WriteFile(t.Context(), name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return h
}

func TestBlockedBy(t *testing.T) {
	const own, packaged = "/etc/modprobe.d/cis.conf", "/usr/lib/modprobe.d/cis.conf"
	for name, c := range map[string]struct {
		files map[string]string
		want  string
	}{
		"False":       {map[string]string{own: "install br_netfilter /bin/false\n"}, own},
		"True":        {map[string]string{own: "install cramfs /bin/true\r\ninstall\tbr-netfilter /usr/bin/true\r\n"}, own},
		"Blacklist":   {map[string]string{packaged: "blacklist br_netfilter # level 2"}, packaged},
		"Comment":     {map[string]string{own: "# blacklist br_netfilter\n"}, ""},
		"OtherModule": {map[string]string{own: "blacklist br_netfilter2\n"}, ""},
		"Wrapper":     {map[string]string{own: "install br_netfilter /sbin/modprobe --ignore-install br_netfilter || true\n"}, ""},
		"Hidden":      {map[string]string{own: "", packaged: "blacklist br_netfilter\n"}, ""},
		"Disabled":    {map[string]string{own + ".off": "blacklist br_netfilter\n"}, ""},
		"BuiltIn":     {map[string]string{own: "blacklist br_netfilter\n", "/lib/modules/6.8.0/modules.builtin": "net/br_netfilter.ko\n"}, ""},
	} {
		if got := strings.Join(kmod.BlockedBy(t.Context(), machine(t, c.files), "br_netfilter"), " "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestLacks(t *testing.T) {
	const index, others = "/lib/modules/6.8.0/modules.dep", "kernel/net/openvswitch/vport-vxlan.ko.zst:\n"
	for name, c := range map[string]struct {
		files map[string]string
		want  bool
	}{
		"Absent":    {map[string]string{index: others}, true},
		"Loadable":  {map[string]string{index: "kernel/drivers/net/vxlan/vxlan.ko.zst:\n"}, false},
		"Loaded":    {map[string]string{index: others, "/sys/module/vxlan/refcnt": "0"}, false},
		"Container": {map[string]string{index: others, "/run/systemd/container": "lxc"}, false},
		"Unknown":   {map[string]string{}, false},
	} {
		if got := kmod.Lacks(t.Context(), machine(t, c.files), "vxlan"); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
