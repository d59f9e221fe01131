// Command dist implements make dist: it builds the archives, packages, SBOMs and
// checksums of a release. The same commit and Go version give the same bytes. It runs
// in the root of the repository.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
)

func main() {
	version := flag.String("version", "", "version, as git describe prints it")
	out := flag.String("out", "dist", "directory for the release files")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := dist(ctx, *version, *out, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "dist:", err)
		os.Exit(1)
	}
}

func dist(ctx context.Context, version, out string, platformNames []string) error {
	platforms, err := parsePlatforms(platformNames)
	if err != nil {
		return err
	}
	r := &release{version: version, nodes: nodePlatforms(platforms), binaries: map[platform][]byte{}}
	if r.date, err = sourceDate(ctx); err != nil {
		return err
	}
	if r.number, err = packageVersion(version, r.date); err != nil {
		return err
	}
	if r.documents, err = r.generateDocuments(); err != nil {
		return err
	}
	if r.scratch, err = os.MkdirTemp("", "hactl-dist-"); err != nil {
		return err
	}
	defer os.RemoveAll(r.scratch)
	artifacts := map[string][]byte{}
	for _, p := range platforms {
		fmt.Printf("building hactl %s for %s/%s\n", version, p.os, p.arch)
		if err := r.build(ctx, p, artifacts); err != nil {
			return err
		}
	}
	if err := publish(out, artifacts); err != nil {
		return err
	}
	fmt.Println("the release files are listed in", filepath.Join(out, sumsFile))
	return nil
}

// run returns the output of a command, with env added to its environment.
func run(ctx context.Context, env []string, argv ...string) (string, error) {
	var stderr strings.Builder
	c := exec.CommandContext(ctx, argv[0], argv[1:]...)
	c.Env, c.Stderr = append(os.Environ(), env...), &stderr
	out, err := c.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", c, err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}
