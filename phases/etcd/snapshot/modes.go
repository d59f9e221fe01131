package snapshot

import (
	"context"
	"encoding/json"
	"io/fs"
	"maps"
	"path"
	"slices"

	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
)

// modesName is the part with the modes and owners of the node's files. An archive need not have it.
const modesName = "attributes/node.json"

// attributes are those of a file or a directory.
type attributes struct {
	Mode  fs.FileMode `json:"mode"` // permissions only
	Dir   bool        `json:"dir,omitempty"`
	User  int64       `json:"uid,omitempty"`
	Group int64       `json:"gid,omitempty"`
}

// addModes adds the attributes of the saved files, of kubeconfigs, of mounted directories, and of
// their parents.
func (t *Save) addModes(ctx context.Context, parts map[string][]byte) (err error) {
	_, paths, _ := mountedTrees(ctx, t.Host)
	for _, name := range nodefiles.KubeconfigNames() {
		paths = append(paths, nodefiles.Conf(name))
	}
	if dir, set := kubeletconf.Read(ctx, t.Host).Command.Flag("config-dir"); set { // it must exist, even empty
		paths = append(paths, path.Clean(dir))
	}
	all := map[string]attributes{}
	for _, name := range slices.AppendSeq(paths, maps.Keys(t.Files)) {
		for ; isSavedPath(name) && !all[name].Dir; name = path.Dir(name) {
			info, err := t.Host.Stat(ctx, name)
			if err != nil {
				break
			}
			all[name] = attributes{info.Mode.Perm(), info.Mode.IsDir(), info.Owner.User, info.Owner.Group}
		}
	}
	if len(all) > 0 {
		parts[modesName], err = json.Marshal(all)
	}
	return err
}

func isSavedPath(name string) bool {
	return path.IsAbs(name) && path.Clean(name) == name && name != "/" && isPlain(name)
}

// Modes returns the mode and the owner of the saved node's files and directories, by their paths.
// It is empty for an archive without them.
func (c *Content) Modes() (map[string]host.Info, error) {
	all, modes := map[string]attributes{}, map[string]host.Info{}
	if data, ok := c.files[modesName]; ok {
		if err := json.Unmarshal(data, &all); err != nil {
			return nil, damaged("%s: %w", modesName, err)
		}
	}
	for name, a := range all {
		if !isSavedPath(name) || a.User < 0 || a.Group < 0 {
			return nil, damaged("%q in %s is not valid", name, modesName)
		}
		info := host.Info{Mode: a.Mode.Perm(), Owner: host.Owner{User: a.User, Group: a.Group}}
		if a.Dir {
			info.Mode |= fs.ModeDir
		}
		modes[name] = info
	}
	return modes, nil
}
