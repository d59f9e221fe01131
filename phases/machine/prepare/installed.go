package prepare

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/port/wait"
)

// probeLimit is how long a binary may take to print its version.
const probeLimit = time.Minute

// missingReleases returns the releases to install. A binary that exists but cannot be used is
// an error: it is the user's.
func (t *Task) missingReleases(ctx context.Context) ([]release, error) {
	var missing []release
	for _, r := range t.releases() {
		has, err := t.has(ctx, r)
		if err != nil {
			return nil, err
		}
		if !has {
			missing = append(missing, t.fitData(ctx, r))
		}
	}
	if len(missing) == 0 {
		return nil, nil
	}
	return missing, t.checkArch()
}

func (t *Task) has(ctx context.Context, r release) (bool, error) {
	switch r.name {
	case "kubelet":
		return t.hasKubelet(ctx)
	case "cni-plugins":
		return !slices.ContainsFunc(r.binaries, func(name string) bool { return !t.exists(ctx, path.Join(r.dir, name)) }), nil
	case "containerd", "runc":
		if other, err := t.otherRuntime(ctx); other || err != nil {
			return true, err
		}
	}
	binary := t.find(ctx, r.binaries[0])
	if binary == "" {
		return false, nil
	}
	words, err := t.printVersion(ctx, binary)
	if err != nil {
		return false, unusable(binary, err)
	}
	return !t.replaces(binary) || slices.Contains(words, r.version), nil
}

// replaces reports whether an installed binary may make way for another version.
func (t *Task) replaces(binary string) bool {
	return t.ReplaceKubelet && (binary == path.Join(binDir, "kubelet") || binary == path.Join(binDir, "kubectl"))
}

func (t *Task) hasKubelet(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, probeLimit)
	defer cancel()
	binary := kubeletunit.Program(ctx, t.Host)
	ours := binary == "" || path.Dir(binary) == binDir
	version, err := kubeletunit.Version(ctx, t.Host)
	switch {
	case errors.Is(err, exec.ErrNotFound) && ours:
		return false, nil
	case errors.Is(err, exec.ErrNotFound):
		return false, faults.CodePreflight.Fault("the kubelet's unit starts "+binary+", which does not exist", nil,
			"reinstall the kubelet's package, or remove the files that this lists: systemctl cat kubelet", sameAgain)
	case t.replaces(binary):
		return version == t.Cluster.Version, nil
	case err != nil:
		return false, unusable(binary, err)
	case version == t.Cluster.Version, !t.ReplaceKubelet && kubeletunit.Fits(version, t.Cluster.Version):
		return true, nil
	}
	return false, faults.CodePreflight.Fault(
		fmt.Sprintf("%s is %s, not %s", binary, textfile.Foreign(version), t.Cluster.Version), nil,
		kubeletunit.HowToInstall(binary, t.Cluster.Version)...)
}

// printVersion runs a binary, and returns the words in which it states its version.
func (t *Task) printVersion(ctx context.Context, binary string) ([]string, error) {
	argv := []string{binary, "--version"}
	if path.Base(binary) == "kubectl" {
		argv = []string{binary, "version", "--client"}
	} else if path.Base(binary) == "helm" {
		argv = []string{binary, "version"}
	}
	var out []byte
	err := wait.For(ctx, probeLimit, wait.Condition{
		What: binary + " prints its version",
		Check: func(ctx context.Context) (done bool, status string, err error) {
			// A process that was forked while the file was being written keeps it open
			// until it runs its own program (go.dev/issue/22315).
			if out, err = t.Host.Probe(ctx, argv...); errors.Is(err, syscall.ETXTBSY) {
				return false, "it is open for writing", nil
			}
			return true, "", err
		},
	})
	return strings.Fields(string(out)), err
}

func unusable(binary string, err error) error {
	return faults.CodePreflight.Fault(binary+" is installed, but does not run", err, "repair it or remove it", sameAgain)
}
