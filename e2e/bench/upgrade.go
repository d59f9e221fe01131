//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/hactl/hactl/e2e/build"
	clients "github.com/hactl/hactl/e2e/load"
	"github.com/hactl/hactl/e2e/nodes"
)

// upgradeWrites is how many writes the clients send per second, beside as many reads. Two 2 GHz cores cannot bear the
// full load beside three API servers, so that an upgrade would measure the queue of its clients.
const upgradeWrites = 10

// upgrade is one upgrade of all nodes by one tool, one node after the other.
type upgrade struct {
	Tool  tool
	Nodes map[string]float64 // how long each node's command took, in seconds
	Total float64            // from the first command to the end of the last, in seconds
	// Requests are those of clients that never retry, Failed those among them that failed.
	Requests, Failed int
	Writes           int     // per second
	Gap              float64 // the longest time without an acknowledged write, in seconds
	Others           float64 // share of the processors that was used outside of the lab, 0 to 1
}

// measureUpgrades measures the same number of upgrades by each tool, in turn. Each upgrade
// is that of a new cluster of the patch release before, which that release's kubeadm has
// created.
func measureUpgrades(ctx context.Context, o options, r *record) error {
	tools := []tool{hactl, kubeadm}
	if o.baseline != "" {
		tools = append(tools, baseline)
	}
	var list []upgrade
	for range o.upgrades {
		for _, by := range tools {
			err := o.inLab(ctx, r, nodes.Options{ControlPlanes: 3, Workers: 1, LoadBalancers: 1, From: build.PatchBefore}, func(b *bench) error {
				u, err := b.upgradeNewCluster(ctx, by)
				list = append(list, u)
				o.say("upgrade by %s: %.1f s %v", by, u.Total, u.Nodes)
				return err
			})
			if err != nil {
				return fmt.Errorf("upgrade by %s: %w", by, err)
			}
		}
	}
	r.Upgrades, r.UpgradesBuild = list, r.build
	return nil
}

// upgradeNewCluster lets kubeadm create a cluster, and a tool upgrade it.
func (b *bench) upgradeNewCluster(ctx context.Context, by tool) (upgrade, error) {
	program := by
	if by == baseline {
		program = hactl
		if err := b.lab.InstallHactl(ctx, b.baseline); err != nil {
			return upgrade{}, err
		}
	}
	if _, err := (&builder{lab: b.lab, tool: kubeadm, endpoint: b.lab.Endpoint()}).build(ctx, serial); err != nil {
		return upgrade{}, err
	}
	u, err := b.upgradeUnderLoad(ctx, b.lab, program)
	u.Tool = by
	return u, err
}

// upgradeUnderLoad upgrades all nodes while clients use the cluster.
func (o options) upgradeUnderLoad(ctx context.Context, lab *nodes.Lab, by tool) (upgrade, error) {
	machine, loadErr := startLoad(lab)
	admin, err := lab.Node("cp-1").ReadFile(ctx, "/etc/kubernetes/admin.conf")
	if err := errors.Join(loadErr, err); err != nil {
		return upgrade{}, err
	}
	profile := clients.Full()
	profile.Pace = time.Second / (2 * upgradeWrites)
	running, err := profile.Start(ctx, admin, lab.Endpoint(), lab.Dial)
	if err != nil {
		return upgrade{}, err
	}
	u, err := upgradeAll(ctx, lab, by, lab.Next().Kubernetes)
	noticed := running.Stop()
	o.say("clients: %s", noticed)
	u.Writes = upgradeWrites
	u.Requests, u.Failed, u.Gap = noticed.Requests, len(noticed.Failed), noticed.Gap.Seconds()
	_, u.Others, loadErr = machine.sinceStart()
	return u, errors.Join(err, loadErr)
}

// upgradeAll takes all nodes to a version.
func upgradeAll(ctx context.Context, lab *nodes.Lab, by tool, version string) (upgrade, error) {
	u := upgrade{Tool: by, Nodes: map[string]float64{}}
	b := &builder{lab: lab, tool: by}
	began := time.Now()
	for _, n := range append([]*nodes.Node{lab.Node("cp-1")}, b.joiners()...) {
		node := n.Name()
		argv := []string{string(by), "upgrade", "node"}
		if node == "cp-1" {
			argv = []string{string(by), "upgrade", "apply", version}
		}
		if by == kubeadm {
			argv[0] = path.Join(build.Next, "kubeadm")
			if node == "cp-1" {
				argv = append(argv, "--yes")
			}
		}
		m, err := b.run(ctx, node, argv)
		if err != nil {
			return u, err
		}
		u.Nodes[node] = m.Ended.Sub(m.Began).Seconds()
	}
	u.Total = time.Since(began).Seconds()
	return u, nil
}

// writeUpgrades writes the section about upgrades.
func (r record) writeUpgrades(b *strings.Builder) {
	if len(r.Upgrades) == 0 {
		return
	}
	totals := map[tool][]float64{}
	for _, u := range r.Upgrades {
		totals[u.Tool] = append(totals[u.Tool], u.Total)
	}
	fmt.Fprintf(b, "\n### Upgrade to the next patch release\n\nhactl %s; %d writes/s and as many reads; pairs of runs: %d.\n\n%s",
		r.UpgradesBuild, r.Upgrades[0].Writes, len(totals[hactl]), comparisonHead)
	write := func(name string, of func(upgrade) []float64) {
		values := map[tool][]float64{}
		for _, u := range r.Upgrades {
			values[u.Tool] = append(values[u.Tool], of(u)...)
		}
		writeMeasure(b, measure{name: name, unit: "s"}, values[hactl], values[kubeadm])
	}
	writeMeasure(b, measure{name: "all four nodes", unit: "s"}, totals[hactl], totals[kubeadm])
	if len(totals[baseline]) > 0 {
		writeMeasure(b, measure{name: "the same with the earlier hactl", unit: "s"}, totals[baseline], totals[kubeadm])
	}
	write("a worker", func(u upgrade) []float64 { return []float64{u.Nodes["worker-1"]} })
	write("longest gap between writes", func(u upgrade) []float64 { return []float64{u.Gap} })
	r.writeUpgradeClients(b)
}

func (r record) writeUpgradeClients(b *strings.Builder) {
	requests, failed, others := map[tool]int{}, map[tool]int{}, map[tool]float64{}
	for _, u := range r.Upgrades {
		requests[u.Tool] += u.Requests
		failed[u.Tool] += u.Failed
		others[u.Tool] = max(others[u.Tool], 100*u.Others)
	}
	fmt.Fprintf(b, "| failed requests | %d of %d | %d of %d | |\n",
		failed[hactl], requests[hactl], failed[kubeadm], requests[kubeadm])
	fmt.Fprintf(b, "| CPU used outside of the lab | %.0f %% | %.0f %% | |\n", others[hactl], others[kubeadm])
}
