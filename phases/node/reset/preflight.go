package reset

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/linux"
	"github.com/hactl/hactl/internal/workflow"
)

// rootCheck is kubeadm's name of the only check.
const rootCheck = "IsPrivilegedUser"

// PreflightPhase is phase preflight of reset: it requires root, shows what will
// be lost and asks for confirmation.
func PreflightPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:    "preflight",
		Aliases: []string{"pre-flight"},
		Title:   "show what will be lost, and ask",
		Flags:   []string{"ignore-preflight-errors"},
		Reads:   []string{"/etc/kubernetes", "/var/lib/kubelet", "the pods in the container runtime"},
		Apply: func(ctx context.Context, t *Task) error {
			if err := t.root(ctx); err != nil {
				return err
			}
			if t.Force || t.DryRun {
				return nil
			}
			text, err := t.losses(ctx)
			if err != nil || text == "" {
				return err
			}
			yes, err := t.Ask(ctx, text)
			if err == nil && !yes {
				err = faults.CodeFailed.Fault("not confirmed: nothing was changed", nil)
			}
			return err
		},
	}
}

// root returns a fault unless the effective user is root.
func (t *Task) root(ctx context.Context) error {
	root, err := linux.IsRoot(ctx, t.Host)
	if err != nil || root {
		return err
	}
	fault := faults.CodePreflight.Fault("not root", errors.New("only root may stop services and remove files of the node"),
		"run the same command with sudo")
	if slices.ContainsFunc(t.Ignore, func(n string) bool {
		return strings.EqualFold(n, "all") || strings.EqualFold(n, rootCheck)
	}) {
		workflow.Warn(ctx, "ignored: "+rootCheck+": "+fault.Error())
		return nil
	}
	return fault
}

// losses describes what a reset removes; it returns "" if that is nothing.
func (t *Task) losses(ctx context.Context) (string, error) {
	f, err := t.find(ctx)
	if err != nil {
		return "", err
	}
	var lines []string
	add := func(n int, format string, args ...any) {
		if n > 0 {
			lines = append(lines, fmt.Sprintf("  "+format, args...))
		}
	}
	runs, _ := t.kubeletRuns(ctx) // an error is reported by the phase that stops it
	if runs {
		add(1, "the kubelet is stopped")
	}
	pods, _ := t.pods(ctx, f) // as above
	add(len(pods), "%s with their containers are removed", count(len(pods), "pod"))
	add(len(f.manifests), "removed: %s", strings.Join(f.manifests, "\n           "))
	add(len(f.confs), "removed: %s", strings.Join(f.confs, "\n           "))
	add(len(f.certs), "removed: %s in %s%s", count(len(f.certs), "certificate and key file"), t.CertDir, authorities(f.certs))
	add(len(f.tmp), "removed: what is in %s/tmp", t.Dir)
	add(len(f.kubelet), "removed: what is in %s, unmounted before", t.KubeletDir)
	moved := slices.DeleteFunc(slices.Clone(f.kubelet), func(p string) bool { return path.Dir(p) == t.KubeletDir })
	add(len(moved), "removed: %s", strings.Join(moved, "\n           "))
	fate := "moved aside"
	if t.Wipes {
		fate = "deleted once another control plane works"
	}
	add(len(f.data), "%s: the data of etcd in %s; its member leaves the cluster", fate, f.data)
	add(len(t.Doomed), "%s:\n           %s", fate, strings.Join(t.Doomed, "\n           "))
	if len(lines) == 0 {
		return "", nil
	}
	for _, l := range f.left {
		isDoomed := slices.ContainsFunc(t.Doomed, func(doomed string) bool { return doomed == l.What || path.Dir(doomed) == l.What })
		if !isDoomed {
			add(1, "left alone: %s (%s)", l.What, l.Why)
		}
	}
	return "This is what is lost on " + t.NodeName + ":\n" + strings.Join(lines, "\n") + "\n", nil
}

// authorities adds that CA keys are among the certificates.
func authorities(certs []string) string {
	var keys []string
	for _, c := range certs {
		if strings.HasSuffix(c, "ca.key") {
			keys = append(keys, c)
		}
	}
	if len(keys) == 0 {
		return ""
	}
	return ", among them the keys of the cluster's CAs"
}

func count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}
