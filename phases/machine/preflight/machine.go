package preflight

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/forwarding"
	"github.com/hactl/hactl/internal/machine/linux"
	"github.com/hactl/hactl/internal/node/requirements"
)

// privileged reports an effective user other than root.
func (i *inspection) privileged(ctx context.Context) error {
	root, err := linux.IsRoot(ctx, i.Host)
	if err != nil || root {
		return err
	}
	fixes := []string{"run the same command with sudo"}
	if i.DryRun && !i.Joining {
		fixes = append(fixes, "or, to see the dry run on any machine, add: --skip-phases=preflight")
	}
	return fault("not root", errors.New("only root may write to /etc/kubernetes, start services and use the container runtime"), fixes...)
}

// cpus reports too few processors that this process may use.
func (t *Task) cpus(ctx context.Context) error {
	return requirements.CPUs(requirements.OfKernel(ctx, t.Host))
}

func (t *Task) memory(ctx context.Context) error {
	return requirements.Memory(requirements.OfKernel(ctx, t.Host))
}

// swap reports swap as a failure unless the kubelet is configured to accept it.
func (t *Task) swap(ctx context.Context) error {
	spaces, err := linux.SwapSpaces(ctx, t.Host)
	if len(spaces) == 0 {
		return err
	}
	what := "swap is on: " + strings.Join(spaces, ", ")
	if t.SwapAllowed {
		return faults.WarningError(what + "; the kubelet is configured to accept it, which works well only with cgroup v2")
	}
	const accept = "configure the kubelet to accept it: failSwapOn: false in a KubeletConfiguration in the file of --config"
	why := errors.New("the kubelet does not start with swap on")
	if linux.InContainer(ctx, t.Host) { // the swap is its host's
		return fault(what, why, accept)
	}
	return fault(what, why, "turn it off, now and after a reboot: hactl node prepare phase swap", "or "+accept)
}

// inPath reports a program that is missing.
func (t *Task) inPath(ctx context.Context, tool string) error {
	for _, dir := range t.Path {
		if !filepath.IsAbs(dir) {
			continue
		}
		info, err := t.Host.Stat(ctx, filepath.Join(dir, tool))
		if err == nil && info.Mode.IsRegular() && info.Mode&0o111 != 0 {
			return nil
		}
	}
	packages := map[string]string{"losetup": "util-linux (Debian, Ubuntu: mount)", "mount": "util-linux (Debian, Ubuntu: mount)", "cp": "coreutils"}
	fix := "install " + tool
	if p := packages[tool]; p != "" {
		fix = "install the package " + p
	}
	if tool == "losetup" || tool == "mount" {
		fix += ", or run: hactl node prepare"
	}
	return fault("the program "+tool+" is missing", fmt.Errorf("it is not in PATH (%s)", strings.Join(t.Path, ":")), fix)
}

// forwardingChecks report a kernel that does not forward packets of an IP version
// that the cluster uses.
func (t *Task) forwardingChecks() []faults.Check {
	addresses := []netip.Addr{t.AdvertiseAddress}
	for _, p := range t.Subnets {
		addresses = append(addresses, p.Addr())
	}
	var list []faults.Check
	for _, key := range forwarding.Needed(addresses...) {
		run := func(ctx context.Context) error { return t.forwards(ctx, key) }
		list = append(list, faults.Check{Name: "FileContent-" + dashed(linux.SysctlPath(key)), Run: run})
	}
	return list
}

func (t *Task) forwards(ctx context.Context, key string) error {
	off, err := forwarding.IsOff(ctx, t.Host, key)
	key = linux.SysctlName(key)
	if err != nil {
		return fault("the kernel setting "+key+" cannot be read", err, "see what this kernel has: sysctl -a --pattern forward")
	}
	if !off {
		return nil
	}
	return fault("the kernel does not forward packets", fmt.Errorf("%s is 0", key),
		"turn it on, now and after a reboot: add --prepare, or run hactl node prepare with the same --config",
		fmt.Sprintf("or by hand: sysctl -w %s=1", key),
		fmt.Sprintf("for the next boot: echo '%s = 1' > /etc/sysctl.d/90-kubernetes.conf", key))
}

// clock reports a time before this program was made: certificates that are made
// with such a clock are not valid once it is set.
func (t *Task) clock(context.Context) error {
	made := time.Date(2026, time.August, 1, 0, 0, 0, 0, time.UTC) // no hactl is older
	if now := t.Now(); now.Before(made) {
		return fault("the clock of this machine is wrong", fmt.Errorf("it says %s", now.UTC().Format(time.RFC3339)),
			"set it: timedatectl set-ntp true, and wait until timedatectl says it is synchronized")
	}
	return nil
}
