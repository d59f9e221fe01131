package repair

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/cri/critest"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

func TestALostRuleForFlannelsPort(t *testing.T) {
	const (
		jump   = "-A INPUT -p udp -m udp --dport 8472 -j HACTL-VXLAN\n"
		drop   = "-A HACTL-VXLAN -j DROP\n"
		closed = "iptables-nft closed\nip6tables-nft closed\n"
		public = "inet 203.0.113.5/24"
	)
	for name, c := range map[string]struct {
		record, address, rules string
		unreadable             error
		lost                   bool
	}{
		"InForce":         {record: closed, address: public, rules: jump + drop},
		"Reloaded":        {record: closed, address: public, lost: true},
		"Flushed":         {record: closed, address: public, rules: jump, lost: true},
		"Unhooked":        {record: closed, address: public, rules: drop, lost: true},
		"NoPublicAddress": {record: closed, address: "inet 100.64.0.5/10"},
		"NoIPv6Tunnel":    {record: closed, address: "inet6 2001:db8::5/64"},
		"LeftOpen":        {record: "iptables-nft open\nip6tables-nft closed\n", address: public},
		"Starting":        {address: public},
		"OtherVariant":    {record: "iptables-legacy closed\n", address: public},
		"Unreadable":      {record: closed, address: public, unreadable: errors.New("incompatible")},
	} {
		h := hosttest.NewMemory()
		for file, text := range map[string]string{vxlanguard.RecordFile: c.record, "/sys/class/net/flannel.1/flags": "0x1003"} {
			if err := h.WriteFile(t.Context(), file, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		h.Handle("ip", func([]string) ([]byte, error) { return []byte("3: eth1    " + c.address + " scope global\n"), nil })
		h.Handle("iptables", func([]string) ([]byte, error) { return []byte(c.rules), c.unreadable })
		h.Handle("ip6tables", func([]string) ([]byte, error) { return nil, nil })
		runtime := critest.NewMemory()
		runtime.SetSandbox(cri.Sandbox{ID: "a", Namespace: "kube-system", Pod: "hactl-flannel-x", Ready: true})
		task := &Task{Host: h, Runtime: runtime}
		task.Role = nodeinfo.Worker
		found := task.examinePodNetwork(t.Context(), nil)
		named := len(found) == 1 && strings.Contains(found[0].Evidence[0], "203.0.113.5") && found[0].Has(nodeinfo.Start)
		if named != c.lost || !c.lost && len(found) > 0 {
			t.Errorf("%s: %+v", name, found)
		}
	}
}

func TestRulesAgainstStrangers(t *testing.T) {
	const (
		hook   = "-A INPUT -p udp -m udp --dport 8472 -j HACTL-NODES\n"
		peer   = "-A HACTL-NODES -s 10.0.0.2/32 -j RETURN\n"
		drop   = "-A HACTL-NODES -j DROP\n"
		closed = "flannel.1 HACTL-NODES closed\n"
		routes = "-A PREROUTING -j HACTL-ROUTES\n-A HACTL-ROUTES -d 10.244.0.0/16 -j DROP\n"
	)
	for name, c := range map[string]struct {
		record, rules, want string
		unreadable          error
	}{
		"InForce":      {record: closed + "flannel.1 HACTL-ROUTES closed\n", rules: hook + peer + drop + routes},
		"Flushed":      {record: closed, want: "admits only nodes"},
		"LacksANode":   {record: closed, rules: hook + drop, want: "drops the packets of 10.0.0.2"},
		"Abandoned":    {record: "iptables-nft open\n", rules: hook + drop, want: "drops the packets of 10.0.0.2"},
		"Trying":       {record: "flannel.1 HACTL-NODES trying 10.0.0.2\n", rules: hook + peer},
		"Shared":       {record: "flannel.1 HACTL-NODES shared\n"},
		"Failed":       {record: closed + "flannel.1 HACTL-NODES failed\n", unreadable: errors.New("incompatible"), want: "cannot write"},
		"Stuck":        {record: "flannel.1 HACTL-NODES stuck\n", rules: hook + peer + drop, want: "cannot remove"},
		"OtherFamily":  {record: "flannel-v6.1 HACTL-NODES failed\n"},
		"RoutesLost":   {record: "flannel.1 HACTL-ROUTES closed\n", want: "routing to pods"},
		"OffloadStays": {record: "offload failed\n", want: "vmxnet3"},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := hosttest.NewMemory()
			for file, text := range map[string]string{vxlanguard.RecordFile: c.record, "/sys/class/net/flannel.1/flags": "0x1003"} {
				if err := h.WriteFile(t.Context(), file, []byte(text), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			tables := map[string]string{
				"route": "10.244.1.0/24 via 10.244.1.0 onlink\n",
				"neigh": "10.244.1.0 lladdr 02:00:00:00:00:02 PERMANENT\n",
			}
			h.Handle("ip", func(argv []string) ([]byte, error) { return []byte(tables[argv[2]]), nil })
			h.Handle("bridge", func([]string) ([]byte, error) {
				return []byte("02:00:00:00:00:02 dst 10.0.0.2 self permanent\n02:00:00:00:00:09 dst 10.0.0.9 self permanent\n"), nil
			})
			h.Handle("iptables", func([]string) ([]byte, error) { return []byte(c.rules), c.unreadable })
			got := ""
			if f := (&Task{Host: h}).examineGuard(t.Context()); f != nil {
				got = f.What() + ": " + strings.Join(f.Evidence, "; ")
			}
			if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
				t.Errorf("%s: got %q, want %q", name, got, c.want)
			}
		})
	}
}
