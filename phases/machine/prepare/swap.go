package prepare

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	kubeletconfig "k8s.io/kubelet/config/v1beta1"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/linux"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	fstab = "/etc/fstab"
	// disabledSwap goes before a line of fstab, and makes it a comment.
	disabledSwap = "# disabled by hactl: "
)

func swapPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "swap", Title: "turn swap off",
		Writes: []string{fstab, "swap.target: masked"},
		Skip: func(t *Task) string {
			if acceptsSwap(&t.Cluster.Kubelet) {
				return "failSwapOn is false"
			}
			return unlessNode(t)
		},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			if t.inContainer(ctx) || t.kubeletAcceptsSwap(ctx) {
				return workflow.Done, nil
			}
			on := linux.SwapIsOn(ctx, t.Host)
			table := t.text(ctx, fstab)
			return workflow.DoneIf(!on && withoutSwap(table) == table && len(t.swapServices(ctx)) == 0, nil)
		},
		Apply: disableSwap,
	}
}

func acceptsSwap(k *kubeletconfig.KubeletConfiguration) bool {
	return k.FailSwapOn != nil && !*k.FailSwapOn
}

// kubeletAcceptsSwap reports whether this is a node already, and meant to have swap.
func (t *Task) kubeletAcceptsSwap(ctx context.Context) bool {
	return kubeletconf.Read(ctx, t.Host).AcceptsSwap() || kubeletunit.HasArgument(ctx, t.Host, "--fail-swap-on=false")
}

// swapServices returns the enabled services that turn swap on by themselves, at each boot.
func (t *Task) swapServices(ctx context.Context) []string {
	return slices.DeleteFunc([]string{"dphys-swapfile.service", "zramswap.service", "zram-config.service"}, func(unit string) bool {
		status, err := t.Host.Services().Status(ctx, unit)
		return err != nil || !status.Enabled
	})
}

// disableSwap turns swap off last, so that the next run finds an interrupted one unfinished.
func disableSwap(ctx context.Context, t *Task) error {
	// Generators add swap that fstab does not have: zram, and partitions by their type.
	if err := t.run(ctx, "systemctl", "mask", "swap.target"); err != nil {
		return err
	}
	for _, unit := range t.swapServices(ctx) {
		if err := t.run(ctx, "systemctl", "disable", unit); err != nil {
			return err
		}
	}
	table, err := nodefiles.ReadIfExists(ctx, t.Host, fstab)
	if err != nil {
		return fmt.Errorf("look for swap: %w", err)
	}
	if edited := withoutSwap(string(table)); edited != string(table) {
		if err := t.Host.ReplaceFiles(ctx, host.Content{Path: fstab, Data: []byte(edited)}); err != nil {
			return diskFault(path.Dir(fstab), err)
		}
		if err := t.Host.Services().Reload(ctx); err != nil {
			return err
		}
	}
	if err := t.run(ctx, "swapoff", "-a"); err != nil {
		return faults.CodeFailed.Fault("cannot turn swap off", err, "free enough memory for what is swapped out, or reboot", sameAgain)
	}
	return nil
}

// withoutSwap returns an fstab in which the lines for swap are comments.
func withoutSwap(table string) string {
	var edited strings.Builder
	for line := range strings.Lines(table) {
		if fields := strings.Fields(line); len(fields) > 2 && fields[2] == "swap" && !strings.HasPrefix(fields[0], "#") {
			edited.WriteString(disabledSwap)
		}
		edited.WriteString(line)
	}
	return edited.String()
}
