package recover

import (
	"cmp"
	"context"
	"net/netip"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/certs/certarchive"
	"github.com/hactl/hactl/phases/etcd/recovery"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// Check returns why Restore would refuse the snapshot, even on an empty machine with the name
// and the addresses of the saved control planes. It is for a rehearsal, and changes nothing.
func Check(ctx context.Context, a *app.App, content *snapshot.Content) error {
	if saved, err := openSavedHost(ctx, content); err != nil || saved != nil {
		return err
	}
	saved, err := openSaved(ctx, content)
	if err != nil {
		return err
	}
	ports := a.Ports
	ports.Host = host.NewMemory()
	ports.Hostname = func() (string, error) { return content.Node, nil }
	ports.Address = func() (netip.Addr, error) { return saved.address, nil }
	ports.Addresses = func() (list []netip.Prefix, _ error) {
		for _, n := range saved.planes {
			for _, text := range roster.Addresses(&n) {
				if ip, err := netip.ParseAddr(text); err == nil {
					list = append(list, netip.PrefixFrom(ip, ip.BitLen()))
				}
			}
		}
		return list, nil
	}
	m := app.NewMachine(ports, false)
	defer m.Close()
	files, err := saved.plan(ctx, m, RestoreInput{File: content.Name, Config: config.NewInit()}, func(workflow.Event) {})
	if err == nil && files.ExternalCA {
		workflow.Warn(ctx, "the snapshot lacks the key of a CA: a restore needs certificates and kubeconfigs from that CA")
	}
	return err
}

// plan completes in.Config from the snapshot, and returns the cluster's certificates and keys.
// It has every check of a restore that depends on the snapshot alone.
func (s *savedCluster) plan(ctx context.Context, m *app.Machine, in RestoreInput, notify func(workflow.Event)) (*certarchive.Bundle, error) {
	c, err := savedConfig(ctx, m, in, s, notify)
	if err != nil {
		return nil, err
	}
	if err := s.content.CheckVersion(cmp.Or(c.Cluster.Running.Etcd, c.Cluster.EtcdTag())); err != nil {
		return nil, err
	}
	export := &certarchive.Export{Host: s.node, Cluster: &c.Cluster, Extra: true, Now: m.Now}
	if err := workflow.Run(ctx, certarchive.ExportPhases()[:1], export, workflow.Options{Now: m.Now}); err != nil {
		fix := faults.Here.Run("use another snapshot", "hactl etcd snapshot list")
		if s.content.DatabaseOnly {
			fix = faults.Say("copy all certificates and keys of the cluster to " + c.Cluster.CertificatesDir)
		}
		return nil, faults.CodeUnsafe.Fault(in.File+" does not have all certificates and keys of its cluster", app.WithoutPhase(err)).
			With(fix)
	}
	if n := s.nodeObject(c.Node.Name); n != nil {
		c.Node.Taints = recovery.LastingTaints(n)
	}
	s.keepNames(ctx, c)
	return export.Bundle, s.keepManifests(ctx, c)
}
