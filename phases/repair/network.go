package repair

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/machine/machinestate"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/wait"
)

const (
	cniDir        = "/etc/cni/net.d"
	flannelPod    = machinestate.Flannel
	flannelConfig = cniDir + "/10-hactl-flannel.conflist"
)

// cniConfig is what a CNI configuration says about the addresses of pods.
type cniConfig struct {
	Name    string
	IPAM    ipam
	Plugins []struct{ IPAM ipam }
}

type ipam struct {
	DataDir, Subnet string
	Ranges          [][]struct{ Subnet string }
}

// addressing returns the directory of host-local's leases, and the subnets if the configuration has them.
func (t *inspector) addressing(ctx context.Context) (dir string, subnets []netip.Prefix) {
	for _, name := range t.names(ctx, cniDir) { // the runtime uses the first
		var c cniConfig
		if !slices.Contains([]string{".conf", ".conflist", ".json"}, path.Ext(name)) {
			continue
		}
		if json.Unmarshal([]byte(t.text(ctx, path.Join(cniDir, name))), &c) != nil || strings.Contains(name, "podman") {
			return "", nil
		}
		if len(c.Plugins) > 0 {
			c.IPAM = c.Plugins[0].IPAM
		}
		for _, r := range append(slices.Concat(c.IPAM.Ranges...), struct{ Subnet string }{c.IPAM.Subnet}) {
			if subnet, err := netip.ParsePrefix(r.Subnet); err == nil {
				subnets = append(subnets, subnet)
			}
		}
		return path.Join(cmp.Or(c.IPAM.DataDir, "/var/lib/cni/networks"), path.Base(c.Name)), subnets
	}
	return "", nil
}

// lease is an address that host-local has given a sandbox.
type lease struct {
	file    string
	address netip.Addr
	sandbox string
}

func (t *inspector) leases(ctx context.Context) (list []lease) {
	dir, _ := t.addressing(ctx)
	if dir == "" {
		return nil
	}
	for _, name := range t.names(ctx, dir) {
		if address, err := netip.ParseAddr(name); err == nil {
			file := path.Join(dir, name)
			id, _, _ := strings.Cut(t.text(ctx, file), "\n")
			list = append(list, lease{file, address, strings.TrimSpace(id)})
		}
	}
	return list
}

func (t *inspector) sandboxes(ctx context.Context) ([]cri.Sandbox, error) {
	ctx, cancel := context.WithTimeout(ctx, wait.Prompt)
	defer cancel()
	return t.Runtime.Sandboxes(ctx)
}

// leaked returns the leases without a sandbox. They must have been read before the sandboxes.
func leaked(leases []lease, pods []cri.Sandbox) []lease {
	return slices.DeleteFunc(slices.Clone(leases), func(l lease) bool {
		return slices.ContainsFunc(pods, func(p cri.Sandbox) bool { return p.ID == l.sandbox })
	})
}

func isFlannel(p cri.Sandbox) bool {
	return p.Namespace == metav1.NamespaceSystem && strings.HasPrefix(p.Pod, flannelPod+"-")
}

func (t *Task) examinePodNetwork(ctx context.Context, causes findings) (list findings) {
	if !t.IsNode() || causes.explain(nodeinfo.AnyPod) {
		return nil
	}
	leases := t.leases(ctx)
	pods, err := t.sandboxes(ctx)
	if err != nil {
		return nil
	}
	if f := t.examineFlannel(ctx, pods); f != nil {
		return findings{f}
	}
	if slices.ContainsFunc(pods, func(p cri.Sandbox) bool { return isFlannel(p) && p.Ready }) {
		list.add(t.examineGuard(ctx))
	}
	dir, subnets := t.addressing(ctx)
	size := 253 // of the usual range of a node
	if i := slices.IndexFunc(subnets, func(s netip.Prefix) bool { return s.Addr().Is4() }); i >= 0 {
		size = 1<<(32-subnets[i].Bits()) - 3
	}
	// A few leak in every cluster, and some belong to pods that are starting.
	if stale := leaked(leases, pods); len(stale) > size/2 || len(stale) > 8 && len(leases) >= size {
		evidence := fmt.Sprintf("%d of its %d leases have no pod, and the range has %d addresses: new pods get no IP addresses once it is full",
			len(stale), len(leases), size)
		list.add(t.found(nodeinfo.KindLeases, dir, nodeinfo.Leaked, evidence).with(nodeinfo.Rebuild, t.releaseLeaked))
	}
	var strays []cri.Sandbox
	for _, l := range leases {
		inRange := slices.ContainsFunc(subnets, func(s netip.Prefix) bool { return s.Contains(l.address) })
		i := slices.IndexFunc(pods, func(p cri.Sandbox) bool { return p.ID == l.sandbox && p.Ready })
		if !inRange && i >= 0 && len(subnets) > 0 && path.Base(dir) == flannelPod {
			strays = append(strays, pods[i])
		}
	}
	if path.Base(dir) == flannelPod && len(strays) == 0 {
		list.add(t.examineBridge(ctx, subnets, leases), t.examinePodLinks(ctx, leases, pods))
	}
	if len(strays) > 0 {
		evidence := fmt.Sprintf("%d pods have addresses outside the node's range, %s", len(strays), subnets[0])
		list.add(t.found(nodeinfo.KindPodNetwork, "the network of its pods", nodeinfo.Outdated, evidence).
			with(nodeinfo.Start, func(ctx context.Context) error { return t.staticPods().End(ctx, 5*time.Second, strays...) }))
	}
	return list
}

// examineFlannel judges the file that flannel's pod writes when it starts.
func (t *Task) examineFlannel(ctx context.Context, pods []cri.Sandbox) *finding {
	i := slices.IndexFunc(pods, func(p cri.Sandbox) bool { return isFlannel(p) && p.Ready })
	if i < 0 {
		return nil
	}
	if t.isOutdated(ctx, flannelPod) {
		return t.found(nodeinfo.KindPodNetwork, flannelPod, nodeinfo.Outdated, "the Node is new").with(nodeinfo.Start, t.restartFlannel)
	}
	written := t.hasLongRun(ctx, pods[i])
	file := File{Path: flannelConfig, Form: JSON, Mode: 0o644, Optional: !written}
	v := t.judge(ctx, file)
	if v.condition == "" {
		return nil
	}
	f := t.found(nodeinfo.KindFile, flannelConfig, v.condition, cmp.Or(v.why, "flannel's pod writes it when it starts"))
	if v.condition == nodeinfo.WrongMode {
		return f.with(nodeinfo.SetMode, func(ctx context.Context) error { return t.setMode(ctx, file) })
	}
	return f.with(nodeinfo.Start, t.restartFlannel)
}

// hasLongRun reports whether a pod's container has had the time to start.
func (t *inspector) hasLongRun(ctx context.Context, pod cri.Sandbox) bool {
	list, _ := t.Runtime.Containers(ctx, cri.Filter{Namespace: pod.Namespace, Pod: pod.Pod})
	return len(list) > 0 && list[0].State == cri.Running && t.Now().Sub(list[0].CreatedAt) > wait.Busy
}

func (t *Task) restartFlannel(ctx context.Context) error {
	pods, err := t.sandboxes(ctx)
	if err != nil {
		return err
	}
	before, _ := t.Host.Stat(ctx, flannelConfig)
	if err := t.keepCopy(ctx, flannelConfig); err != nil {
		return err
	}
	for _, p := range pods {
		if isFlannel(p) {
			err = errors.Join(err, staticpods.RemoveRetrying(ctx, t.Runtime, p))
		}
	}
	if err := t.clearOutdatedAfter(ctx, flannelPod, err); err != nil {
		return err
	}
	return wait.For(ctx, kubeletLimit, wait.Condition{What: "flannel has written " + flannelConfig, Check: func(ctx context.Context) (bool, string, error) {
		now, err := t.Host.Stat(ctx, flannelConfig)
		return err == nil && !now.Changed.Equal(before.Changed), "", nil
	}})
}

// releaseLeaked stops the kubelet meanwhile, so that no lease belongs to a pod that is just starting.
// The next examination starts it.
func (t *Task) releaseLeaked(ctx context.Context) error {
	if err := t.Host.Services().Stop(ctx, config.KubeletUnit); err != nil {
		return err
	}
	if err := t.markOutdated(ctx, config.KubeletUnit); err != nil {
		return err
	}
	leases := t.leases(ctx)
	pods, err := t.sandboxes(ctx)
	if err != nil {
		return err
	}
	return t.releaseLeases(ctx, leaked(leases, pods))
}

// releaseLeases moves leases into a directory next to their own, which host-local does not read.
func (t *Task) releaseLeases(ctx context.Context, list []lease) error {
	if len(list) == 0 {
		return nil
	}
	kept := path.Dir(list[0].file) + "." + t.suffix()
	if err := t.Host.Mkdir(ctx, kept, 0o700); err != nil {
		return err
	}
	t.noteKept(kept)
	for _, l := range list {
		if err := t.Host.Rename(ctx, l.file, path.Join(kept, path.Base(l.file))); err != nil && t.exists(ctx, l.file) {
			return err
		}
	}
	return nil
}
