// Command demo shows hactl to new users: it boots bare nodes on this machine,
// creates a highly available cluster with hactl cluster, and powers a control plane
// off. With --datastore sqlite, it shows a small cluster.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"time"

	"github.com/hactl/hactl/e2e/internal/laptop"
	"github.com/hactl/hactl/e2e/nodes"
)

const (
	labName = "demo"
	podCIDR = "10.244.0.0/16"
	// readyLimit is how long the pods may take after the network is installed.
	readyLimit = "120s"
)

func main() {
	hactl := flag.String("hactl", "bin/hactl", "the hactl to use")
	datastore := flag.String("datastore", "etcd", "etcd, or sqlite for a cluster with one control plane")
	flag.Parse()
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt)
	defer cancel()
	if err := run(ctx, *hactl, *datastore); err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

// demo is what one datastore shows: the nodes, and what happens on them.
type demo struct {
	nodes    nodes.Options
	chapters []func(context.Context, *nodes.Lab) error
}

var demos = map[string]demo{
	"etcd":   {nodes.Options{ControlPlanes: 3, Workers: 1, Bare: true}, []func(context.Context, *nodes.Lab) error{create, loss}},
	"sqlite": {nodes.Options{ControlPlanes: 1, Workers: 1}, []func(context.Context, *nodes.Lab) error{alone, worker, ready, powerCut}},
}

func run(ctx context.Context, hactl, datastore string) error {
	chosen, known := demos[datastore]
	if !known {
		return fmt.Errorf("there is no demo for datastore %q, only for etcd and sqlite", datastore)
	}
	began := time.Now()
	if err := nodes.Down(ctx, labName); err != nil && !errors.Is(err, nodes.ErrNoLab) {
		return err
	}
	chosen.nodes.Name, chosen.nodes.Keep, chosen.nodes.Progress = labName, true, os.Stderr
	lab, err := nodes.Up(ctx, chosen.nodes)
	if err != nil {
		return err
	}
	if chosen.nodes.Bare {
		_, err = laptop.Add(ctx, lab, hactl)
	} else {
		err = lab.InstallHactl(ctx, hactl)
	}
	if err != nil {
		return err
	}
	for _, chapter := range chosen.chapters {
		if err := chapter(ctx, lab); err != nil {
			return err
		}
	}
	fmt.Printf(`
This took %.0f s. Enter a node:  go run ./e2e/lab exec --name %s cp-1
Take the lab down:            go run ./e2e/lab down --name %s
`, time.Since(began).Seconds(), labName, labName)
	return nil
}

// create shows the README's file, and applies it from a machine outside the cluster.
func create(ctx context.Context, lab *nodes.Lab) error {
	example, err := os.ReadFile("docs/examples/stacked.yaml")
	if err != nil {
		return err
	}
	const file = "/root/cluster.yaml"
	operator := lab.Node(laptop.Name)
	if err := operator.WriteFile(ctx, file, []byte(laptop.Localize(lab, string(example))), 0o600); err != nil {
		return err
	}
	if err := show(ctx, operator, "cat", file); err != nil {
		return err
	}
	if err := show(ctx, operator, "hactl", "cluster", "apply", "--config", file, "--yes"); err != nil {
		return err
	}
	return show(ctx, lab.Node("cp-1"), kubectl([]string{"kubectl", "get", "nodes"})...)
}

// joinCommand returns the join command in hactl's output.
func joinCommand(out []byte) []string {
	for line := range strings.Lines(string(out)) {
		if fields := strings.Fields(line); len(fields) > 2 && fields[0] == "hactl" && fields[1] == "join" {
			return fields
		}
	}
	return []string{"hactl", "join"} // it prints what is missing
}

// joinNode runs a join command and prints one line when it succeeds.
func joinNode(ctx context.Context, n *nodes.Node, argv []string) error {
	began := time.Now()
	c, err := n.Command(ctx, argv...)
	if err != nil {
		return err
	}
	out, err := c.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", n.Name(), err, out)
	}
	fmt.Printf("  %s joined in %.1f s\n", n.Name(), time.Since(began).Seconds())
	return nil
}

// ready installs the pod network and waits until everything is ready.
func ready(ctx context.Context, lab *nodes.Lab) error {
	cp := lab.Node("cp-1")
	fmt.Println("\nInstalling the pod network and waiting for the pods.")
	if err := lab.PodNetwork(ctx, podCIDR); err != nil {
		return err
	}
	for _, wait := range [][]string{
		{"kubectl", "wait", "--for=condition=Ready", "nodes", "--all", "--timeout=" + readyLimit},
		{"kubectl", "rollout", "status", "deployment/coredns", "daemonset/kube-proxy", "-n", "kube-system", "--timeout=" + readyLimit},
		{"kubectl", "wait", "--for=condition=Ready", "pods", "--all", "-A", "--timeout=" + readyLimit},
	} {
		if _, err := cp.Run(ctx, kubectl(wait)...); err != nil {
			return err
		}
	}
	if err := show(ctx, cp, kubectl([]string{"kubectl", "get", "nodes"})...); err != nil {
		return err
	}
	return show(ctx, cp, "hactl", "status")
}

// loss powers a control plane off.
func loss(ctx context.Context, lab *nodes.Lab) error {
	cp := lab.Node("cp-1")
	fmt.Println("\nPowering cp-3 off.")
	if err := lab.Node("cp-3").PowerOff(ctx); err != nil {
		return err
	}
	began := time.Now()
	// The load balancer needs a moment to notice; a client tries again.
	const write = "until kubectl create configmap still-alive --from-literal=written=now --request-timeout=1s 2>/dev/null; do :; done"
	if err := show(ctx, cp, "env", kubeconfig, "timeout", "30", "sh", "-c", write); err != nil {
		return err
	}
	fmt.Printf("The cluster accepted this write %.1f s after the loss.\n", time.Since(began).Seconds())
	// The lost control plane needs attention, so the exit code of status is 1.
	if err := show(ctx, cp, "hactl", "status"); err != nil && !attention(err) {
		return err
	}
	return nil
}

// attention reports whether a command failed with exit code 1.
func attention(err error) bool {
	var exit *exec.ExitError
	return errors.As(err, &exit) && exit.ExitCode() == 1
}

// show prints a command, runs it on the node and shows its output.
func show(ctx context.Context, n *nodes.Node, argv ...string) error {
	fmt.Printf("\n%s# ", strings.Replace(n.Name(), laptop.Name, "laptop", 1))
	for _, a := range argv {
		if a != "env" && a != kubeconfig {
			fmt.Print(a, " ")
		}
	}
	fmt.Println()
	c, err := n.Command(ctx, argv...)
	if err != nil {
		return err
	}
	c.Stdout, c.Stderr = os.Stdout, os.Stderr
	if err := c.Run(); err != nil {
		return fmt.Errorf("%s: %w", argv[0], err)
	}
	return nil
}

const kubeconfig = "KUBECONFIG=/etc/kubernetes/admin.conf"

func kubectl(argv []string) []string { return append([]string{"env", kubeconfig}, argv...) }
