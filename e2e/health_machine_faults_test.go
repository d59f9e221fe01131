//go:build linux && e2e && soak

package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/testing/faulttest"
)

// faultLab is a cluster with a name server outside, and with a pod on each node.
type faultLab struct{ *repairLab }

var faultNodes = []string{"worker-1", "cp-1"}

// witnesses have no probes, so that Kubernetes does not mend what hactl overlooks.
const witnesses = `{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: witness}, spec: {selector: {matchLabels: {app: witness}},
  template: {metadata: {labels: {app: witness}}, spec: {terminationGracePeriodSeconds: 0, tolerations: [{operator: Exists}],
  containers: [{name: echo, image: "` + build.EchoImage + `"}]}}}}
---
{apiVersion: v1, kind: Service, metadata: {name: witness}, spec: {selector: {app: witness}, ports: [{port: 8080}]}}`

// usersNeeds runs on the control plane, and uses nothing of hactl. $0 is the node on which a new pod must start.
const usersNeeds = `export KUBECONFIG=/etc/kubernetes/admin.conf
k() { timeout 25 kubectl "$@"; }
k get --raw /readyz --request-timeout 5s
pods=$(k get pods -l app=witness -o 'jsonpath={.items[*].metadata.name}')
addresses=$(k get pods -l app=witness -o 'jsonpath={.items[*].status.podIP}')
for address in $addresses; do ping -c 1 -W 3 -s 1400 $address; done
for pod in $pods; do
	for to in $addresses witness.default.svc.cluster.local.; do k exec $pod -- /echo get http://$to:8080 & jobs="$jobs $!"; done
	k exec $pod -- /echo resolve db.office.test. & jobs="$jobs $!"
done
for job in $jobs; do wait $job; done
name=new-$(date +%s)
trap 'k delete pod $name --now --wait=false' EXIT
k run $name --image ` + build.EchoImage + ` --overrides '{"spec": {"nodeName": "'$0'"}}'
k wait pod/$name --for condition=Ready --timeout 20s`

func startFaultLab(t *testing.T, name string) faultLab {
	f := startFleet(t, nodes.Options{Name: name, Bare: true, ControlPlanes: 1, Workers: 1}, "single")
	f.file += "- {name: worker-1, address: 10.0.0.21}\n"
	serveNames(t, f.laptop)
	for _, name := range faultNodes {
		must(t, f.Node(name), "sh", "-ec", "echo nameserver $0 >/etc/resolv.conf", f.laptop.Address().String())
	}
	f.change(t, "apply")
	must(t, f.Node("cp-1"), "sh", "-ec", damageTools+`echo "$0" | kubectl create -f -; kubectl rollout status daemonset witness --timeout 3m`, witnesses)
	l := faultLab{&repairLab{fleetLab: f}}
	eventually(t, 2*time.Minute, "the cluster to work", func() (bool, string) { return l.works(t, "worker-1") })
	return l
}

// serveNames gives each name the address of the node.
func serveNames(t *testing.T, on *nodes.Node) {
	var socket net.PacketConn
	var err error
	fatalIf(t, on.InNetwork(func() { socket, err = net.ListenPacket("udp4", on.Address().String()+":53") }))
	fatalIf(t, err)
	t.Cleanup(func() { _ = socket.Close() })
	go func() {
		for buffer := make([]byte, 1500); ; {
			n, from, err := socket.ReadFrom(buffer)
			if err != nil {
				return
			}
			var m dnsmessage.Message
			if m.Unpack(buffer[:n]) != nil || len(m.Questions) != 1 {
				continue
			}
			m.Response, m.RecursionAvailable, m.Additionals = true, true, nil
			switch q := m.Questions[0]; {
			case q.Name.String() != "db.office.test.":
				m.RCode = dnsmessage.RCodeNameError
			case q.Type == dnsmessage.TypeA:
				header := dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class, TTL: 1}
				m.Answers = []dnsmessage.Resource{{Header: header, Body: &dnsmessage.AResource{A: on.Address().As4()}}}
			}
			reply, _ := m.Pack() // the client asks again
			_, _ = socket.WriteTo(reply, from)
		}
	}()
}

// works reports whether users have what they need, and else what fails.
func (l faultLab) works(t *testing.T, victim string) (bool, string) {
	if o := run(t, l.Node(victim), "timeout", "3", "getent", "hosts", "db.office.test."); o.code != 0 {
		return false, "the host resolves no name"
	}
	o := run(t, l.Node("cp-1"), "sh", "-ec", usersNeeds, victim)
	return o.code == 0, o.stderr
}

// comesToWork gives a cluster the time to recover.
func (l faultLab) comesToWork(t *testing.T, victim string, limit time.Duration) (works bool) {
	for began := time.Now(); !works && time.Since(began) < limit; {
		if works, _ = l.works(t, victim); !works {
			time.Sleep(2 * time.Second)
		}
	}
	return works
}

// incidentRow is a row of the table.
type incidentRow struct {
	namedBy, outcome string
	took             time.Duration
}

// draw causes faults until one breaks something, and returns it with the function that ends it. It takes only
// those whose command matches a pattern.
func (l faultLab) draw(t *testing.T, n *nodes.Node, random *rand.Rand, pattern string) (faulttest.Fault, func()) {
	answers := map[string]string{}
	machine := faulttest.Machine{Spare: nodes.SpareAddress.String(), Read: func(command string) string {
		if _, known := answers[command]; !known {
			answers[command] = run(t, n, "sh", "-c", command).stdout
		}
		return answers[command]
	}}
	wanted, tried := regexp.MustCompile(pattern), map[string]bool{}
	for range 5000 {
		fault := machine.Draw(random)
		if !wanted.MatchString(fault.Cause) || tried[fault.Cause] {
			continue
		}
		tried[fault.Cause] = true
		clear(answers)
		routes := must(t, n, "sh", "-c", "ip -4 route show | grep -v ' proto kernel ' | sed 's/^/ip route replace /'")
		undo := func() { run(t, n, "sh", "-c", fault.Undo+"\n"+routes) }
		if o := run(t, n, "sh", "-ec", fault.Cause); o.code != 0 {
			t.Logf("refused: %s: %s", fault.Cause, o.stderr)
			continue
		}
		works, why := l.works(t, n.Name())
		if !works {
			t.Logf("%s on %s: %s", fault.Cause, n.Name(), why)
			return fault, undo
		}
		t.Logf("harmless: %s", fault.Cause)
		undo()
	}
	t.Fatalf("no fault that matches %q breaks anything", pattern)
	return faulttest.Fault{}, nil
}

// fixesOf returns the commands that a repair offers as fixes.
func fixesOf(r *cluster.RepairResult) (commands []string) {
	var actions []faults.Action
	for _, d := range r.Damage {
		actions = append(actions, d.Fix.Commands()...)
	}
	for _, f := range r.Findings {
		actions = append(actions, f.Fix.Commands()...)
	}
	if r.Check != nil {
		for _, p := range r.Check.Problems {
			actions = append(actions, p.Fix.Commands()...)
		}
	}
	for _, a := range actions {
		acceptsTheChange := strings.Contains(a.Command, "last-worked") // offered for a change that was intended
		if a.Command != "" && !a.Looks && !acceptsTheChange && !slices.Contains(commands, a.Command) {
			commands = append(commands, a.Command)
		}
	}
	return commands
}

// judge repairs a cluster with a fault, and runs the fixes that are left to the user.
func (l faultLab) judge(t *testing.T, n *nodes.Node, fault faulttest.Fault) (row incidentRow) {
	status := l.try(t, "status")
	repair := run(t, l.laptop, "sh", "-c", l.commandLine(t, "repair --yes -o json"))
	r := &cluster.RepairResult{}
	var text strings.Builder
	if slices.ContainsFunc(events(t, repair.stdout), func(e event) bool { return e.Type == "result" }) {
		result(t, repair.stdout, r)
		fatalIf(t, r.Text(&text))
	} else {
		text.WriteString(repair.stdout)
	}
	mended, _ := json.Marshal(r.Mended) // the plan shows their evidence
	t.Logf("status ends with %d:\n%s\nrepair ends with %d:\n%s%s", status.code, status.stdout, repair.code, &text, mended)
	row.took = repair.took
	switch names := func(text string) bool { return fault.NamedIn(strings.Split(text, "\n")) >= 0 }; {
	case names(text.String() + strings.ReplaceAll(string(mended), `","`, "\n")):
		row.namedBy = "repair"
	case status.code != 0 && names(status.stdout):
		row.namedBy = "status"
	case strings.Contains(status.stdout, "when-the-machine-has-changed") && names(run(t, n, "hactl", "node", "changes").stdout):
		row.namedBy = "the console"
	}
	if repair.code == 0 {
		if row.outcome = wasMended; !l.comesToWork(t, n.Name(), 40*time.Second) {
			t.Error("repair ends with 0, but the cluster does not work")
		}
		return row
	}
	row.outcome = wasHandedOver
	for _, fix := range fixesOf(r) {
		o := run(t, l.laptop, "sh", "-c", "cd /root; "+fix)
		if row.outcome = "its fix helps"; !l.comesToWork(t, n.Name(), 40*time.Second) {
			t.Errorf("this fix does not help: %s\n%s%s", fix, o.stdout, o.stderr)
		}
	}
	return row
}

func (l faultLab) takesBackAWrongClusterDNS(t *testing.T) {
	worker := l.Node("worker-1")
	must(t, worker, "sh", "-ec", `cp /var/lib/kubelet/config.yaml /root/good; sed -i 's/^- 10.96.0.10$/&0/' /var/lib/kubelet/config.yaml; systemctl restart kubelet`)
	defer must(t, worker, "sh", "-ec", "cmp /root/good /var/lib/kubelet/config.yaml || { cp /root/good /var/lib/kubelet/config.yaml; systemctl restart kubelet; }")
	l.cluster(t, "apply --yes", 0, "Nothing to do.")
	l.cluster(t, "repair --yes", 0, "10.96.0.100", "fixed: worker-1: kubelet.service")
}

// TestMachineFaults causes 25 faults of any kind.
func TestMachineFaults(t *testing.T) {
	l := startFaultLab(t, "faults")
	t.Run("EditThatOnlyFailsTheCheck", l.takesBackAWrongClusterDNS)
	l.causeFaults(t, make([]string, 25))
}

// TestRareMachineFaults takes the kinds that a free draw seldom reaches, because most of their faults are harmless.
func TestRareMachineFaults(t *testing.T) {
	startFaultLab(t, "rare-faults").causeFaults(t, []string{
		`nr_blocks=\d+ /tmp`, `host0 mtu`, `(cni0|flannel.1)/forwarding`, `ip_forward`, `(6443|2379) -j DROP`,
		`(8472|10250) -j DROP`, `bind,ro /(run$|var)`, `tmpfs .* /var`, `link delete cni0`,
	})
}

// causeFaults has a fault for each pattern, which HACTL_SEED chooses, in turn on a control plane and on a worker.
// At most one in eight may go unnamed.
func (l faultLab) causeFaults(t *testing.T, patterns []string) {
	seed, _ := strconv.ParseUint(cmp.Or(os.Getenv("HACTL_SEED"), "1"), 10, 64)
	var table []string
	unnamed, numbers := 0, make([]int, len(patterns))
	for i := range numbers {
		numbers[i] = i + 1
	}
	for _, number := range ownPart(t, numbers) {
		recovered := true
		t.Run(fmt.Sprint(number), func(t *testing.T) {
			n := l.Node(faultNodes[number%2])
			fault, undo := l.draw(t, n, rand.New(rand.NewPCG(seed, uint64(number))), patterns[number-1])
			row := l.judge(t, n, fault)
			undo()
			// Pods that have failed meanwhile may be in a back-off, and flannel's neighbors go with its link.
			again := l.try(t, "repair --yes")
			if again.code != 0 {
				again = l.try(t, "repair --yes")
			}
			if recovered = again.code == 0 && l.comesToWork(t, n.Name(), time.Minute); !recovered {
				t.Errorf("without the fault, the cluster still does not work:\n%s", again.stdout)
			}
			if t.Failed() {
				row.outcome = "FAILED"
			}
			if row.namedBy == "" {
				unnamed++
			}
			table = append(table, fmt.Sprintf("%2d  %-8s  %-14s  %-70.70s  named by %-11s  %-13s  %3.0f s",
				number, n.Name(), fault.Kind, fault.Cause, cmp.Or(row.namedBy, "NOTHING"), row.outcome, row.took.Seconds()))
			t.Log("row:", table[len(table)-1])
		})
		if !recovered {
			break
		}
	}
	t.Log("\n" + strings.Join(table, "\n"))
	if unnamed > len(table)/8 {
		t.Errorf("%d of %d faults were not named", unnamed, len(table))
	}
}

var harmlessChanges = []string{
	"ip link add br-office type bridge",
	"ip address add 10.77.0.9/24 dev host0",
	"ip route add 192.0.2.0/24 via 10.77.0.1",
	"sysctl -w net.ipv4.tcp_keepalive_time=600",
	"iptables -A INPUT -s 192.0.2.7 -j DROP",
	"echo nameserver 10.77.0.8 >>/etc/resolv.conf",
	"echo 10.77.0.8 printer >>/etc/hosts",
	"mount -t tmpfs -o size=1m scratch /mnt",
	"systemd-run --unit agent sleep 1h; cp /bin/true /opt/cni/bin/other",
	"echo 'maxPods: 200' >>/var/lib/kubelet/config.yaml; systemctl restart kubelet",
}

// TestHarmlessChanges ends with a reboot. Nodes share the machine's kernel, so only its name is another one.
func TestHarmlessChanges(t *testing.T) {
	l := startFaultLab(t, "harmless")
	worker := l.Node("worker-1")
	for _, change := range harmlessChanges {
		must(t, worker, "sh", "-ec", change)
	}
	settles := func(texts ...string) {
		eventually(t, 2*time.Minute, "the cluster to work", func() (bool, string) { return l.works(t, worker.Name()) })
		l.cluster(t, "status", 0, texts...)
		l.cluster(t, "apply --yes", 0, "Nothing to do.")
		l.cluster(t, "repair --yes", 0, "Found no damage, and changed nothing.")
		must(t, worker, "sh", "-c", "hactl node changes | grep 'Nothing that hactl records has changed'")
	}
	settles("Nothing needs attention.", `is new: "maxPods: 200"`)
	fatalIf(t, worker.Shutdown(t.Context()))
	fatalIf(t, worker.Boot(t.Context()))
	must(t, worker, "sh", "-ec", "echo 9.9.9 >/run/release; mount --bind /run/release /proc/sys/kernel/osrelease")
	must(t, worker, "sh", "-c", "hactl node changes | grep 'the kernel is 9.9.9'")
	settles("Nothing needs attention.")
}
