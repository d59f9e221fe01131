package repair

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/machine/listeners"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/phases/repair/internal/edits"
	"github.com/hactl/hactl/templates/lbfiles"
	"github.com/hactl/hactl/templates/staticpod"
)

// addObstacles names what keeps a failing unit or component from starting, apart from its settings. It reports
// whether that is the cause. The finding then loses its remedies, which could only be guesses.
func (t *Task) addObstacles(ctx context.Context, f *finding, log []string) bool {
	holders, unreachable := t.portHolders(ctx, f.Thing, log), t.unreachableFiles(ctx, f.Thing)
	var evidence []string
	for _, h := range holders {
		evidence = append(evidence, h.String())
	}
	changes := t.changesOf(ctx, f.Thing)
	f.Evidence = slices.Concat(evidence, unreachable, f.Evidence)
	if i := slices.IndexFunc(holders, func(h portHolder) bool { return h.blocks(changes) }); i >= 0 {
		f.Remedies, f.Fix = nil, nil
		f.orElse(fmt.Sprintf("stop %s (process %s), or give it another port; then repair again", textfile.Foreign(holders[i].Name), holders[i].PID))
		return true
	}
	if t.Preflight != nil && f.Thing == config.KubeletUnit {
		for _, fault := range t.Preflight(ctx) {
			f.Evidence = slices.Insert(f.Evidence, 0, textfile.Foreign(fault.Error()))
			f.orElse(fault.Fixes.Texts()...)
		}
	}
	onlyLooks := len(f.Fix) == len(f.Fix.Commands())
	if onlyLooks && len(holders)+len(unreachable)+len(changes) == 0 && readRecord(ctx, t.Host, f.Thing).Files != nil {
		f.Evidence = append(f.Evidence, "the cause is not known: its files are those with which it has worked, and no other process holds its ports")
	}
	return false
}

// portHolder is another program that listens on a port of a unit or component.
type portHolder struct {
	listeners.Listener
	port int
	// refused says that the unit or component could not get the port. Two programs can share one, on other addresses.
	refused bool
}

func (h portHolder) String() string {
	return fmt.Sprintf("%s (process %s) holds its port %d", textfile.Foreign(h.Name), h.PID, h.port)
}

// blocks is false if an edit has chosen the port, or another address for it.
func (h portHolder) blocks(changes []change) bool {
	choosesPort := func(e edits.Edit) bool {
		return strings.Contains(e.Old+e.New, strconv.Itoa(h.port)) || strings.Contains(strings.ToLower(e.Old+e.New), "address")
	}
	return h.refused && !slices.ContainsFunc(changes, func(c change) bool { return slices.ContainsFunc(edits.Between(c.old, c.now), choosesPort) })
}

// refusedPort matches how Go's package net reports EADDRINUSE.
var refusedPort = regexp.MustCompile(`:(\d+): bind: ` + syscall.EADDRINUSE.Error())

func (t *inspector) portHolders(ctx context.Context, reader string, log []string) (list []portHolder) {
	var refused []int
	for _, match := range refusedPort.FindAllStringSubmatch(strings.Join(log, "\n"), -1) {
		port, _ := strconv.Atoi(match[1]) // zero is no port
		refused = append(refused, port)
	}
	for _, port := range slices.Compact(slices.Sorted(slices.Values(append(t.portsOf(ctx, reader), refused...)))) {
		if port == 0 {
			continue
		}
		for _, l := range listeners.Find(ctx, t.Host, port) {
			if !strings.Contains(reader, l.Name) {
				onEveryAddress := reader == config.KubeletUnit && t.Kubelet.Address == ""
				list = append(list, portHolder{l, port, onEveryAddress || slices.Contains(refused, port)})
			}
		}
	}
	return list
}

func (t *inspector) portsOf(ctx context.Context, reader string) []int {
	switch reader {
	case roster.Etcd, etcdUnit:
		return []int{2379, 2380, 2381}
	case nodefiles.KineUnit:
		return []int{2379, 2381}
	case config.KubeletUnit:
		return []int{cmp.Or(t.Kubelet.Port, 10250)}
	}
	if isService(reader) {
		var ports []int
		for _, port := range lbfiles.Ports([]byte(t.text(ctx, balancerFileOf(reader)))) {
			ports = append(ports, int(port))
		}
		return ports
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

// unreachableFiles names the files of a component's flags that exist, but not in its container.
func (t *inspector) unreachableFiles(ctx context.Context, component string) (evidence []string) {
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
			evidence = append(evidence, textfile.Foreign(file+" of "+flag)+" exists, but is not mounted into the pod: add a hostPath volume")
		}
	}
	return evidence
}
