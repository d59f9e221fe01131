package recover

import (
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/phases/etcd/etcdhost"
)

// CheckUnchanged returns a fault if the flag node-name, apiserver-advertise-address or
// control-plane-endpoint asks for another value than this node has. Only Restore can change them.
func CheckUnchanged(ctx context.Context, a *app.App, flag, value string) error {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	var has []string
	fix := faults.Say("leave it out: a node keeps its name")
	switch flag {
	case "node-name":
		has, _ = m.Names(ctx)
	case "apiserver-advertise-address":
		if err := m.CheckAddress(ctx); err != nil {
			return err
		}
		has = []string{etcd.HostOf(staticpods.ServerURL(ctx, m.Host))}
		if flags, _ := etcdhost.UnitFlags(ctx, m.Host); flags != nil {
			has = append(has, etcd.HostOf(flags.ClientURLs()[0]))
		}
		if flags, _ := membership.ReadFlags(ctx, m.Host, config.ManifestsDir); flags != nil {
			has = append(has, etcd.HostOf(flags.ClientURLs()[0]))
		}
		fix = faults.Here.Run("leave it out; if the machine has a new address", "hactl node set-address ADDRESS")
	case "control-plane-endpoint":
		if admin, err := nodefiles.ReadKubeconfig(ctx, m.Host, nodefiles.Conf("admin.conf")); err == nil && admin.Usable() == nil {
			has = []string{etcd.HostOf(admin.Cluster.Server), strings.TrimPrefix(admin.Cluster.Server, "https://")}
		}
		fix = faults.Here.Run("leave it out, and after the recovery run", "hactl endpoint set HOST:PORT")
	}
	if value == "" || slices.Contains(has, value) {
		return nil
	}
	return faults.CodeUsage.Fault("without --snapshot, recover cannot change --"+flag+" to "+textfile.Foreign(value), nil).With(fix)
}
