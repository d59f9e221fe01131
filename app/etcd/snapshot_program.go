package etcd

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/cri"
)

// etcdProgram returns the binary of the etcd that the kubelet or systemd runs on this
// machine, or else the one that is installed, or "". Root will run it, so it is never
// chosen by a process's name or port, which any user can have.
func etcdProgram(ctx context.Context, m *app.Machine) string {
	if file := programOf(ctx, m, append(podProcesses(ctx, m, roster.Etcd), unitProcesses(ctx, m)...)); file != "" {
		return file
	}
	for _, dir := range m.Programs {
		file := nodefiles.Program(ctx, m.Host, "etcd", []string{dir})
		if file != "" && units.RootOnly(ctx, m.Host, file) == nil {
			return file
		}
	}
	return ""
}

// programOf returns the first binary of some processes that only root can change, or "".
func programOf(ctx context.Context, m *app.Machine, pids []int) string {
	for _, pid := range pids {
		file := fmt.Sprintf("/proc/%d/exe", pid)
		// The process may run without root, and then must not own its binary.
		info, err := m.Host.Stat(ctx, file)
		if err == nil && info.Owner.User == 0 && info.Mode&0o022 == 0 {
			return file
		}
	}
	return ""
}

// processFinder is a container runtime that knows the processes of its containers.
type processFinder interface {
	PID(ctx context.Context, container string) (int, error)
}

// podProcesses returns the process of this node's static pod of a component, if it runs.
func podProcesses(ctx context.Context, m *app.Machine, component string) (pids []int) {
	socket, err := m.RuntimeSocket(ctx)
	if err != nil {
		return nil
	}
	client, hangUp := m.DialRuntime(socket)
	defer hangUp()
	finder, ok := client.(processFinder)
	names, err := m.Names(ctx)
	if !ok || err != nil {
		return nil
	}
	// Without an answer, an installed etcd may do.
	list, _ := client.Containers(ctx, cri.Filter{Namespace: metav1.NamespaceSystem, Name: component})
	for _, c := range list {
		name, isStatic := strings.CutPrefix(c.Pod, component+"-")
		if c.State != cri.Running || !isStatic || !slices.Contains(names, name) {
			continue
		}
		if pid, err := finder.PID(ctx, c.ID); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

// unitProcesses returns the main processes of the units of etcd that run.
func unitProcesses(ctx context.Context, m *app.Machine) (pids []int) {
	for _, unit := range []string{etcdmember.UnitName, "etcd.service"} {
		out, _ := m.Host.Probe(ctx, "systemctl", "show", "--property=MainPID", "--value", unit)
		pid, _ := strconv.Atoi(strings.TrimSpace(string(out)))
		// A unit can also run a script or a container engine.
		if name, _ := m.Host.ReadFile(ctx, fmt.Sprintf("/proc/%d/comm", pid)); string(name) == "etcd\n" {
			pids = append(pids, pid)
		}
	}
	return pids
}
