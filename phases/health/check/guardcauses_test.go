package check

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/port/network"
)

// tunnelEnd is a network with one route to all pods, at which one packet arrives.
type tunnelEnd struct {
	Network
	device string
	packet network.Tunneled
}

func (n tunnelEnd) Route(netip.Addr) (network.Route, error) {
	return network.Route{Interface: net.Interface{Name: n.device}}, nil
}

func (n tunnelEnd) WatchTunnel(ctx context.Context, _ uint16, _ netip.Addr, saw func(network.Tunneled)) error {
	saw(n.packet)
	<-ctx.Done()
	return nil
}

func podsOnAAndB() []Target {
	return []Target{
		{Node: "a", Addresses: []netip.Addr{netip.MustParseAddr("10.244.0.5")}},
		{Node: "b", Addresses: []netip.Addr{netip.MustParseAddr("10.244.1.5")}},
	}
}

func TestWhyFlannelDropsAnotherNodesPackets(t *testing.T) {
	const (
		hook    = "-A INPUT -p udp -m udp --dport 8472 -j HACTL-NODES\n"
		peer    = "-A HACTL-NODES -s 10.0.0.2/32 -j RETURN\n"
		drop    = "-A HACTL-NODES -j DROP\n"
		closed  = hook + peer + drop
		pod     = "10.244.1.5"
		gateway = "10.0.0.254"
	)
	for name, c := range map[string]struct{ rules, from, sender, device, wantFix string }{
		"NAT":            {closed, pod, gateway, "flannel.1", "daemonset/hactl-flannel VXLAN_SENDERS=nodes,203.0.113.0/24,10.0.0.254"},
		"OwnAddress":     {closed, pod, "10.0.0.2", "flannel.1", ""},
		"ListedGateway":  {closed, pod, "203.0.113.7", "flannel.1", ""},
		"Stranger":       {closed, "10.244.1.9", gateway, "flannel.1", ""},
		"Trying":         {hook + peer, pod, gateway, "flannel.1", ""},
		"NodeIsNotKnown": {closed, pod, "10.0.0.3", "eth0", ""},
		"ScriptHasEnded": {hook + drop, pod, "10.0.0.2", "flannel.1", "hactl node repair --suspect"},
	} {
		h := hosttest.NewMemory()
		if err := h.WriteFile(t.Context(), vxlanguard.RecordFile, []byte("setting VXLAN_SENDERS nodes,203.0.113.0/24\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		tables := map[string]string{"route": "10.244.1.0/24 via 10.244.1.0 onlink\n", "neigh": "10.244.1.0 lladdr 02:00:00:00:00:02\n"}
		h.Handle("ip", func(argv []string) ([]byte, error) { return []byte(tables[argv[2]]), nil })
		h.Handle("bridge", func([]string) ([]byte, error) { return []byte("02:00:00:00:00:02 dst 10.0.0.2 self permanent\n"), nil })
		h.Handle("iptables", func([]string) ([]byte, error) { return []byte(c.rules), nil })
		packet := network.Tunneled{From: netip.MustParseAddr(c.from), Sender: netip.MustParseAddr(c.sender)}
		p := &prober{Task: &Task{Node: "a", Host: h, Network: tunnelEnd{device: c.device, packet: packet}, Setup: Setup{Pods: podsOnAAndB()}}}
		causes := p.guardCauses(t.Context(), p.watchTunnel(t.Context())())
		isNamed := len(causes) == 1 && causes[0].explains() && strings.Contains(causes[0].reportedBy("a").Fix.String(), c.wantFix)
		if c.wantFix == "" && len(causes) > 0 || c.wantFix != "" && !isNamed {
			t.Errorf("%s: %+v", name, causes)
		}
	}
}

func TestAJoiningNodeLearnsOfTheRuleOnTheOthers(t *testing.T) {
	set := appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: podparts.Flannel.Object}}
	for name, c := range map[string]struct {
		probed []string
		rule   string
		want   bool
	}{
		"Join":        {[]string{"b"}, "true", true},
		"AllNodes":    {[]string{"a", "b"}, "true", false},
		"SwitchedOff": {[]string{"b"}, "false", false},
	} {
		set.Spec.Template.Spec.Containers = []corev1.Container{{Env: []corev1.EnvVar{
			{Name: vxlanguard.SwitchVariable, Value: c.rule}, {Name: vxlanguard.SendersVariable, Value: vxlanguard.Nodes},
		}}}
		s := &starter{Task: &Task{Probed: c.probed, Setup: Setup{Pods: podsOnAAndB()}}}
		causes := s.unseenGuardCauses([]appsv1.DaemonSet{set})
		if (len(causes) > 0) != c.want || slices.ContainsFunc(causes, Cause.explains) {
			t.Errorf("%s: %+v", name, causes)
		}
	}
}
