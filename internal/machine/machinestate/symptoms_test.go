package machinestate

import (
	"strings"
	"testing"
	"time"
)

func TestCausesComeBeforeWhatFlannelWouldHaveCreated(t *testing.T) {
	const defaultRoute, ownRoute = theRoute + "default via 10.0.0.1 dev eth0", theRoute + "10.244.1.0/24 via 10.244.1.0 dev flannel.1 onlink"
	then := State{Links: {theLink + "flannel.1": "up"}, Routes: {defaultRoute: "", ownRoute: ""}}
	for cause, r := range map[string]Report{
		"default via":  {Changes: compare(then, State{Links: {}, Routes: {}})},
		"was changed:": {Changes: compare(then, State{Links: {}, Routes: {defaultRoute: ""}}), Files: []string{"/etc/a was changed:"}},
	} {
		r.Since = time.Unix(1, 0)
		if lines := strings.Split(r.Summary(Symptom{}), "\n"); !strings.Contains(lines[1], cause) {
			t.Errorf("want %q first: %q", cause, lines)
		}
	}
}

func TestCausesComeBeforeWhatKubeProxyWouldHaveSet(t *testing.T) {
	then := State{Sysctls: {"net.ipv4.conf.all.route_localnet": "1"}, Programs: {theKubeletVersion: "v1.34.3"}}
	now := State{Sysctls: {"net.ipv4.conf.all.route_localnet": "0"}, Programs: {theKubeletVersion: "v1.37.1"}}
	if changes := compare(then, now); len(changes) != 2 || changes[0].Area != Programs {
		t.Errorf("got %v", changes)
	}
}

func TestAPodWithAHostPortIsNoChangeOfTheMachine(t *testing.T) {
	then := State{Sysctls: {"net.ipv4.conf.cni0.route_localnet": "0", "net.ipv4.conf.cni0.forwarding": "1"}}
	now := State{Sysctls: {"net.ipv4.conf.cni0.route_localnet": "1", "net.ipv4.conf.cni0.forwarding": "0"}}
	if changes := compare(then, now); len(changes) != 1 || changes[0].Thing != "net.ipv4.conf.cni0.forwarding" {
		t.Errorf("got %v", changes)
	}
}

func TestWhatDiffersBetweenAnyTwoHostsIsNoClue(t *testing.T) {
	own := State{
		Links:     {},
		Addresses: {"the address 10.0.0.21/24 of eth0": ""},
		Routes:    {"the route 10.244.2.0/24 via 10.0.0.22 dev eth0": ""},
		Mounts:    {"the mount /var/lib/kubelet": "btrfs from /worker-1"},
	}
	other := State{
		Links:     {"the link cni0": "up"},
		Addresses: {"the address 10.0.0.22/24 of eth0": ""},
		Routes:    {"the route 10.244.2.0/24 dev cni0 scope link": "", "the route 10.244.1.0/24 via 10.0.0.21 dev eth0": ""},
		Mounts:    {"the mount /var/lib/kubelet": "btrfs from /worker-2"},
	}
	if changes := compareHosts(own, []State{other}); len(changes) > 0 {
		t.Errorf("got %v", changes)
	}
	own[Mounts]["the mount /var/lib/kubelet"] += " noexec"
	other[Routes]["the route default via 10.0.0.2 dev eth0"] = ""
	if changes := compareHosts(own, []State{other}); len(changes) != 2 {
		t.Errorf("want the default route and the option, got %v", changes)
	}
}

func TestKubeletsAreComparedByVersion(t *testing.T) {
	at := func(version string) State { return State{Programs: {theKubeletVersion: version}} }
	if lines := Likely(compare(at("v1.34.3"), at("v1.37.1"))); len(lines) != 1 || !strings.Contains(lines[0], "v1.37.1, and was v1.34.3") {
		t.Errorf("got %q", lines)
	}
	if changes := compare(State{Programs: {}}, at("v1.37.1")); len(changes) > 0 {
		t.Errorf("against a record without the version: %v", changes)
	}
}

// portmap sets route_localnet on the link that leads to the pod, whose name the pod network chooses.
func TestAHostPortIsNoChangeWithOtherPodNetworks(t *testing.T) {
	for _, link := range []string{"cilium_host", "kube-bridge", "antrea-gw0"} {
		name := "net.ipv4.conf." + link + ".route_localnet"
		if changes := compare(State{Sysctls: {name: "0"}}, State{Sysctls: {name: "1"}}); len(changes) > 0 {
			t.Errorf("got %v", changes)
		}
	}
}
