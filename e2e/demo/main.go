// Command demo shows hactl to new users, on nodes that it boots on this machine: it creates a highly
// available cluster, runs an application, loses a control plane, and repairs damage. With
// --datastore sqlite, it shows a small cluster.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"sync"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

const (
	labName = "demo"
	podCIDR = "10.244.0.0/16"
	// binary is what make build writes.
	binary = "bin/hactl"
)

func main() {
	datastore := flag.String("datastore", "etcd", "etcd, or sqlite for a cluster with one control plane")
	picture := flag.String("picture", "", "also draw a part of the output into this SVG file")
	flag.Parse()
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt)
	defer cancel()
	if err := run(ctx, *datastore, *picture); err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

// chapter is one part of what a demo shows.
type chapter func(*stage, context.Context) error

// demo is what one datastore shows: the nodes, what happens on them, and where kubectl works afterwards.
type demo struct {
	nodes    nodes.Options
	chapters []chapter
	shell    string
}

var demos = map[string]demo{"etcd": highlyAvailable, "sqlite": small}

func run(ctx context.Context, datastore, picture string) error {
	chosen, known := demos[datastore]
	if !known {
		return fmt.Errorf("there is no demo for datastore %q, only for etcd and sqlite", datastore)
	}
	lab, err := boot(ctx, chosen.nodes)
	if err != nil {
		return err
	}
	s := &stage{Lab: lab}
	for _, play := range chosen.chapters {
		if err := play(s, ctx); err != nil {
			return err
		}
	}
	fmt.Printf(`
A shell with kubectl and hactl:  go run ./e2e/lab exec --name %s %s
Take the nodes down:             go run ./e2e/lab down --name %[1]s
`, labName, chosen.shell)
	if picture == "" {
		return nil
	}
	return os.WriteFile(picture, draw(s.highlights), 0o644)
}

// boot builds hactl while the programs of the nodes are downloaded.
func boot(ctx context.Context, o nodes.Options) (*nodes.Lab, error) {
	hactl := sync.OnceValues(func() (string, error) {
		fmt.Fprintln(os.Stderr, "Building "+binary+", which takes about 3 minutes on two cores the first time.")
		out, err := exec.CommandContext(ctx, "make", "build").CombinedOutput()
		if err != nil {
			return "", fmt.Errorf("make build: %w\n%s", err, out)
		}
		return binary, nil
	})
	go func() { _, _ = hactl() }() // the next call gets its error
	if err := nodes.Down(ctx, labName); err != nil && !errors.Is(err, nodes.ErrNoLab) {
		return nil, err
	}
	artifacts, err := build.EnsureReady(ctx, build.Options{Progress: os.Stderr}, hactl)
	if err != nil {
		return nil, err
	}
	o.Name, o.Keep, o.Progress, o.Artifacts = labName, true, os.Stderr, artifacts
	lab, err := nodes.Up(ctx, o)
	if err == nil {
		_, err = hactl()
	}
	return lab, err
}
