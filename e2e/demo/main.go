//go:build linux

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
	"strings"
	"sync"
	"syscall"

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
	syscall.Umask(0o022) // sudo passes on a stricter one, which would close the nodes' files to their services
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt)
	defer cancel()
	if err := run(ctx, *datastore, *picture); err != nil {
		if ctx.Err() != nil {
			err = errors.New("interrupted")
		}
		fmt.Fprintln(os.Stderr, "demo:", err)
		fmt.Fprintln(os.Stderr, "The same command continues with what is downloaded and built. To remove the nodes: sudo make demo-down")
		os.Exit(1)
	}
}

// chapter is one part of what a demo shows.
type chapter func(*stage, context.Context) error

// demo is what one datastore shows: the nodes, and what happens on them.
type demo struct {
	nodes    nodes.Options
	chapters []chapter
	// example names a file of docs/examples, and documents are added to it.
	example, documents string
}

var demos = map[string]demo{"etcd": highlyAvailable, "sqlite": small}

func run(ctx context.Context, datastore, picture string) error {
	chosen, known := demos[datastore]
	if !known {
		return fmt.Errorf("there is no demo for datastore %q, only for etcd and sqlite", datastore)
	}
	artifacts, err := buildPrograms(ctx)
	if err != nil {
		return err
	}
	s, err := chosen.play(ctx, artifacts)
	if err != nil {
		return err
	}
	fmt.Printf(`
A shell with kubectl and hactl:  sudo make demo-shell%s
Take the nodes down:             sudo make demo-down
`, strings.TrimSuffix(" DATASTORE="+datastore, " DATASTORE=etcd"))
	if picture == "" {
		return nil
	}
	return os.WriteFile(picture, draw(s.highlights), 0o644)
}

// play boots new nodes in the place of an earlier run's, and shows the chapters.
func (d demo) play(ctx context.Context, artifacts *build.Artifacts) (*stage, error) {
	err := nodes.Down(ctx, labName)
	if err != nil && !errors.Is(err, nodes.ErrNoLab) {
		return nil, err
	}
	o := d.nodes
	o.Name, o.Keep, o.Progress, o.Artifacts = labName, true, os.Stderr, artifacts
	lab, err := nodes.Up(ctx, o)
	if err != nil {
		return nil, err
	}
	s := &stage{Lab: lab, demo: d}
	for _, show := range d.chapters {
		err := show(s, ctx)
		if err != nil {
			return nil, err
		}
	}
	return s, nil
}

// buildPrograms builds hactl while the programs of the nodes are downloaded.
func buildPrograms(ctx context.Context) (*build.Artifacts, error) {
	hactl := sync.OnceValues(func() (string, error) {
		fmt.Fprintln(os.Stderr, "Building "+binary+", which takes about 3 minutes on two cores the first time.")
		out, err := exec.CommandContext(ctx, "make", "build").CombinedOutput()
		if err != nil {
			return "", fmt.Errorf("make build: %w\n%s", err, out)
		}
		return binary, nil
	})
	go func() { _, _ = hactl() }() // the next call gets its error
	artifacts, err := build.EnsureReady(ctx, build.Options{Progress: os.Stderr}, hactl)
	if err == nil {
		_, err = hactl()
	}
	return artifacts, err
}
