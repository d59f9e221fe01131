package firewall

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/port/host/hosttest"
)

func TestParsePort(t *testing.T) {
	for text, valid := range map[string]bool{
		"4789/udp": true, "65535/tcp": true,
		"": false, "4789": false, "0/tcp": false, "080/tcp": false, "65536/tcp": false, "53/UDP": false, "1-2/tcp": false, "1/tcp; reboot": false,
	} {
		if _, err := ParsePort(text); (err == nil) != valid {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestActiveFirewallIsTheOnlyFilter(t *testing.T) {
	h := hosttest.NewMemory()
	if err := h.WriteFile(t.Context(), "/etc/ufw/ufw.conf", []byte("ENABLED=yes\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	h.Handle("iptables-save", func([]string) ([]byte, error) { return []byte(":INPUT DROP [0:0]\n"), nil })
	if list := Filters(t.Context(), h); !slices.Equal(list, []Filter{{What: "ufw is active"}}) {
		t.Errorf("got %+v", list)
	}
}

func TestForwardPolicyCountsOnlyIfPodsMeetIt(t *testing.T) {
	for rule, want := range map[string]int{
		"-A FORWARD -j KUBE-FORWARD": 1, "-A FORWARD -j FLANNEL-FWD": 0, `-A FORWARD -m comment --comment "cali:x" -j cali-FORWARD`: 0,
	} {
		h := hosttest.NewMemory()
		h.Handle("iptables-save", func(argv []string) ([]byte, error) {
			if !slices.Contains(argv, "filter") {
				return nil, nil
			}
			return []byte(":FORWARD DROP [0:0]\n" + rule + "\n"), nil
		})
		list := Filters(t.Context(), h)
		if len(list) != want || want > 0 && !list[0].OnlyForwarded {
			t.Errorf("with %q: %+v", rule, list)
		}
	}
}

func TestVRRPIsOpenForOneFamilyAtATime(t *testing.T) {
	both := []Opening{VRRPFor(netip.MustParseAddr("10.0.0.100")), VRRPFor(netip.MustParseAddr("fd00::5"))}
	for rule, want := range map[string][]Opening{
		"allow 22/tcp": both,
		"allow to 0.0.0.0/0 proto vrrp comment 'hactl'": both[1:],
		"allow to 224.0.0.18":                           both[1:],
		"allow from 10.0.0.0/24 proto vrrp":             both[1:],
		"allow to ::/0 proto vrrp":                      both[:1],
		"allow to ff02::12":                             both[:1],
		"allow to any proto vrrp":                       nil,
		"deny to any proto vrrp":                        both,
	} {
		h := hosttest.NewMemory()
		h.Handle(ufwProgram, func([]string) ([]byte, error) { return []byte("ufw " + rule + "\n"), nil })
		if missing, err := UFW.Missing(t.Context(), h, "", both...); err != nil || !slices.Equal(missing, want) {
			t.Errorf("with %q, %q are closed: %v", rule, missing, err)
		}
	}
	if command := Firewalld.Command(both...); command != "firewall-cmd --permanent --add-protocol=vrrp && firewall-cmd --reload" {
		t.Errorf("firewalld gets %q", command)
	}
}

func TestFirewalldGetsOneKindInEachCall(t *testing.T) {
	const want = "firewall-cmd --permanent --add-port=8443/tcp --add-port=10250/tcp && " +
		"firewall-cmd --permanent --add-protocol=vrrp && firewall-cmd --reload"
	if got := Firewalld.Command(TCP(8443), VRRP, TCP(10250)); got != want {
		t.Errorf("got %s", got)
	}
}

func TestAPortMustOutlastAReloadOfFirewalld(t *testing.T) {
	h := hosttest.NewMemory()
	h.Handle("firewall-cmd", func(argv []string) ([]byte, error) {
		if slices.Contains(argv, "--permanent") {
			return []byte("ports: 6443/tcp 2379/tcp"), nil
		}
		return []byte("ports: 6443/tcp 10250/tcp"), nil
	})
	missing, err := Firewalld.Missing(t.Context(), h, "", TCP(6443), TCP(10250), TCP(2379))
	if err != nil || !slices.Equal(missing, []Opening{TCP(10250), TCP(2379)}) {
		t.Errorf("got %v, %v", missing, err)
	}
}
