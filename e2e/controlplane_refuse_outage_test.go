//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestSurvivors asks hactl to stop a host that the API needs although everything else answers.
func TestSurvivors(t *testing.T) {
	f := startFleet(t, nodes.Options{Name: "survivors", Bare: true, ControlPlanes: 3}, "stacked")
	f.file, _, _ = strings.Cut(f.file, "- {name: worker-1")
	f.change(t, "apply")
	prerequisite(t, "BrokenLink", f.keepsTheMemberBetween)
	t.Run("LastKeepalived", f.keepsTheLastKeepalived)
}

// refusesOn runs a node command that must be refused, and then writes through the endpoint.
func refusesOn(t *testing.T, n *nodes.Node, says string, args ...string) {
	t.Helper()
	if o := hactl(t, n, args...); o.code != 5 || !strings.Contains(o.stderr, says) {
		t.Fatalf("%v: exit code %d, want 5 and %q\n%s%s", args, o.code, says, o.stdout, o.stderr)
	}
	waitEndpoint(t, n)
}

func (f *fleetLab) keepsTheMemberBetween(t *testing.T) {
	const link = "cp-2 and cp-3 cannot reach each other"
	cp := f.Node("cp-1")
	mustHactl(t, cp, "etcd", "member", "move-leader", "cp-1")
	filter := func(action string) {
		for here, there := range map[string]string{"cp-2": "cp-3", "cp-3": "cp-2"} {
			must(t, f.Node(here), "iptables", action, "INPUT", "-s", f.Node(there).Address().String(), "-p", "tcp", "--dport", "2380", "-j", "DROP")
		}
	}
	showsLink := func(want bool) func() (bool, string) {
		return func() (bool, string) {
			o := run(t, f.laptop, "sh", "-c", f.commandLine(t, "status")) // etcd itself notices lost packets only after minutes
			return strings.Contains(o.stdout, link) == want, o.stdout
		}
	}
	filter("-I")
	probed := time.After(45 * time.Second) // a node command goes by etcd's probes, which show a new break after about 40 s
	eventually(t, time.Minute, "status to name the link", showsLink(true))
	f.cluster(t, "status", 1, link, "the API needs cp-1")
	f.cluster(t, "reboot --yes", 5, link, "--allow-outage")
	whole := f.file
	f.edit(t, "cp-1,", "cp-1, absent: true,")
	f.cluster(t, "apply --yes", 5, link)
	f.file = whole
	<-probed
	refusesOn(t, cp, link, "node", "reboot")
	filter("-D")
	eventually(t, time.Minute, "the link is back", showsLink(false))
}

func (f *fleetLab) keepsTheLastKeepalived(t *testing.T) {
	holder := f.Node("cp-1") // it has the lowest address
	onOthers := func(args ...string) {
		must(t, f.Node("cp-2"), args...)
		must(t, f.Node("cp-3"), args...)
	}
	onOthers("systemctl", "stop", "haproxy")
	refusesOn(t, holder, "no other host can serve the endpoint", "node", "reboot")
	onOthers("systemctl", "start", "haproxy")
	onOthers("systemctl", "stop", "keepalived")
	f.cluster(t, "status", 1, "the API needs cp-1")
	f.cluster(t, "reboot --yes", 5, "no other host can serve the endpoint")
	refusesOn(t, holder, "this one has taken it back", "node", "reboot", "--skip-drain")
	mustHactl(t, holder, "node", "resume")
	onOthers("systemctl", "start", "keepalived")
	f.cluster(t, "status", 0, "1 may fail")
	f.change(t, "reboot --skip-check --limit cp-1")
}
