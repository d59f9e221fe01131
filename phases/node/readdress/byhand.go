package readdress

import (
	"context"
	"net/netip"
	"slices"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/ownaddress"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// knownAs returns the old address in the place of a new one that someone has written into a manifest by hand.
func (t *Task) knownAs(ctx context.Context, named netip.Addr) netip.Addr {
	own := ownaddress.Host{Files: t.Host, Name: t.Name, CertDir: t.CertDir, Held: t.Addresses}.Judge(ctx, named)
	if own.ByHand {
		return own.Known
	}
	return named
}

// addEditedByHand counts the kubelet's kubeconfig as changed if a move that someone has begun leads it to another
// server. What runs on this node may still use the old one.
func (t *Task) addEditedByHand(ctx context.Context) {
	file := t.Kubelet.Kubeconfig
	conf, err := nodefiles.ReadKubeconfig(ctx, t.Host, file)
	if err != nil || conf.Usable() != nil {
		return
	}
	begun := slices.ContainsFunc(t.Change.Moves, func(m nodeinfo.Move) bool { return m.ByHand })
	moved := slices.ContainsFunc(t.Change.Moves, func(m nodeinfo.Move) bool { return m.New.String() == etcd.HostOf(conf.Cluster.Server) })
	if begun && moved && !t.hasChanged(file) {
		t.Change.Files, t.Change.Restarted = append(t.Change.Files, file), false
	}
}
