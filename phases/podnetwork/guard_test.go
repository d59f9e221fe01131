package podnetwork

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/vxlanguard"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/host/hosttest"
	"github.com/hactl/hactl/phases/port/kube/kubetest"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// These programs keep the rules of a family in a file, and show the devices in the file links.
const (
	fakeTables = `#!/bin/sh
rules=$STATE_DIR/${0##*/}.rules
case $* in
  --version) echo "v1.8.11 (nf_tables)" ;;
  *" -C "* | *" -F "*) [ -s "$rules" ] ;;
  *" -X "*) rm "$rules" ;;
esac`
	fakeRestore = `#!/bin/sh
name=${0##*/}
[ -z "$REFUSE" ] && cat >"$STATE_DIR/${name%-restore}.rules"`
	fakeIP = `#!/bin/sh
while read -r line; do
  case "$5 $line" in type* | *" $6: "*) echo "$line" ;; esac
done <"$STATE_DIR/links"`
)

// scriptHost runs the start script with a PATH that has none of this machine's network tools.
type scriptHost struct {
	*testing.T
	dir string
}

func newScriptHost(t *testing.T) scriptHost {
	h := scriptHost{t, t.TempDir()}
	for name, text := range map[string]string{
		"iptables": fakeTables, "ip6tables": fakeTables, "iptables-restore": fakeRestore, "ip6tables-restore": fakeRestore, "ip": fakeIP,
	} {
		noError(t, os.WriteFile(filepath.Join(h.dir, name), []byte(text), 0o755))
	}
	for _, name := range []string{"sh", "cat", "mv", "rm", "sleep"} {
		program, err := exec.LookPath(name)
		noError(t, err)
		noError(t, os.Symlink(program, filepath.Join(h.dir, name)))
	}
	return h
}

func tunnel(name, local string) string {
	return fmt.Sprintf("7: %s: <UP> mtu 1450 \\ vxlan id 1 local %s dev eth0 srcport 0 0 dstport 8472 nolearning\n", name, local)
}

// start has a flanneld that creates the links. It fails the test unless the pod network gets configured.
func (h scriptHost) start(links string, env ...string) {
	h.Helper()
	const flanneld = `printf %s "$0" >"$STATE_DIR/links"; printf 'FLANNEL_SUBNET=10.244.0.1/24\nFLANNEL_MTU=1450\n' >"$STATE_DIR/subnet.env"`
	start := exec.CommandContext(h.Context(), "sh", "-c", startScript, "start.sh", "sh", "-c", flanneld, links)
	start.Env = append([]string{
		"PATH=" + h.dir, "STATE_DIR=" + h.dir, "CNI_CONFIG=" + h.dir + "/conflist", "NODE_IP=10.0.0.1", vxlanguard.Variable + "=true",
	}, env...)
	out, err := start.CombinedOutput()
	_, unconfigured := os.Stat(h.dir + "/configured")
	if err := errors.Join(err, unconfigured); err != nil {
		h.Fatalf("%v: %s", err, out)
	}
}

func (h scriptHost) read(name string) string {
	data, _ := os.ReadFile(filepath.Join(h.dir, name)) // a family without rules has no file
	return string(data)
}

// drops follows the chain for a packet to an address.
func (h scriptHost) drops(address netip.Addr) bool {
	rules := h.read("ip6tables.rules")
	if address.Is4() {
		rules = h.read("iptables.rules")
	}
	for line := range strings.Lines(rules) {
		words := strings.Fields(line)
		switch {
		case slices.Contains(words, "ACCEPT"):
			h.Errorf("a rule accepts packets: %s", line)
		case slices.Contains(words, "RETURN") && netip.MustParsePrefix(words[3]).Contains(address):
			return false
		case slices.Contains(words, "DROP"):
			return true
		}
	}
	return false
}

func TestWhenThePortIsClosed(t *testing.T) {
	private4 := tunnel("flannel.1", "10.0.0.1")
	for name, c := range map[string]struct {
		links, env       string
		closed4, closed6 bool
	}{
		"Private":     {links: private4, closed4: true, closed6: true},
		"DualStack":   {links: private4 + tunnel("flannel-v6.1", "fd77::1"), closed4: true, closed6: true},
		"PublicIPv4":  {links: tunnel("flannel.1", "203.0.113.1"), closed6: true},
		"PublicIPv6":  {links: private4 + tunnel("flannel-v6.1", "2001:db8::1"), closed4: true},
		"OtherTunnel": {links: private4 + tunnel("site", "203.0.113.1")},
		"SwitchedOff": {links: private4, env: vxlanguard.Variable + "=false"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newScriptHost(t)
			h.start(private4) // whose rules must not outlast it
			h.start(c.links, c.env)
			got := []bool{h.drops(netip.MustParseAddr("203.0.113.1")), h.drops(netip.MustParseAddr("2001:db8::1"))}
			if diff := cmp.Diff([]bool{c.closed4, c.closed6}, got); diff != "" {
				t.Errorf("closed in IPv4 and IPv6 (-want +got):\n%s", diff)
			}
			if record := h.read("conflist.guard"); strings.Contains(record, "iptables-nft closed") != c.closed4 {
				t.Errorf("the record is %q", record)
			}
		})
	}
}

func TestAFailedRuleDoesNotStopFlannel(t *testing.T) {
	h := newScriptHost(t)
	h.start(tunnel("flannel.1", "10.0.0.1"), "REFUSE=1")
	if record := h.read("conflist.guard"); !strings.Contains(record, "iptables-nft closed") {
		t.Errorf("status would not miss the rule: %q", record)
	}
}

// If the script took an address for private that its chain drops, it would cut the node off.
func TestAllAgreeOnWhatIsPublic(t *testing.T) {
	h := newScriptHost(t)
	h.start("")
	for _, text := range strings.Fields(`9.255.0.1 10.0.0.1 100.63.0.1 100.64.0.1 100.7.0.1 100.99.0.1 100.127.0.1 100.128.0.1 169.254.0.1
		172.15.0.1 172.16.0.1 172.2.0.1 172.31.0.1 172.32.0.1 192.168.0.1 192.169.0.1 2001:db8::1 fc00::1 fd77::1 fd::1 fe80::1 fec0::1`) {
		address := netip.MustParseAddr(text)
		byScript := exec.CommandContext(t.Context(), "sh", "-c", guardScript+`is_private "$0"`, text).Run() != nil
		if public := vxlanguard.IsPublic(address); byScript != public || h.drops(address) != public {
			t.Errorf("%s is public: %t; for the script: %t; for the chain: %t", text, public, byScript, h.drops(address))
		}
	}
}

func TestResetRemovesTheRule(t *testing.T) {
	h := hosttest.NewMemory()
	noError(t, h.WriteFile(t.Context(), vxlanguard.RecordFile, []byte("iptables-nft closed\nip6tables-nft open\n"), 0o644))
	rules := map[string]string{"-D": "-A INPUT -p udp -m udp --dport 8472 -j HACTL-VXLAN\n", "-F": "-A HACTL-VXLAN -j DROP\n", "-X": "-N HACTL-VXLAN\n"}
	h.Handle("iptables", func(argv []string) ([]byte, error) {
		action := argv[slices.Index(argv, "mangle")+1]
		if action == "-X" && len(rules) > 1 {
			return nil, errors.New("the chain is in use")
		}
		delete(rules, action)
		return []byte(rules["-X"] + rules["-D"] + rules["-F"]), nil
	})
	noError(t, phases.Run(t.Context(), []phases.Phase[Task]{ResetPhase()}, &Task{Host: h}, phases.Options{Notify: func(e phases.Event) {
		if e.Kind == phases.Warning {
			t.Error(e.Reason)
		}
	}}))
	if len(rules) > 0 {
		t.Errorf("left behind: %q", rules)
	}
}

func TestAnEarlierFlannelGetsTheRule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := kubetest.NewMemory()
		meta := metav1.ObjectMeta{Name: ObjectName, Namespace: metav1.NamespaceSystem}
		settings := &corev1.ConfigMap{ObjectMeta: meta, Data: map[string]string{"net-conf.json": "edited", "start.sh": "exec \"$@\""}}
		set := &appsv1.DaemonSet{ObjectMeta: meta}
		set.Spec.Template.Spec.Containers = []corev1.Container{{Name: "flannel", Image: "mirror/flannel:v0.28.10", Args: []string{"-v=2"}}}
		set.Status.ObservedGeneration = 100
		noError(t, errors.Join(api.Set(settings), api.Set(set)))
		for _, restarts := range []bool{true, false} {
			u := &Update{API: api, Version: "v0.28.10", MaxUnavailable: 1}
			noError(t, phases.Run(t.Context(), []phases.Phase[Update]{UpdatePhase()}, u, phases.Options{Now: time.Now}))
			if (u.From != "") != restarts {
				t.Errorf("it has restarted from %q, want a restart: %t", u.From, restarts)
			}
		}
		noError(t, errors.Join(api.Get(t.Context(), settings), api.Get(t.Context(), set)))
		if diff := cmp.Diff(map[string]string{"net-conf.json": "edited", "start.sh": startScript}, settings.Data); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
		want := corev1.Container{
			Name: "flannel", Image: "mirror/flannel:v0.28.10", Args: []string{"-v=2"}, Env: []corev1.EnvVar{{Name: vxlanguard.Variable, Value: "true"}},
		}
		if diff := cmp.Diff(want, set.Spec.Template.Spec.Containers[0]); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	})
}

func TestCreationWarnsOfAPublicAddress(t *testing.T) {
	for address, warns := range map[string]bool{"2001:db8::1": true, "fd77::1": false} {
		api := kubetest.NewMemory()
		task := newTask(t)
		task.API = api
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-1", Annotations: map[string]string{"flannel.alpha.coreos.com/public-ipv6": address}}}
		node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
		noError(t, errors.Join(api.Set(node), api.Set(pod(ObjectName, "cp-1", true)), api.Set(pod("kube-dns", "cp-1", true))))
		var said string
		noError(t, phases.Run(t.Context(), []phases.Phase[Task]{Phase()}, task, phases.Options{Notify: func(e phases.Event) { said += e.Reason }}))
		if strings.Contains(said, "private network") != warns {
			t.Errorf("%s: %q", address, said)
		}
	}
}
