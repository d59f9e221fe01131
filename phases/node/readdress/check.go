package readdress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/hostsfile"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/templates/staticpod"
)

// check determines the change, and refuses one that cannot succeed.
func check(ctx context.Context, t *Task) error {
	if t.Service == nil && !nodefiles.Any(ctx, t.Host, t.Kubelet.Kubeconfig) {
		return faults.CodeUsage.Fault("this machine is not a node, or this user cannot read "+t.Kubelet.Kubeconfig, nil,
			"run this as root on a control plane or a worker", "for an etcd host: hactl etcd remove, then hactl etcd join")
	}
	if err := nodefiles.CheckManifests(ctx, t.Host, staticpods.Components()...); err != nil {
		return err
	}
	if err := t.determine(ctx); err != nil || len(t.Change.Old)+len(t.Change.Moves) == 0 {
		return err
	}
	checks := []func(context.Context) error{t.checkAddresses, t.checkNoClone, t.checkBridges, t.checkEtcd}
	if t.Service == nil {
		checks = append(checks, t.checkName, t.checkEndpoint, t.checkRuntime)
	}
	for _, check := range checks {
		if err := check(ctx); err != nil {
			return err
		}
	}
	edits, err := t.edits(ctx)
	for _, e := range edits {
		t.Change.Restarted = false
		if !slices.Contains(t.Change.Files, e.Path) {
			t.Change.Files = append(t.Change.Files, e.Path)
		}
	}
	return err
}

// determine sets t.Change from an unfinished one, the input and the manifests.
func (t *Task) determine(ctx context.Context) error {
	c, err := Unfinished(ctx, t.Host)
	if err != nil {
		return err
	}
	own, err := t.ownAddresses(ctx)
	if err != nil {
		return err
	}
	if len(t.Moves)+len(c.Moves) > 0 {
		return t.determineTogether(ctx, c, len(own) > 0)
	}
	switch {
	case c.New.IsValid():
		if c.Old = append(c.Old, c.New); t.From.IsValid() && !slices.Contains(c.Old, t.From) {
			return faults.CodeUnsafe.Fault("another change of address is not finished", nil,
				"finish it first: hactl node set-address "+c.New.String())
		}
	case t.From.IsValid():
		c.Old, c.ControlPlane = []netip.Addr{t.From}, slices.Contains(own, t.From)
	case len(own) == 0:
		return faults.CodeUsage.Fault("this node has no control plane whose manifests tell the old address", nil, "name it: --from ADDRESS")
	case !slices.Contains(own, t.To) || !t.has(t.To):
		lost := slices.IndexFunc(own, func(a netip.Addr) bool { return !t.has(a) })
		c.Old, c.ControlPlane = []netip.Addr{own[max(0, lost)]}, true
	}
	if c.ControlPlane && !t.has(t.To) {
		return faults.CodeUsage.Fault("this machine does not have the address "+t.To.String(), nil,
			"see which it has: ip address", "if another node has moved there, name its old address: --from ADDRESS")
	}
	c.New, c.Old = t.To, slices.DeleteFunc(c.Old, func(a netip.Addr) bool { return a == t.To })
	t.Change = c
	if lost := slices.IndexFunc(own, func(a netip.Addr) bool { return !t.has(a) }); len(c.Old) == 0 && lost >= 0 {
		return faults.CodeUsage.Fault(fmt.Sprintf("the manifests name both %s and %s", t.To, own[lost]), nil,
			"to replace the second one: --from "+own[lost].String())
	}
	return nil
}

func (t *Task) has(a netip.Addr) bool { return slices.Contains(t.Addresses, a) }

// ownAddresses returns those in the manifests of this control plane, etcd's first.
func (t *Task) ownAddresses(ctx context.Context) (list []netip.Addr, err error) {
	urls := staticpods.ServerURL(ctx, t.Host)
	flags, err := t.memberFlags(ctx)
	if flags != nil {
		urls = flags("listen-peer-urls") + "," + flags("initial-advertise-peer-urls") + "," + urls
	}
	for link := range strings.SplitSeq(urls, ",") {
		if a, err := netip.ParseAddr(etcd.HostOf(link)); err == nil && a.IsGlobalUnicast() {
			list = append(list, t.knownAs(ctx, a))
		}
	}
	return list, err
}

func (t *Task) checkAddresses(context.Context) error {
	for _, old := range t.Change.Old {
		if old.Is4() != t.To.Is4() {
			return faults.CodeUsage.Fault(fmt.Sprintf("%s and %s are of different IP families", old, t.To), nil,
				"name an address of the same family")
		}
		if t.has(old) {
			return faults.CodeUnsafe.Fault("this machine still has the address "+old.String(),
				errors.New("the kubelet and outgoing connections could go on using it"), "remove it from its interface", again)
		}
	}
	return nil
}

func (t *Task) checkRuntime(ctx context.Context) error {
	_, err := t.Runtime.Status(ctx)
	return err
}

// checkName refuses a node whose name has changed with its address: Nodes cannot be renamed.
func (t *Task) checkName(context.Context) error {
	override, _ := t.Kubelet.Command.Flag("hostname-override")
	name := strings.ToLower(cmp.Or(override, t.Hostname))
	switch {
	case t.Change.outdates(t.Name):
		return faults.CodeUnsafe.Fault("the old address is also the name of this node, which cannot change", nil).With(
			faults.Here.Run("reset the node and join it again, or restore a snapshot", "hactl recover --snapshot FILE"))
	case name != t.Name:
		return faults.CodePreflight.Fault(fmt.Sprintf("the kubelet would register as %q, but this node is %q", name, t.Name), nil,
			"restore the host name, or add --hostname-override="+t.Name+" to "+kubeletconf.FlagsFile+" and restart the kubelet", again)
	}
	return nil
}

// checkEndpoint makes sure that the kubelet will reach its cluster.
func (t *Task) checkEndpoint(ctx context.Context) error {
	conf, err := nodefiles.ReadKubeconfig(ctx, t.Host, t.Kubelet.Kubeconfig)
	if err == nil {
		err = conf.Usable()
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", t.Kubelet.Kubeconfig, err)
	}
	servers := []string{conf.Cluster.Server}
	if admin, err := nodefiles.ReadKubeconfig(ctx, t.Host, nodefiles.Conf("admin.conf")); err == nil && admin.Usable() == nil {
		servers = append(servers, admin.Cluster.Server)
	}
	for _, server := range slices.Compact(servers) {
		if err := t.checkServer(ctx, server); err != nil {
			return err
		}
	}
	return nil
}

func (t *Task) checkServer(ctx context.Context, server string) error {
	ctx, cancel := context.WithTimeout(ctx, wait.Busy)
	defer cancel()
	if moved := t.Change.replace(server); moved != server {
		if t.Change.ControlPlane || t.together() { // that server has yet to follow
			return nil
		}
		if err := kube.Probe(ctx, t.API(moved), wait.Busy).Err; err != nil {
			return faults.CodePreflight.Fault("this node's cluster does not answer at "+moved, err,
				"begin on the control plane that has moved: hactl node set-address "+t.To.String(), again)
		}
		return nil
	}
	name := etcd.HostOf(server)
	found, _ := t.Resolve(ctx, name) // a proxy may know a name that this machine does not
	if len(found) > 0 && !slices.ContainsFunc(found, func(a netip.Addr) bool { return !t.Change.outdates(a.Unmap().String()) }) {
		return faults.CodePreflight.Fault("the endpoint "+textfile.Foreign(name)+" still resolves to the old address", nil,
			"point it to "+t.To.String()+" in the DNS, or in "+strings.Join(hostsfile.Lasting(ctx, t.Host), " and ")+" of every node", again)
	}
	return nil
}

func (t *Task) checkEtcd(ctx context.Context) error {
	if !t.Change.ControlPlane {
		return nil
	}
	if flags, _, err := t.member(ctx); err != nil || flags != nil || t.Service != nil {
		return err
	}
	server, err := staticpod.Read(ctx, t.Host, config.ManifestsDir, roster.APIServer)
	if err != nil {
		return err
	}
	if urls, _ := staticpod.Flag(server, "etcd-servers"); (Change{Old: t.Change.Old, New: t.To}).outdates(urls) {
		return faults.CodeUnsafe.Fault("an external etcd member was at the old address, too", nil,
			"move that member first, and correct --etcd-servers in "+staticpod.Path(config.ManifestsDir, roster.APIServer), again)
	}
	return nil
}
