package expiry

import (
	"bytes"
	"maps"
	"path"
	"slices"

	"github.com/hactl/hactl/internal/node/nodefiles"
)

// unchecked returns the names of the certificates without a date that this machine needs. Others
// may be missing: a worker has few, and only the first control plane has super-admin.conf.
func (c *check) unchecked() (names []string) {
	var manifests []byte
	for _, file := range nodefiles.Manifests() {
		data, _ := c.Files.ReadFile(c.ctx, file) // a worker has none
		manifests = append(manifests, data...)
	}
	isNode := nodefiles.Any(c.ctx, c.Files, nodefiles.Conf("kubelet.conf"))
	needs := func(name string) bool {
		switch {
		case len(c.files) == 0:
			return name != "super-admin.conf"
		case name == "ca" && isNode:
			return true
		case name == "admin.conf":
			return bytes.Contains(manifests, []byte("kube-apiserver"))
		case path.Ext(name) == ".conf":
			return bytes.Contains(manifests, []byte(nodefiles.Conf(name)))
		case (name == "etcd/server" || name == "etcd/peer") && !isNode && c.files["etcd/ca"] != nil: // a service runs the member
			return true
		}
		return bytes.Contains(manifests, []byte(path.Join(c.CertDir, name+".crt")))
	}
	known := slices.Concat(kubeconfigs, slices.Collect(maps.Keys(c.files)))
	for _, l := range c.Leaves {
		known = append(known, l.Base, l.Authority)
	}
	slices.Sort(known)
	for _, name := range slices.Compact(known) {
		if f := c.files[name]; f == nil && needs(name) || f != nil && f.Expires == nil {
			names = append(names, itemName(name))
		}
	}
	return names
}
