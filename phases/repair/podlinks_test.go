package repair

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/cri/critest"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

func TestPodsWithoutTheirLinks(t *testing.T) {
	const cached = `{"result": {"interfaces": [{"name": "cni0"}, {"name": "veth1"}, {"name": "eth0", "sandbox": "/run/netns/a"}]}}`
	for name, c := range map[string]struct {
		flags, cached     string
		onBridge, running bool
		cutOff            bool
	}{
		"Attached":  {"0x1303", cached, true, true, false},
		"Down":      {"0x1302", cached, true, true, true},
		"OffBridge": {"0x1003", cached, false, true, true},
		"HasEnded":  {"", cached, false, false, false},
		"Unknown":   {"", "", false, true, false},
	} {
		h, runtime := hosttest.NewMemory(), critest.NewMemory()
		files := map[string]string{"/sys/class/net/veth1/flags": c.flags, cniResults + "/hactl-flannel-a-eth0": c.cached}
		if c.onBridge {
			files[bridgePorts+"/veth1"] = ""
		}
		for file, text := range files {
			if err := h.WriteFile(t.Context(), file, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		runtime.SetSandbox(cri.Sandbox{ID: "a", Namespace: "shop", Pod: "web", Ready: c.running})
		f := (&Task{Host: h, Runtime: runtime}).examinePodLinks(t.Context(), []lease{{sandbox: "a"}}, []cri.Sandbox{{ID: "a", Ready: true}})
		if f != nil != c.cutOff || f != nil && !strings.Contains(f.Evidence[0], "veth1 of shop/web") {
			t.Errorf("%s: %+v", name, f)
		}
	}
}

func TestBridgeWithoutItsRoute(t *testing.T) {
	const header, address = "Iface\tDestination\neth0\t00000000\n", "4: cni0 inet 10.244.1.1/24 scope global cni0"
	for _, c := range []struct{ routes, flags, addresses, want string }{
		{header + "cni0\t0001F40A\n", "0x1003", address, ""},
		{header, "0x1002", address, "the link cni0 is down"},
		{header, "0x1003", "", "lost the address 10.244.1.1/24"},
		{header, "0x1003", address, "the route 10.244.1.0/24"},
	} {
		h := hosttest.NewMemory()
		h.Handle("ip", func([]string) ([]byte, error) { return []byte(c.addresses), nil })
		for file, text := range map[string]string{"/proc/net/route": c.routes, "/sys/class/net/cni0/flags": c.flags, bridgePorts + "/veth1": "", "/lease": ""} {
			if err := h.WriteFile(t.Context(), file, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		task := &Task{Host: h, Now: func() time.Time { return time.Now().Add(time.Hour) }}
		f := task.examineBridge(t.Context(), []netip.Prefix{netip.MustParsePrefix("10.244.1.0/24")}, []lease{{file: "/lease"}})
		if f == nil != (c.want == "") || f != nil && !strings.Contains(f.Evidence[0], c.want) {
			t.Errorf("want %q, got %+v", c.want, f)
		}
	}
}
