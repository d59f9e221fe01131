package main

import (
	"context"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// upgrade is one upgrade of all nodes by one tool, one node after the other.
type upgrade struct {
	Tool  tool
	Nodes map[string]float64 // how long each node's command took, in seconds
	Total float64            // from the first command to the end of the last, in seconds
}

// measureUpgrades measures the same number of upgrades by each tool, in turn. Each upgrade
// is that of a new cluster of the patch release before, which that release's kubeadm has
// created.
func measureUpgrades(ctx context.Context, o options, r *record) error {
	var list []upgrade
	for range o.upgrades {
		for _, by := range []tool{hactl, kubeadm} {
			err := o.inLab(ctx, r, nodes.Options{ControlPlanes: 3, Workers: 1, LoadBalancers: 1, From: build.PatchBefore}, func(b *bench) error {
				if _, err := (&builder{lab: b.lab, tool: kubeadm, endpoint: b.lab.Endpoint()}).build(ctx, serial); err != nil {
					return err
				}
				u, err := upgradeAll(ctx, b.lab, by, b.lab.Next().Kubernetes)
				list = append(list, u)
				o.say("upgrade by %s: %.1f s", by, u.Total)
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
	fmt.Fprintf(b, "\n## Upgrade to the next patch release\n\nNodes are upgraded one after the other. Both releases are the same code with different version numbers.\n\n| | hactl | kubeadm | ratio |\n|---|---|---|---|\n")
	write := func(name string, of func(upgrade) []float64) {
		values := map[tool][]float64{}
		for _, u := range r.Upgrades {
			values[u.Tool] = append(values[u.Tool], of(u)...)
		}
		writeMeasure(b, measure{name: name, unit: "s"}, values[hactl], values[kubeadm])
	}
	write("a control plane", func(u upgrade) []float64 { return []float64{u.Nodes["cp-1"], u.Nodes["cp-2"], u.Nodes["cp-3"]} })
	write("a worker", func(u upgrade) []float64 { return []float64{u.Nodes["worker-1"]} })
	write("**all four nodes**", func(u upgrade) []float64 { return []float64{u.Total} })
}
