package podnetwork

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

// These programs keep the table of a family in a file, and show the kernel's other tables from files. A rule has
// counted a packet if its sender is in the file arrived.
const (
	fakeTables = `#!/bin/sh
case $* in
  --version) echo "v1.8.11 (nf_tables)" ;;
  *" -v") while read -r sender; do echo "-A HACTL-NODES -s $sender/32 -j RETURN -c 1 134"; done <"$STATE_DIR/arrived" ;;
  *) ! rm "$STATE_DIR/locked-once" 2>/dev/null && cat "$STATE_DIR/${0##*/}.rules" ;;
esac`
	fakeRestore = `#!/bin/sh
rules=$STATE_DIR/${0##*/}; rules=${rules%-restore}.rules
input=$(cat)
case $input in *"-A ${REFUSE:-nothing} "* | *"-X ${KEEP:-nothing}"*) exit 1 ;; esac
echo "$input" | awk '
  function remove(start,  i) { for (i = 1; i <= n; i++) if (index(line[i] " ", start " ") == 1) line[i] = "" }
  FILENAME != "-" || $1 == "-A" { line[++n] = $0; next }
  /^:/ { chain = substr($1, 2); remove("-N " chain); remove("-A " chain); line[++n] = "-N " chain }
  $1 == "-I" { $1 = "-A"; line[++n] = $0 }
  $1 == "-D" { $1 = "-A"; remove($0) }
  $1 == "-F" { remove("-A " $2) }
  $1 == "-X" { remove("-N " $2) }
  END { for (i = 1; i <= n; i++) if (line[i] != "") print line[i] }' "$rules" - >"$rules.new"
mv "$rules.new" "$rules"
case $input in *"-A ${FLUSH_AFTER:-nothing} "*) : >"$rules" ;; esac`
	fakeIP = `#!/bin/sh
case $* in
  *"link show type"*) cat "$STATE_DIR/links" ;;
  *"link show dev"*) grep " $6: " "$STATE_DIR/links" ;;
  *address*) cat "$STATE_DIR/addresses" ;;
  *) cat "$STATE_DIR/$2.$5" 2>/dev/null; true ;;
esac`
	fakeBridge = `#!/bin/sh
cat "$STATE_DIR/fdb.$4" 2>/dev/null
[ "$REFUSE" != bridge ]`
)

// scriptHost runs the start script with a PATH that has none of this machine's network tools.
type scriptHost struct {
	*testing.T
	dir string
}

func newScriptHost(t *testing.T) scriptHost {
	h := scriptHost{t, t.TempDir()}
	for name, text := range map[string]string{
		"iptables": fakeTables, "ip6tables": fakeTables, "iptables-restore": fakeRestore, "ip6tables-restore": fakeRestore,
		"ip": fakeIP, "bridge": fakeBridge, "ping": "#!/bin/sh\n", "sleep": "#!/bin/sh\n",
		"iptables.rules": "", "ip6tables.rules": "", "links": "", "arrived": "",
		"net-conf.json": `{"Network": "10.244.0.0/16", "IPv6Network": "fd00:10::/56"}`,
	} {
		h.write(name, text)
	}
	for _, name := range []string{"sh", "cat", "mv", "rm", "awk", "grep", "sort"} {
		program, err := exec.LookPath(name)
		noError(t, err)
		noError(t, os.Symlink(program, filepath.Join(h.dir, name)))
	}
	return h
}

func (h scriptHost) write(name, text string) {
	file := filepath.Join(h.dir, name)
	noError(h.T, os.MkdirAll(filepath.Dir(file), 0o755))
	noError(h.T, os.WriteFile(file, []byte(text), 0o755))
}

func (h scriptHost) read(name string) string {
	data, _ := os.ReadFile(filepath.Join(h.dir, name)) // a missing file has no entries
	return string(data)
}

func (h scriptHost) addTunnel(name, local string) {
	link := fmt.Sprintf("7: %s: <UP> mtu 1450 \\ vxlan id 1 local %s dev eth0 srcport 0 0 dstport 8472 nolearning\n", name, local)
	h.write("links", h.read("links")+link)
	h.write("net/"+name+"/flags", "")
}

// setPeers writes the tables as flanneld does.
func (h scriptHost) setPeers(device string, addresses ...string) {
	var routes, neighbors, forwarding strings.Builder
	for i, address := range addresses {
		fmt.Fprintf(&routes, "10.244.%d.0/24 via 10.244.%[1]d.0 onlink\n", i)
		fmt.Fprintf(&neighbors, "10.244.%d.0 lladdr 02:00:00:00:00:%02[1]d PERMANENT\n", i)
		fmt.Fprintf(&forwarding, "02:00:00:00:00:%02d dst %s self permanent\n", i, address)
	}
	h.write("route."+device, routes.String())
	h.write("neigh."+device, neighbors.String())
	h.write("fdb."+device, forwarding.String())
}

func (h scriptHost) run(script string, env []string, args ...string) {
	h.Helper()
	c := exec.CommandContext(h.Context(), "sh", append([]string{"-c", script, "start.sh"}, args...)...)
	c.Env = append([]string{
		"PATH=" + h.dir, "STATE_DIR=" + h.dir, "CNI_CONFIG=" + h.dir + "/conflist", "NODE_IP=10.0.0.1",
		"NET_DIR=" + h.dir + "/net", "NET_CONF=" + h.dir + "/net-conf.json", "LINK_DIR=" + h.dir + "/udev",
		vxlanguard.SwitchVariable + "=true", vxlanguard.SendersVariable + "=" + vxlanguard.Nodes,
		vxlanguard.RoutesVariable + "=none", vxlanguard.ServicesVariable + "=10.96.0.0/12,fd00:96::/108",
	}, env...)
	if out, err := c.CombinedOutput(); err != nil {
		h.Fatalf("%v: %s", err, out)
	}
}

// pass runs the guard once, as it does beside a flanneld that has its peers, and returns its record.
func (h scriptHost) pass(env ...string) vxlanguard.Record {
	h.Helper()
	h.run(guardScript+"has_settled=true; recall_trials; guard_once", env)
	return h.record()
}

func (h scriptHost) record() vxlanguard.Record {
	machine := hosttest.NewMemory()
	noError(h.T, machine.WriteFile(h.Context(), vxlanguard.RecordFile, []byte(h.read("conflist.guard")), 0o644))
	return vxlanguard.ReadRecord(h.Context(), machine)
}

// packet is the first one of a connection. Without an interface, it comes through eth0.
type packet struct {
	from, to, in string
	// size is that of a datagram for flannel's port, 0 for any other packet.
	size    int
	isLocal bool
}

func tunneled(from, to string) packet { return packet{from: from, to: to, size: 100, isLocal: true} }

func (p packet) matches(rule []string) bool {
	has := func(text, address string) bool {
		source, err := vxlanguard.ParseSource(text)
		return err == nil && source.Contains(netip.MustParseAddr(address))
	}
	for i, option := range rule[:len(rule)-1] {
		value := rule[i+1]
		longest, _ := strconv.Atoi(strings.TrimPrefix(value, "0:"))
		headers := 28
		if strings.Contains(p.to, ":") {
			headers = 48
		}
		isMet, isCondition := map[string]bool{
			"-s": has(value, p.from), "-d": has(value, p.to), "-i": strings.HasPrefix(p.in, strings.TrimSuffix(value, "+")),
			"--dport": p.size > 0, "--length": p.size+headers <= longest, "--dst-type": p.isLocal, "--ctstate": false,
			"--limit-iface-in": false,
		}[option]
		if isCondition && !isMet {
			return false
		}
	}
	return true
}

// drops follows a packet through PREROUTING and, if it is for this host, INPUT.
func (h scriptHost) drops(p packet) bool {
	rules := h.read("iptables.rules")
	if strings.Contains(p.to, ":") {
		rules = h.read("ip6tables.rules")
	}
	var follow func(chain string) bool
	follow = func(chain string) bool {
		for line := range strings.Lines(rules) {
			words := strings.Fields(line)
			if words[0] != "-A" || words[1] != chain || !p.matches(words) {
				continue
			}
			switch target := words[len(words)-1]; {
			case target == "RETURN":
				return false
			case target == "DROP" || follow(target):
				return true
			case !slices.Contains(vxlanguard.Chains(), vxlanguard.Chain(target)):
				h.Errorf("a rule overrules the firewall: %s", line)
			}
		}
		return false
	}
	return follow("PREROUTING") || p.isLocal && follow("INPUT")
}

func (h scriptHost) wantDrops(want bool, packets ...packet) {
	h.Helper()
	for _, p := range packets {
		if h.drops(p) != want {
			h.Errorf("%+v is dropped: %t\n%s%s", p, !want, h.read("iptables.rules"), h.read("ip6tables.rules"))
		}
	}
}

func newNode(t *testing.T) scriptHost {
	h := newScriptHost(t)
	h.addTunnel("flannel.1", "10.0.0.1")
	h.setPeers("flannel.1", "10.0.0.2")
	return h
}

func TestWhenThePortIsClosedOnPublicAddresses(t *testing.T) {
	type tunnels map[string]string
	for name, c := range map[string]struct {
		tunnels          tunnels
		env              string
		closed4, closed6 bool
	}{
		"Private":     {tunnels: tunnels{"flannel.1": "10.0.0.1"}, closed4: true, closed6: true},
		"DualStack":   {tunnels: tunnels{"flannel.1": "10.0.0.1", "flannel-v6.1": "fd77::1"}, closed4: true, closed6: true},
		"PublicIPv4":  {tunnels: tunnels{"flannel.1": "203.0.113.1"}, closed6: true},
		"PublicIPv6":  {tunnels: tunnels{"flannel.1": "10.0.0.1", "flannel-v6.1": "2001:db8::1"}, closed4: true},
		"OtherTunnel": {tunnels: tunnels{"flannel.1": "10.0.0.1", "site": "203.0.113.1"}},
		"SwitchedOff": {tunnels: tunnels{"flannel.1": "10.0.0.1"}, env: vxlanguard.SwitchVariable + "=false"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newScriptHost(t)
			h.pass() // whose rules must not outlast it
			for device, local := range c.tunnels {
				h.addTunnel(device, local)
			}
			record := h.pass(c.env, vxlanguard.SendersVariable+"=")
			got := []bool{h.drops(tunneled("203.0.113.2", "203.0.113.1")), h.drops(tunneled("2001:db8::2", "2001:db8::1"))}
			if diff := cmp.Diff([]bool{c.closed4, c.closed6}, got); diff != "" {
				t.Errorf("closed in IPv4 and IPv6 (-want +got):\n%s", diff)
			}
			if state := record.State(vxlanguard.Families()[0], vxlanguard.PublicChain); (state == vxlanguard.Closed) != c.closed4 {
				t.Errorf("the record says %q", state)
			}
		})
	}
}

// If the script took an address for private that its chain drops, it would cut the node off.
func TestAllAgreeOnWhatIsPublic(t *testing.T) {
	h := newScriptHost(t)
	h.pass(vxlanguard.SendersVariable+"=", vxlanguard.RoutesVariable+"=")
	for _, text := range strings.Fields(`9.255.0.1 10.0.0.1 100.63.0.1 100.64.0.1 100.7.0.1 100.99.0.1 100.127.0.1 100.128.0.1 169.254.0.1
		172.15.0.1 172.16.0.1 172.2.0.1 172.31.0.1 172.32.0.1 192.168.0.1 192.169.0.1 2001:db8::1 fc00::1 fd77::1 fd::1 fe80::1 fec0::1`) {
		byScript := exec.CommandContext(t.Context(), "sh", "-c", guardScript+`is_private "$0"`, text).Run() != nil
		byChain := h.drops(tunneled(text, text))
		if public := vxlanguard.IsPublic(netip.MustParseAddr(text)); byScript != public || byChain != public {
			t.Errorf("%s is public: %t; for the script: %t; for the chain: %t", text, public, byScript, byChain)
		}
	}
}

func TestOnlyNodesSendIntoTheTunnel(t *testing.T) {
	h := newNode(t)
	h.addTunnel("flannel-v6.1", "2001:db8::1")
	h.setPeers("flannel-v6.1", "2001:db8::2")
	h.pass()
	peer := tunneled("10.0.0.2", "10.0.0.1")
	newcomer := tunneled("10.0.0.3", "10.0.0.1")
	h.wantDrops(false, peer, tunneled("2001:db8::2", "2001:db8::1"))
	h.wantDrops(true, newcomer, tunneled("2001:db8::3", "2001:db8::1"))
	for _, device := range []string{"cni0", "flannel.1"} {
		fromPod := peer
		fromPod.in = device
		h.wantDrops(true, fromPod)
	}
	for _, probe := range []packet{newcomer, tunneled("2001:db8::3", "2001:db8::1")} {
		probe.size = vxlanguard.ProbeSize
		h.wantDrops(false, probe)
		probe.size++
		h.wantDrops(true, probe)
	}

	h.setPeers("flannel.1", "10.0.0.2", "10.0.0.3")
	h.pass()
	h.wantDrops(false, peer, newcomer)

	h.write("route.flannel.1", "10.244.1.0/24 via 10.244.1.0 onlink\n") // flanneld has missed the removal of the first
	h.pass()
	h.wantDrops(true, peer)
	h.wantDrops(false, newcomer)

	h.pass(vxlanguard.SendersVariable + "=nodes,2001:db8::9,10.0.0.2")
	h.wantDrops(false, peer, tunneled("2001:db8::9", "2001:db8::1"))
}

func TestFlushedRulesComeBackOnce(t *testing.T) {
	h := newNode(t)
	h.pass()
	h.pass()
	want := h.read("iptables.rules")
	h.write("iptables.rules", "")
	h.pass()
	h.pass()
	if diff := cmp.Diff(want, h.read("iptables.rules")); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestTheSwitchAndAnotherTunnelOpenOnlyThePort(t *testing.T) {
	stranger := tunneled("10.0.0.9", "10.0.0.1")
	routed := packet{from: "10.0.0.9", to: "10.244.0.5"}
	h := newNode(t)
	h.pass()
	h.pass(vxlanguard.SwitchVariable + "=false")
	h.wantDrops(false, stranger)
	h.wantDrops(true, routed)

	h.pass()
	h.addTunnel("site", "10.0.0.1")
	if !h.pass().Has(vxlanguard.NodesChain, vxlanguard.Shared) {
		t.Error("status would not say that the port is open")
	}
	h.wantDrops(false, stranger)
	h.wantDrops(true, routed)
}

func TestAnOlderClusterClosesThePortOnlyOnceAllNodesAreHeard(t *testing.T) {
	const tried = vxlanguard.SendersVariable + "=" + vxlanguard.TriedNodes
	gateway := tunneled("10.0.0.254", "10.0.0.1")
	h := newNode(t)
	h.setPeers("flannel.1", "10.0.0.2", "10.0.1.3")
	h.write("arrived", "10.0.0.2\n")
	if unheard := fmt.Sprint(h.pass(tried).Unheard); unheard != "[10.0.1.3]" {
		t.Errorf("the record waits for %s", unheard)
	}
	h.wantDrops(false, gateway)

	h.write("arrived", "10.0.1.3\n")
	h.pass(tried)
	h.wantDrops(true, gateway)

	for _, lostInABoot := range []string{"heard", "tried.flannel.1"} {
		noError(t, os.Remove(filepath.Join(h.dir, lostInABoot)))
	}
	h.write("iptables.rules", "")
	h.pass(tried)
	h.wantDrops(true, gateway)
}

func TestNoTrialPassesBeforeFlanneldHasItsPeers(t *testing.T) {
	h := newScriptHost(t)
	h.run(guardScript+"guard_once", []string{vxlanguard.SendersVariable + "=" + vxlanguard.TriedNodes})
	h.wantDrops(false, tunneled("10.0.0.254", "10.0.0.1"))
}

func TestWhoMayRouteToPods(t *testing.T) {
	toPod := packet{from: "10.0.0.9", to: "10.244.0.5"}
	toService := packet{from: "10.0.0.9", to: "10.96.0.10"}
	inIPv6 := []packet{{from: "fd77::9", to: "fd00:10::5"}, {from: "fd77::9", to: "fd00:96::a"}}
	h := newNode(t)
	h.pass()
	h.wantDrops(true, append(inIPv6, toPod, toService, packet{from: "10.244.1.5", to: "10.244.0.5"})...)
	h.wantDrops(false,
		packet{from: "10.244.1.5", to: "10.244.0.5", in: "flannel.1"}, packet{from: "10.244.0.5", to: "10.96.0.10", in: "cni0"},
		packet{from: "10.0.0.9", to: "10.0.0.1", isLocal: true}, packet{from: "10.0.0.9", to: "198.51.100.1"},
		packet{from: "10.100.0.9", to: "10.100.0.1", isLocal: true})

	h.pass(vxlanguard.RoutesVariable + "=10.0.0.8/29")
	h.wantDrops(false, toPod, toService)
	h.wantDrops(true, append(inIPv6, packet{from: "10.0.0.16", to: "10.244.0.5"})...)

	h.pass(vxlanguard.RoutesVariable + "=")
	h.wantDrops(false, append(inIPv6, toPod, toService)...)
}

func TestClusterIPsOfIPVSAreNotTheHostsOwn(t *testing.T) {
	h := newNode(t)
	h.write("net/kube-ipvs0/flags", "")
	h.write("addresses", "2: eth1 inet 10.100.0.1/24 scope global\n3: kube-ipvs0 inet 10.96.0.10/32 scope global\n")
	h.pass()
	h.wantDrops(true, packet{from: "10.0.0.9", to: "10.96.0.10", isLocal: true})
	h.wantDrops(false, packet{from: "10.0.0.9", to: "10.100.0.1", isLocal: true})
}

func TestAListThatCannotFollowIsRemoved(t *testing.T) {
	for _, refused := range []string{string(vxlanguard.NodesChain), "bridge"} {
		h := newNode(t)
		h.pass()
		h.setPeers("flannel.1", "10.0.0.2", "10.0.0.3")
		if !h.pass("REFUSE="+refused).Has(vxlanguard.NodesChain, vxlanguard.Failed) {
			t.Errorf("%s: status would not name the failure", refused)
		}
		h.wantDrops(false, tunneled("10.0.0.3", "10.0.0.1"))
		h.wantDrops(true, tunneled("10.0.0.3", "203.0.113.1"), packet{from: "10.0.0.9", to: "10.244.0.5"})
		h.pass()
		h.wantDrops(true, tunneled("10.0.0.9", "10.0.0.1"))
	}
}

// start runs the whole script, with a flanneld that ends once the pod network is configured and the guard has a record.
func (h scriptHost) start(env ...string) {
	h.Helper()
	h.run(startScript, env, "sh", "-c", `cd "$STATE_DIR"; printf 'FLANNEL_SUBNET=10.244.0.1/24\nFLANNEL_MTU=1450\n' >subnet.env
		until [ -e configured ] && [ -s conflist.guard ]; do sleep 0; done`)
}

func TestNoFailureStopsFlannel(t *testing.T) {
	h := newNode(t)
	h.write("net/eth0/device/uevent", "DRIVER=vmxnet3\n") // and LINK_DIR is missing
	h.start("REFUSE=" + string(vxlanguard.RoutesChain))
	if record := h.record(); !record.Has(vxlanguard.RoutesChain, vxlanguard.Failed) || !record.OffloadFailed {
		t.Errorf("status would not name the failures:\n%s", h.read("conflist.guard"))
	}
}

func TestOnlyVMXNet3LosesItsOffload(t *testing.T) {
	for driver, want := range map[string]bool{"vmxnet3": true, "virtio_net": false} {
		h := newNode(t)
		h.write("net/eth1/device/uevent", "DRIVER="+driver+"\nPCI_CLASS=20000\n")
		h.write("udev/other.link", "")
		h.start()
		link := h.read("udev/" + filepath.Base(vxlanguard.LinkFile))
		if strings.Contains(link, "TransmitChecksumOffload=false") != want || h.record().OffloadFailed {
			t.Errorf("%s: %q", driver, link)
		}
	}
}
