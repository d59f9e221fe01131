package repair

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/listeners"
	"github.com/hactl/hactl/phases/shared/nodefiles"
	"github.com/hactl/hactl/phases/shared/roster"
	"github.com/hactl/hactl/templates/loadbalancer"
	"github.com/hactl/hactl/templates/staticpod"
)

// addObstacles names what keeps a failing unit or component from starting, apart from its settings.
func (t *Task) addObstacles(ctx context.Context, f *finding) {
	f.Evidence = slices.Concat(t.takenPorts(ctx, f.Thing), t.unreachableFiles(ctx, f.Thing), f.Evidence)
	if t.Preflight == nil || f.Thing != config.KubeletUnit {
		return
	}
	for _, fault := range t.Preflight(ctx) {
		f.Evidence = slices.Insert(f.Evidence, 0, phases.Foreign(fault.Error()))
		f.orElse(fault.Fixes...)
	}
}

func (t *Task) portsOf(ctx context.Context, reader string) []int {
	switch reader {
	case roster.Etcd, etcdUnit:
		return []int{2379, 2380, 2381}
	case nodefiles.KineUnit:
		return []int{2379, 2381}
	case config.KubeletUnit:
		return []int{cmp.Or(t.Kubelet.Port, 10250)}
	}
	if isService(reader) {
		return []int{int(loadbalancer.Port([]byte(t.text(ctx, balancerFileOf(reader)))))}
	}
	port := map[string]int{roster.APIServer: 6443, controllerManager: 10257, scheduler: 10259}[reader]
	pod := t.pod(ctx, reader)
	if pod != nil {
		flag, _ := staticpod.Flag(pod, "secure-port")
		given, _ := strconv.Atoi(flag)
		port = cmp.Or(given, port)
	}
	return []int{port}
}

func (t *Task) takenPorts(ctx context.Context, reader string) (evidence []string) {
	for _, port := range t.portsOf(ctx, reader) {
		if port == 0 {
			continue
		}
		for _, l := range listeners.Find(ctx, t.Host, port) {
			if !strings.Contains(reader, l.Name) {
				evidence = append(evidence, fmt.Sprintf("%s (process %s) holds its port %d", phases.Foreign(l.Name), l.PID, port))
			}
		}
	}
	return slices.Compact(evidence)
}

// unreachableFiles names the files of a component's flags that exist, but not in its container.
func (t *Task) unreachableFiles(ctx context.Context, component string) (evidence []string) {
	pod := t.pod(ctx, component)
	if pod == nil {
		return nil
	}
	c := staticpod.Main(pod)
	for _, word := range slices.Concat(c.Command, c.Args) {
		flag, file, _ := strings.Cut(word, "=")
		_, mounted := staticpod.HostPath(pod, file)
		info, err := t.Host.Stat(ctx, file)
		if path.IsAbs(file) && !mounted && err == nil && info.Mode.IsRegular() {
			evidence = append(evidence, phases.Foreign(file+" of "+flag)+" exists, but is not mounted into the pod: add a hostPath volume")
		}
	}
	return evidence
}
