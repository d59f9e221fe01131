// Generate asks the programs of a release for their flags and feature gates, and replaces
// what options.txt has for that minor version. Run it at the root of the repository:
//
//	go run ./config/release/options/generate DIR...
//
// Each directory has either etcd or the five components of Kubernetes.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"time"

	"github.com/hactl/hactl/config/release/options"
)

const (
	file = "config/release/options/options.txt"
	// releaseLimit is how long the programs of one directory may take.
	releaseLimit = 10 * time.Minute
)

func main() {
	if err := generate(context.Background(), os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "generate:", err)
		os.Exit(1)
	}
}

func generate(ctx context.Context, dirs []string) error {
	if len(dirs) == 0 {
		return errors.New("name a directory with etcd, or with the components of Kubernetes")
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return fmt.Errorf("run this at the root of the repository: %w", err)
	}
	scratch, err := os.MkdirTemp("", "options")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	lists := options.Parse(string(text))
	for _, dir := range dirs {
		if err := (programs{dir, scratch}).ask(ctx, lists); err != nil {
			return fmt.Errorf("%s: %w", dir, err)
		}
	}
	return os.WriteFile(file, []byte(lists.String()), 0o644)
}

// programs are those of one release. They may write into scratch.
type programs struct{ dir, scratch string }

func (p programs) ask(ctx context.Context, lists options.Lists) (err error) {
	ctx, cancel := context.WithTimeout(ctx, releaseLimit)
	defer cancel()
	var found map[string][]string
	program := scheduler
	if _, missing := os.Stat(filepath.Join(p.dir, options.Etcd)); missing == nil {
		program, found = options.Etcd, p.etcd(ctx, lists.Names(options.Etcd))
	} else if found, err = p.kubernetes(ctx); err != nil {
		return err
	}
	out := p.run(ctx, program, "--version")
	minors := matches(`(\d+\.\d+)\.\d+`, out)
	if len(minors) == 0 {
		return fmt.Errorf("%s reports no version: %s", program, out)
	}
	for list, names := range found {
		if lists[list] == nil {
			lists[list] = map[string][]string{}
		}
		lists[list][minors[0]] = names
	}
	return nil
}

func (p programs) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	c := exec.CommandContext(ctx, filepath.Join(p.dir, program), args...)
	c.Env = []string{"HOME=" + p.scratch} // no kubeconfig and no proxy
	return c
}

// run returns the output and the error of a program, which is usually meant to fail.
func (p programs) run(ctx context.Context, program string, args ...string) string {
	out, err := p.command(ctx, program, args...).CombinedOutput()
	return fmt.Sprintf("%s\n%v", out, err)
}

// matches returns the first group of each match.
func matches(pattern, text string) (list []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		list = append(list, m[1])
	}
	return list
}
