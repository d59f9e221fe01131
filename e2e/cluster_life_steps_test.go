//go:build linux && e2e

package e2e

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/internal/testing/lifetest"
)

// take does one step while clients call the application and write to the cluster.
func (l *lifeLab) take(t *testing.T, step lifetest.Step) {
	t.Logf("%v; victims: %v", step.Cluster.Hosts, step.Victims)
	defer l.callApplication(t, step)()
	stopWriting := l.ledger.Write(t.Context(), l.clients)
	defer stopWriting()
	l.become(step.Cluster)
	l.giveAddresses(t)
	switch step.Action {
	case lifetest.Import:
		l.file = must(t, l.laptop, "hactl", "cluster", "import", l.address(l.plane().Name())) + "\n"
		l.cluster(t, "apply --yes", 0, "Nothing to do.")
	case lifetest.Apply:
		l.apply(t, step)
	case lifetest.Renew:
		l.operate(t, step, "renew all")
	case lifetest.RotateCAs:
		l.operate(t, step, "rotate-ca all")
		// Like a user, the clients take the new kubeconfig before the old CA goes.
		stopWriting()
		l.connect(t)
		defer l.ledger.Write(t.Context(), l.clients)()
		l.restartClientsOfTheAPI(t)
		l.operate(t, step, "rotate-ca --finish")
	case lifetest.Reboot:
		l.operate(t, step, "reboot --booted-before "+time.Now().UTC().Format(time.RFC3339))
	case lifetest.Repair:
		l.damage(t, step)
		l.operate(t, step, "repair")
	case lifetest.Recover:
		stopWriting()
		time.Sleep(2 * time.Second) // a write that the survivor has not received would be lost by design
		l.cutPower(t, step.Victims...)
		l.operate(t, step, "recover --lost "+strings.Join(step.Victims, ","))
		l.reinstall(t, step.Victims...)
		l.operate(t, step, "apply")
	case lifetest.Restore:
		stopWriting()
		must(t, l.laptop, "rm", "-f", "/root/saved")
		if !l.cluster(t, `snapshot save saved --recipient "$(cat .ssh/id_ed25519.pub)"`, 0) {
			t.FailNow()
		}
		l.reinstall(t, step.Victims...)
		l.operate(t, step, "recover --snapshot saved --identity .ssh/id_ed25519")
	}
	l.become(step.Cluster.Tidied())
}

func (l *lifeLab) apply(t *testing.T, step lifetest.Step) {
	args := "apply"
	switch {
	case len(step.Victims) > 0:
		l.cutPower(t, step.Victims...)
		args += " --powered-off --lost " + strings.Join(step.Victims, ",")
	case step.Operation == lifetest.ChangeSoftware:
		args += " --allow-downgrade"
	case step.Operation == lifetest.Upgrade && !step.Cluster.Snapshots:
		args += ` --recipient "$(cat .ssh/id_ed25519.pub)"`
	}
	l.operate(t, step, args)
	// Etcd hosts and load balancers come back as hactl has left them. A node keeps its pod network's bridge.
	for _, h := range step.Cluster.Hosts {
		isNode, lost := h.Role == lifetest.ControlPlane || h.Role == lifetest.Worker, slices.Contains(step.Victims, h.Name)
		if h.Absent && !lost {
			l.isReset(t, h.Name)
		}
		if h.Absent && isNode || lost {
			l.reinstall(t, h.Name)
		}
	}
}

// operate runs a command that must succeed. If the step says so, it first kills a run of it.
func (l *lifeLab) operate(t *testing.T, step lifetest.Step, args string) {
	t.Helper()
	if step.KillAt > 0 && !l.killedAfter(t, args, 3*step.KillAt) {
		return
	}
	if !l.cluster(t, args+" --yes", 0) {
		t.FailNow()
	}
}

// phaseBegins matches the start of a top-level phase of a node's command.
var phaseBegins = regexp.MustCompile(`^\S+: .+: [^/ ]+ started$`)

// killedAfter kills a command once so many phases have begun on the hosts. A shorter one must succeed.
func (l *lifeLab) killedAfter(t *testing.T, args string, count int) bool {
	t.Helper()
	code := l.follow(t, args, func(event string, kill func()) {
		if !phaseBegins.MatchString(event) {
			return
		}
		if count--; count == 0 {
			t.Logf("killed at %q", event)
			kill()
		}
	})
	const killed = 137
	if code != 0 && code != killed {
		t.Fatalf("hactl cluster %s: exit code %d", args, code)
	}
	return code == killed
}

func (l *lifeLab) reinstall(t *testing.T, names ...string) {
	t.Helper()
	l.cutPower(t, names...)
	l.wipe(t, names...)
	for _, name := range names {
		l.provide(t, l.Node(name))
	}
	l.giveAddresses(t)
}

func (l *lifeLab) address(name string) string {
	at := slices.IndexFunc(l.now.Hosts, func(h lifetest.Host) bool { return h.Name == name })
	return l.site.AddressOf(l.now.Hosts[at])
}

// giveAddresses renumbers the machines that do not have the file's address.
func (l *lifeLab) giveAddresses(t *testing.T) {
	for _, h := range l.now.Tidied().Hosts {
		n, line := l.Node(h.Name), "ADDRESS="+l.site.AddressOf(h)+"/"
		if run(t, n, "grep", "-qF", line, "/etc/hactl-lab/node.env").code != 0 {
			renumber(t, []*nodes.Node{n}, "s|ADDRESS=.*/|"+line+"|")
			l.flags = "--accept-new-host-keys"
		}
	}
}

// renumber boots machines after an edit of their network settings.
func renumber(t *testing.T, machines []*nodes.Node, edit string) {
	for _, n := range machines {
		must(t, n, "sed", "-i", edit, "/etc/hactl-lab/node.env")
		fatalIf(t, n.PowerOff(t.Context()))
	}
	for _, n := range machines {
		fatalIf(t, n.Boot(t.Context()))
		must(t, n, "systemctl", "start", "ssh")
	}
}

// restartClientsOfTheAPI does what a rotation asks of the user for the pods that have a token.
func (l *lifeLab) restartClientsOfTheAPI(t *testing.T) {
	const script = `for namespace in lab-network demo; do
			kubectl -n $namespace rollout restart deployment,daemonset
			kubectl -n $namespace rollout status deployment,daemonset --timeout 3m
		done
		while kubectl get pods -A -o jsonpath='{.items[*].metadata.deletionTimestamp}' | grep -q .; do sleep 1; done`
	must(t, l.plane(), "env", admin, "timeout", "400", "sh", "-ec", script)
}

// lifeDamages are scripts for a host of each role.
var lifeDamages = map[nodes.Role][]string{
	nodes.ControlPlane: {
		"rm /etc/kubernetes/pki/apiserver-etcd-client.key", "rm /etc/kubernetes/manifests/kube-scheduler.yaml",
		"rm /etc/kubernetes/manifests/kube-apiserver.yaml", "systemctl stop kubelet",
	},
	nodes.Worker:       {"rm /etc/kubernetes/kubelet.conf", "rm /var/lib/kubelet/config.yaml", "systemctl stop containerd", "hostname renamed"},
	nodes.EtcdHost:     {"rm /etc/kubernetes/pki/etcd/peer.crt", "systemctl stop hactl-etcd"},
	nodes.LoadBalancer: {"rm /etc/haproxy/haproxy.cfg", "systemctl stop haproxy"},
}

func (l *lifeLab) damage(t *testing.T, step lifetest.Step) {
	victim := l.Node(step.Victims[0])
	scripts := lifeDamages[victim.Role()]
	script := scripts[step.Variant%len(scripts)]
	t.Log("damage:", script)
	must(t, victim, "sh", "-c", script)
	l.cluster(t, "status", 1, victim.Name())
}
