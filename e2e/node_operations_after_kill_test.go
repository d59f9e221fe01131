//go:build linux && e2e && soak

package e2e

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

// realOperation is a script for cp-1. In it, $N is a number that no earlier script has had.
type realOperation struct {
	name, script string
	// mark is a pattern of the file at whose appearance the script is killed, "" for one that runs to its end.
	mark string
}

func realOperations() []realOperation {
	const (
		outage = " --allow-outage"
		stage  = `mkdir -p "/root/new${file%/*}"; printf "$content" >/root/new$file; `
		reload = "hactl node reload $file --from /root/new" + outage
		pod    = `apiVersion: v1\nkind: Pod\nmetadata: {name: own, labels: {run: n$N}}\nspec: {hostNetwork: true, terminationGracePeriodSeconds: 1, ` +
			`containers: [{name: own, image: ` + build.EchoImage + `}]}\n`
		flag = `hactl config print cluster | sed -E '/^scheduler:/,/^[^ ]/{/^scheduler:/d; /^ /d}; ` +
			`s/^kind: ClusterConfiguration$/&\nscheduler: {extraArgs: [{name: kube-api-burst, value: "1'$N'"}]}/' >/root/new.yaml; `
		repair = "hactl node repair --yes" + outage
	)
	return []realOperation{
		{"Apply", flag + "hactl apply --config /root/new.yaml" + outage, manifestsDir + ".kube-scheduler.yaml.before"},
		{"ReloadPod", `file=` + manifestsDir + `own.yaml content="` + pod + `"; ` + stage + reload, manifestsDir + ".own.yaml.previous"},
		{"ReloadKubelet", `file=/etc/default/kubelet; content="$(grep -v '^#' $file)\n# $N\n"; ` + stage + reload, state.ReplacingDir + "/*.previous"},
		{"Renew", "hactl certs renew apiserver", "/etc/kubernetes/tmp/hactl-certs-*/unfinished"},
		{"Stop", "hactl node stop --yes; hactl node resume", state.MaintenanceFile},
		{"RepairKey", ": >/etc/kubernetes/pki/apiserver-kubelet-client.key; " + repair, ""},
		{"RepairKubelet", ": >/var/lib/kubelet/config.yaml; " + repair, ""},
	}
}

// killAtMark runs the script $1, and kills all its processes a second after a file matches $2.
const killAtMark = `set -m; bash -ec "$1" & until compgen -G "$2" >/dev/null; do kill -0 $! || exit 0; sleep 0.02; done; sleep 1; kill -KILL -- -$! || true; wait`

// TestPairsAlone and TestPairsOfThree run ten different pairs each, which HACTL_SEED draws. The first operation is killed.
func TestPairsAlone(t *testing.T) {
	f := startFleet(t, nodes.Options{Name: "pairs-alone", Bare: true, ControlPlanes: 1, Workers: 1}, "stacked")
	f.edit(t, "- {name: cp-2, address: 10.0.0.12, role: control-plane}\n", "")
	f.edit(t, "- {name: cp-3, address: 10.0.0.13, role: control-plane}\n", "")
	f.runPairs(t, 1)
}

func TestPairsOfThree(t *testing.T) {
	startFleet(t, nodes.Options{Name: "pairs-three", Bare: true, ControlPlanes: 3, Workers: 1}, "stacked").runPairs(t, 3)
}

func (f *fleetLab) runPairs(t *testing.T, planes uint64) {
	f.change(t, "apply")
	seed, _ := strconv.ParseUint(os.Getenv("HACTL_SEED"), 10, 64) // zero is a seed, too
	cp, all, drawn := f.Node("cp-1"), realOperations(), rand.New(rand.NewPCG(seed, planes))
	killable := slices.DeleteFunc(slices.Clone(all), func(op realOperation) bool { return op.mark == "" })
	var pairs [][2]realOperation
	for len(pairs) < 10 {
		pair := [2]realOperation{killable[drawn.IntN(len(killable))], all[drawn.IntN(len(all))]}
		if !slices.Contains(pairs, pair) {
			pairs = append(pairs, pair)
		}
	}
	for i, pair := range pairs {
		if !isOwn(t, i) {
			continue
		}
		first, second := pair[0], pair[1]
		numbered := func(op realOperation, n int) string { return fmt.Sprintf("N=%d; %s", 10+2*i+n, op.script) }
		prerequisite(t, fmt.Sprint(i+1, "-", first.name, "-", second.name), func(t *testing.T) {
			mustHactl(t, cp, "node", "remember")
			must(t, cp, "bash", "-c", killAtMark, "bash", numbered(first, 0), first.mark)
			if o := run(t, cp, "bash", "-ec", numbered(second, 1)); o.code != 0 {
				if !followsPending(t, cp, numbered(first, 0), o.stdout+o.stderr) {
					t.Fatalf("it has failed without naming what is unfinished:\n%s%s", o.stdout, o.stderr)
				}
				must(t, cp, "bash", "-ec", numbered(second, 1))
			}
			for round := 0; followsPending(t, cp, numbered(first, 0), ""); round++ {
				if round == 3 {
					t.Fatal("an operation stays unfinished")
				}
			}
			f.cluster(t, "apply --yes --allow-outage", 0)
			f.cluster(t, "repair --yes", 0)
			f.storesOnlyWhatIsListed(t)
		})
	}
}

// followsPending ends the first unfinished operation of a node as its facts say, and reports whether there was one.
// If said is not "", it must name that way.
func followsPending(t *testing.T, n *nodes.Node, interrupted, said string) bool {
	var facts nodeinfo.Facts
	result(t, hactl(t, n, "node", "facts", "-o", "json").stdout, &facts)
	if len(facts.Pending) == 0 {
		return false
	}
	finish := facts.Pending[0].Finish
	if said != "" && !strings.Contains(said, cmp.Or(finish.Command, finish.Text)) {
		return false
	}
	script := "export HACTL_ALLOW_OUTAGE=true; " + finish.Command
	if finish.Command == "" {
		script = interrupted
	}
	must(t, n, "bash", "-ec", script)
	return true
}

func (f *fleetLab) storesOnlyWhatIsListed(t *testing.T) {
	// A dot with only digits is a checkpoint that the kubelet was writing. hactl's temporary files have their target's name.
	const find = `find /etc/kubernetes /var/lib/hactl ! -type d; find /var/lib/kubelet -maxdepth 1 -name '.*[!0-9]*' -type f
		find /etc /opt /run /usr/local /var/cache /var/lib/kubelet -xdev -maxdepth 4 -name '*hactl*' ! -type l ! -path '/etc/hactl-lab*' ! -path '/run/*/*' ! -path '*/pods/*'`
	for _, n := range f.allButLaptop() {
		for _, file := range strings.Fields(run(t, n, "sh", "-c", find).stdout) {
			if _, listed := state.Find(state.File, file); !listed && file != manifestsDir+"own.yaml" {
				t.Errorf("%s has %s, which internal/state does not list", n.Name(), file)
			}
		}
	}
}
