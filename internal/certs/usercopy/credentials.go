package usercopy

import (
	"context"
	"maps"
	"slices"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
)

// Credentials returns the kubeconfigs of root, and of the user who has run sudo, that have a client certificate for
// the cluster of this machine's admin.conf.
func Credentials(ctx context.Context, on host.Host) (list []nodeinfo.Kept) {
	admin, found := readOriginal(ctx, on, "admin.conf")
	if !found {
		return nil
	}
	n := node{admin: admin}
	for _, u := range users(ctx, on) {
		file, readable := u.read(ctx, on)
		isForHere := func(context string) bool {
			l := loginOf(file.Config, context)
			return l.client != nil && slices.ContainsFunc(l.cas, n.isOwnCA)
		}
		if readable && slices.ContainsFunc(slices.Collect(maps.Keys(file.Contexts)), isForHere) {
			list = append(list, nodeinfo.Kept{Path: file.path, Content: "your kubeconfig, which still works"})
		}
	}
	return list
}
