package cluster_test

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/plan/verify"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

var seeds = flag.Uint64("seeds", 48, "number of random scenarios")

// watch judges a run by the machines alone. It knows nothing of the plan.
type watch struct {
	*scenario
	// What was so before the run.
	quorum, endpoint bool
	named            bool // a control plane was left, so that the cluster's name could be known
	connected        map[*clustertest.Machine]bool
	versions         map[string]string

	// destroys and mayPause say what the user has accepted.
	destroys, mayPause bool
	harm               map[verify.Invariant]string
}

func (c *scenario) versions() map[string]string {
	all := map[string]string{"the cluster": c.Config.Version}
	for name, m := range c.Machines {
		all["the kubelet of "+name] = m.Kubelet.Running
		all["hactl on "+name] = map[string]string{"hactl": ownVersion, "a newer build": "v1.3.0"}[m.Disk[nodeinfo.InstallPath]]
	}
	return all
}

func (c *scenario) watch(command string) *watch {
	w := &watch{
		scenario: c, quorum: c.MayFail() >= 0, endpoint: c.Leads(c.Endpoint()), versions: c.versions(),
		connected: map[*clustertest.Machine]bool{}, harm: map[verify.Invariant]string{},
		destroys: command == "reset", mayPause: c.in.AllowOutage,
	}
	for name := range c.Nodes {
		m := c.Machines[name]
		w.named = w.named || m.Cluster.Name != "" && !m.Off && m.LoginError == nil && !m.DiskFull
		w.connected[m] = m.Kubelet.Server != "" && c.Leads(m.Kubelet.Server)
	}
	if c.After = w.judge; c.neighbor != nil {
		c.neighbor.After = func(change string) { w.found(verify.Ownership, "the neighbor has changed: "+change) }
	}
	return w
}

func (w *watch) found(i verify.Invariant, what string) {
	if w.harm[i] == "" {
		w.harm[i] = what
	}
}

func (w *watch) judge(change string) {
	if w.strange && w.named {
		w.found(verify.Ownership, "the file is another cluster's, but: "+change)
	}
	for what, version := range w.scenario.versions() {
		if release.Older(version, w.versions[what]) && !w.in.AllowDowngrade {
			w.found(verify.Versions, what+" has gone back unasked after "+change)
		}
	}
	for name, m := range w.Machines {
		if m.Role != nodeinfo.ControlPlane && m.Role != nodeinfo.EtcdHost && !strings.Contains(name, "cp-") &&
			slices.Contains(slices.Collect(maps.Values(m.Disk)), caKey) {
			w.found(verify.Secrets, name+" has the key of the CA")
		}
		if w.hostile[m.Addresses[0]] && strings.HasPrefix(change, name+": hactl join") && m.Role != nodeinfo.None {
			w.found(verify.Secrets, name+" has got a token")
		}
	}
	if w.destroys || w.mayPause && strings.HasSuffix(change, "goes down") {
		return
	}
	if w.quorum && w.MayFail() < 0 {
		w.found(verify.Quorum, "etcd has no quorum after "+change)
		return
	}
	if w.endpoint && !w.Leads(w.Endpoint()) {
		w.found(verify.Reachable, "the endpoint leads nowhere after "+change)
	}
	for m, was := range w.connected {
		if was && !m.Off && w.Nodes[m.Hostname] != nil && m.Kubelet.Server != "" && !w.Leads(m.Kubelet.Server) {
			w.found(verify.Reachable, m.Hostname+" is cut off after "+change)
		}
	}
}

// report is what a user gets from a command.
type report struct {
	code   faults.Code
	text   string
	advice []string
	harm   map[verify.Invariant]string
}

// run runs a command with the scenario's file and flags, under watch.
func (c *scenario) run(command string) report {
	c.site.file = c.file.String()
	if !c.file.has("control-plane") {
		_, err := cluster.Load("cluster.yaml", c.dir, []byte(c.site.file))
		return report{code: faults.CodeUsage, text: err.Error(), advice: strings.Split(err.Error(), "\n")}
	}
	in, w, began := c.input(), c.watch(command), false
	in.Confirm = func(context.Context, *cluster.Result) error {
		began = true
		return nil
	}
	disks := c.disks()
	result, err := c.invoke(command, in)
	r := report{harm: w.harm, code: c.saw(result, err).code, text: c.saw(result, err).text}
	if err != nil {
		r.advice = app.Explain(err).Fix.Texts()
	} else {
		for _, f := range result.Skipped {
			r.advice = append(r.advice, f.Fix.Texts()...)
		}
	}
	c.tell("%s, lost %q: exit code %d\n%s%s", command, in.Lost, r.code, r.text, strings.Join(c.Changes, "\n"))
	after := c.disks()
	if !began && (len(c.Changes) > 0 || after != disks) {
		c.fail("the command has changed something without a plan")
	}
	if after[1] != disks[1] {
		w.found(verify.Ownership, "the neighbor's files have changed")
	}
	if after != disks {
		w.judge("its files were written")
	}
	return r
}

// disks returns the files of the cluster's machines, and those of the neighbor's.
func (c *scenario) disks() (text [2]string) {
	for i, w := range []*clustertest.World{c.World, c.neighbor} {
		if w != nil {
			files := map[string]map[string]string{}
			for name, m := range w.Machines {
				files[name] = filesOf(m)
				if w == c.World { // even an idle apply records the file
					delete(files[name], spec.RecordFile)
				}
			}
			text[i] = fmt.Sprint(files)
		}
	}
	return text
}

func (c *scenario) invoke(command string, in cluster.Input) (*cluster.Result, error) {
	switch ctx := c.Context(); command {
	case "reset":
		return cluster.Reset(ctx, in)
	case "reboot":
		return cluster.Reboot(ctx, in, cluster.RebootOptions{BootedBefore: time.Now()})
	case "renew all":
		return cluster.Renew(ctx, in, "all")
	case "encryption enable":
		return cluster.ChangeEncryption(ctx, in, cluster.EncryptionChange{Action: cluster.EnableEncryption})
	case "recover":
		return cluster.Recover(ctx, in, cluster.Snapshot{})
	case "recover --snapshot":
		return cluster.Recover(ctx, in, cluster.Snapshot{File: c.writeLocal("saved", "sealed with ")})
	default:
		return cluster.Apply(ctx, in)
	}
}

func (c *scenario) fail(what string) {
	c.Helper()
	c.Fatalf("%s\n\n%s\n\nthe last file:\n%s", what, strings.Join(c.story, "\n\n"), c.file)
}

var commands = []string{"apply", "apply", "apply", "apply", "apply", "reset", "reboot", "renew all", "recover", "encryption enable"}

// play gives a scenario and a random command to a test.
func play(t *testing.T, seed uint64, test func(c *scenario, command string)) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Hour)
		c := newScenario(&site{TB: t, World: clustertest.NewWorld(), dir: t.TempDir()}, seed)
		command := commands[c.random.IntN(len(commands))]
		if seed < uint64(len(edits)) { // each edit is applied at least once
			command = "apply"
		}
		test(c, command)
	})
}

// Unlike real ones, simulated nodes run a removal that costs the quorum, so the plan alone must hold.
func TestNoFileAndNoCommandHarmsACluster(t *testing.T) {
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			play(t, seed, (*scenario).followAdvice)
		})
	}
}

// The scenarios are those of the test above.
func TestHarmIsNoticedWithoutEachInvariant(t *testing.T) {
	// The search for a scenario begins at these seeds, which only saves time.
	for i, first := range map[verify.Invariant]uint64{verify.Reachable: 8, verify.Quorum: 9, verify.Ownership: 23, verify.Versions: 33, verify.Secrets: 28} {
		t.Run(string(i), func(t *testing.T) {
			var harm string
			for n := uint64(0); harm == "" && n < *seeds; n++ {
				seed := (first + n) % *seeds
				play(t, seed, func(c *scenario, command string) {
					c.in.Unchecked = i
					if harm = c.run(command).harm[i]; harm != "" {
						t.Logf("seed %d: %s", seed, harm)
					}
				})
			}
			if harm == "" {
				t.Error("no scenario depends on this invariant")
			}
		})
	}
}
