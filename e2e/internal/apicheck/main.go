// Command apicheck fails if an exported Go name of a release was removed or changed
// incompatibly, or if there is a new one that allowed.txt does not list. It runs in the root of the repository. Its argument is a commit, by default the
// latest release.
package main

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/e2e/internal/released"
)

const module = "github.com/hactl/hactl"

func main() {
	commit := released.Latest
	if len(os.Args) > 1 {
		commit = os.Args[1]
	}
	if err := check(context.Background(), commit); err != nil {
		fmt.Fprintln(os.Stderr, "apicheck:", err)
		os.Exit(1)
	}
}

func check(ctx context.Context, commit string) error {
	dir, err := os.MkdirTemp("", "hactl-released-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := released.Extract(ctx, ".", commit, dir); err != nil {
		return err
	}
	apidiff, api := filepath.Join(dir, "apidiff"), filepath.Join(dir, "api")
	if _, err := run(ctx, "e2e/toolchain/release", "go", "build", "-o", apidiff, "golang.org/x/exp/cmd/apidiff"); err != nil {
		return err
	}
	if _, err := run(ctx, dir, apidiff, "-m", "-w", api, module); err != nil {
		return err
	}
	report, err := run(ctx, ".", apidiff, "-m", api, module)
	if err != nil {
		return err
	}
	incompatible, compatible, _ := strings.Cut(report, "Compatible changes:\n")
	if changes := breaking(strings.TrimPrefix(incompatible, "Incompatible changes:\n")); changes != "" {
		return fmt.Errorf("incompatible with commit %.7s:\n%skeep the released names, and add new ones beside them",
			commit, changes)
	}
	if names := unlisted(compatible, allowed); len(names) > 0 && commit == released.Latest {
		return fmt.Errorf("these exported names are new, and a release would freeze them:\n%s\n"+
			"move them below an internal/, or add them to e2e/internal/apicheck/allowed.txt", strings.Join(names, "\n"))
	}
	return nil
}

// allowed lists the exported names that may be added to the latest release.
//
//go:embed allowed.txt
var allowed string

// unlisted returns the additions in apidiff's report that a list lacks. The lab is no part of the product.
func unlisted(report, list string) (names []string) {
	for line := range strings.Lines(report) {
		name, added := strings.CutSuffix(strings.TrimSpace(line), ": added")
		name = strings.TrimPrefix(strings.Replace(name, "package "+module+"/", "./", 1), "- ")
		name = strings.TrimPrefix(name, "./")
		if added && !strings.HasPrefix(name, "e2e") && !slices.Contains(strings.Split(list, "\n"), name) {
			names = append(names, name)
		}
	}
	return names
}

// breaking returns the lines of apidiff's report that break callers. The values of
// constants, such as default versions, may change.
func breaking(report string) string {
	var b strings.Builder
	for line := range strings.Lines(report) {
		if !strings.Contains(line, ": value changed from ") && !onlyMoved(line) {
			b.WriteString(line)
		}
	}
	return b.String()
}

// onlyMoved reports whether a line is about a type that has left an internal package, where no caller
// could name it. A signature with an alias of such a type reads the same on both sides.
func onlyMoved(line string) bool {
	_, change, _ := strings.Cut(strings.TrimSpace(line), ": changed from ")
	from, to, found := strings.Cut(change, " to ")
	const plan = module + "/app/cluster/internal/plan"
	from = strings.ReplaceAll(from, module+"/internal/phases/", module+"/phases/")
	return found && (from == to || from == strings.ReplaceAll(to, plan+"/step.", plan+"."))
}

// run returns the output of a command. It sets the options of make build, so that
// both source trees share its compiled packages.
func run(ctx context.Context, dir string, argv ...string) (string, error) {
	var stderr strings.Builder
	c := exec.CommandContext(ctx, argv[0], argv[1:]...)
	c.Dir, c.Stderr = dir, &stderr
	c.Env = append(c.Environ(), "CGO_ENABLED=0", "GOFLAGS=-trimpath -buildvcs=false -tags=grpcnotrace -gcflags=all=-dwarf=false")
	out, err := c.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", c, err, &stderr)
	}
	return string(out), nil
}
