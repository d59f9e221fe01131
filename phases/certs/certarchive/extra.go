package certarchive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
)

// ExtraFiles lists the files of this node that the settings of the components
// name in addition to the certificates, such as an EncryptionConfiguration or an
// audit policy. Each control-plane node needs them
// (https://github.com/kubernetes/kubeadm/issues/1562). Paths that do not
// exist, directories and logs are left out.
func ExtraFiles(ctx context.Context, h host.Files, c *config.Cluster) ([]string, error) {
	l := NewLayout(c)
	components := []config.Component{c.APIServer, c.ControllerManager, c.Scheduler}
	if c.Etcd.Local != nil {
		components = append(components, config.Component{ExtraArgs: c.Etcd.Local.ExtraArgs})
	}
	var list []string
	for _, component := range components {
		for _, file := range settings(component) {
			info, err := h.Stat(ctx, file)
			switch {
			case errors.Is(err, fs.ErrNotExist):
				continue
			case err != nil:
				return nil, fmt.Errorf("inspect %s: %w", file, err)
			case l.isKeyring(l.Name(file)): // an export always has it
				continue
			case !info.Mode.IsRegular() || isCredential(l, file) || slices.Contains(list, file):
				continue
			}
			list = append(list, file)
		}
	}
	if c.Datastore != nil {
		list = append(list, c.Datastore.Files()...)
	}
	slices.Sort(list)
	return list, nil
}

// settings returns the paths on the node that a component's settings name.
func settings(c config.Component) []string {
	var list []string
	for _, a := range c.ExtraArgs {
		if path.IsAbs(a.Value) && !strings.Contains(a.Name, "log") && !strings.HasSuffix(a.Name, "-dir") {
			list = append(list, onNode(c.ExtraVolumes, path.Clean(a.Value)))
		}
	}
	for _, v := range c.ExtraVolumes {
		if v.ReadOnly {
			list = append(list, path.Clean(v.HostPath))
		}
	}
	return list
}

// onNode translates a path inside a component's container into a path on the
// node, by its deepest mount.
func onNode(mounts []config.HostPathMount, file string) string {
	best, depth := file, -1
	for _, m := range mounts {
		at := path.Clean(m.MountPath)
		if rest, ok := strings.CutPrefix(file, at); ok && (rest == "" || rest[0] == '/') && len(at) > depth {
			best, depth = path.Join(m.HostPath, rest), len(at)
		}
	}
	return best
}

// isCredential says whether a file belongs to one node or is exported as a
// certificate: certificates and keys in the certificates directory, and
// kubeconfig files.
func isCredential(l Layout, file string) bool {
	name := l.Name(file)
	ext := path.Ext(file)
	return l.contains(name) ||
		!strings.HasPrefix(name, outside+"/") && (ext == ".crt" || ext == ".key" || ext == ".pub") ||
		path.Dir(file) == config.KubernetesDir && ext == ".conf"
}

// checkPlace returns why an import must not write a file: it is a credential of
// this node, or nodefiles.MayPlace refuses it.
func checkPlace(l Layout, file string, dirs []string) error {
	if !l.contains(outside+file) && isCredential(l, file) {
		return errors.New("each node has its own")
	}
	return nodefiles.MayPlace(file, dirs)
}

// checkPlaces returns a fault if a bundle holds files that must not be written.
func checkPlaces(l Layout, files Files, dirs []string) error {
	var refused []string
	var missing []string
	for _, name := range files.names() {
		if !strings.HasPrefix(name, outside+"/") {
			continue
		}
		file := l.Path(name)
		if err := checkPlace(l, file, dirs); err != nil {
			refused = append(refused, file+": "+err.Error())
			missing = append(missing, path.Dir(file))
		}
	}
	if len(refused) == 0 {
		return nil
	}
	slices.Sort(missing)
	return refuse(faults.CodeUnsafe, "files would be written to places that are not allowed", errors.New(strings.Join(refused, "\n")),
		"if you know the file and want it: --allow-dir "+strings.Join(slices.Compact(missing), " --allow-dir "),
		"or export without them: hactl certs export without --include-extra-files")
}
