package snapshot

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// Limits of what is saved of the directories that static pods mount.
const (
	maxDirEntries, maxDirBytes = 200, 4 << 20
	maxAllEntries, maxAllBytes = 1000, 16 << 20
)

// Extras reads the kubelet's settings, and the files in directories that static pods mount. It
// warns of what it leaves out: the database is worth more.
func Extras(ctx context.Context, files host.Files) map[string][]byte {
	paths, _, left := mountedTrees(ctx, files)
	if nodefiles.Any(ctx, files, staticpod.Path(config.ManifestsDir, roster.APIServer)) {
		paths = append(paths, KubeletFiles(ctx, files)...)
	}
	found := map[string][]byte{}
	for _, file := range paths {
		data, err := files.ReadHead(ctx, file, maxMounted+1)
		if err == nil && len(data) > maxMounted {
			err = errors.New("it is larger than 1 MiB")
		}
		if err != nil {
			left[file] = err
			continue
		}
		found[file] = data
	}
	for _, name := range slices.Sorted(maps.Keys(left)) {
		workflow.Warn(ctx, fmt.Sprintf("%q is not in the snapshot, so keep a copy of it: %s", name, textfile.Foreign(left[name].Error())))
	}
	return found
}

// KubeletFiles lists the files with the kubelet's settings, and those that the settings name.
func KubeletFiles(ctx context.Context, files host.Files) []string {
	s := kubeletconf.Read(ctx, files)
	list := slices.Concat(s.Files, s.EnvironmentFiles, s.UnitFiles, []string{
		config.KubeletDir + "/config.yaml", config.KubeletDir + "/instance-config.yaml", s.TLSCertFile, s.TLSKeyFile,
	})
	for _, flag := range []string{"image-credential-provider-config", "cloud-config", "resolv-conf"} {
		file, _ := s.Command.Flag(flag)
		list = append(list, file)
	}
	for _, file := range s.Files {
		var named struct{ ResolvConf string }
		if data, err := files.ReadHead(ctx, file, maxMounted); err == nil && yaml.Unmarshal(data, &named) == nil {
			list = append(list, named.ResolvConf)
		}
	}
	for i := range list {
		list[i] = path.Clean(list[i])
	}
	slices.Sort(list)
	return slices.DeleteFunc(slices.Compact(list), func(file string) bool {
		info, err := files.Stat(ctx, file)
		return err != nil || !info.Mode.IsRegular() || within(file, "/run", "/var/run", "/etc/resolv.conf", "/etc/environment")
	})
}

func within(file string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(file+"/", dir+"/") })
}

// ofMachine reports whether a mounted path belongs to the operating system, or to the identity of
// the node.
func ofMachine(name string) bool {
	return slices.Contains([]string{"/", "/etc", "/etc/pki", "/etc/ssl", "/usr", "/var", "/var/lib"}, name) ||
		path.Dir(name) == config.KubernetesDir && slices.Contains(nodefiles.KubeconfigNames(), path.Base(name)) ||
		within(name, "/proc", "/sys", "/dev", "/run", "/var/run", "/tmp", "/boot", "/lib", "/usr/lib", "/usr/libexec", "/usr/share",
			"/etc/ssl/certs", "/etc/pki/ca-trust", "/etc/pki/tls/certs", "/etc/ca-certificates", "/usr/local/share/ca-certificates",
			config.KubeletDir, config.KubernetesDir+"/tmp", nodefiles.IdentityDir, "/var/lib/hactl")
}

// mountedTrees lists what is saved of the directories that static pods mount, and why the content
// of others is left out.
func mountedTrees(ctx context.Context, h host.Files) (files, dirs []string, left map[string]error) {
	roots, skip := mountedRoots(ctx, h)
	left = map[string]error{}
	var size int64
	for _, root := range roots {
		if info, err := h.Stat(ctx, root); err != nil || !info.Mode.IsDir() || skip(root) || slices.Contains(dirs, root) {
			continue
		}
		dirs = append(dirs, root)
		if within(root, "/var/log") {
			continue
		}
		t := tree{host: h, skip: skip}
		err := t.walk(ctx, root)
		if err == nil && (len(files)+len(dirs)+t.entries > maxAllEntries || size+t.size > maxAllBytes) {
			err = fmt.Errorf("static pods mount more than %d files or %d MiB", maxAllEntries, maxAllBytes>>20)
		}
		if err != nil {
			left[root] = err
			continue
		}
		files, dirs, size = append(files, t.files...), append(dirs, t.dirs...), size+t.size
		for _, link := range t.links {
			left[link] = errors.New("it is a symbolic link")
		}
	}
	return files, dirs, left
}

// mountedRoots returns the sorted host paths of static pods, and a test for what is not saved with
// them: the machine's files, audit logs, and what a snapshot has in any case.
func mountedRoots(ctx context.Context, h host.Files) (roots []string, skip func(string) bool) {
	elsewhere, audit := []string{config.DefaultEtcdDir, config.DefaultCertsDir, config.ManifestsDir}, ""
	for _, pod := range StaticPods(ctx, h) {
		switch flags := membership.PodFlags(pod); pod.Name {
		case roster.Etcd:
			elsewhere = append(elsewhere, path.Clean(flags("data-dir")), path.Clean(flags("wal-dir")))
		case roster.APIServer:
			audit = hostFile(pod, "audit-log-path")
		}
		for _, v := range pod.Spec.Volumes {
			if v.HostPath != nil {
				roots = append(roots, path.Clean(v.HostPath.Path))
			}
		}
	}
	slices.Sort(roots)
	rotated := strings.TrimSuffix(audit, path.Ext(audit)) + "-20" // a date follows
	return roots, func(name string) bool {
		return ofMachine(name) || within(name, elsewhere...) || name == audit || strings.HasPrefix(name, rotated)
	}
}

// tree is the content of one mounted directory.
type tree struct {
	host               host.Files
	skip               func(string) bool
	files, dirs, links []string
	entries            int
	size               int64
}

func (t *tree) walk(ctx context.Context, dir string) error {
	list, err := t.host.Stat(ctx, dir)
	if err != nil {
		return err
	}
	for _, name := range list.Names {
		file := path.Join(dir, name)
		info, err := t.host.Stat(ctx, file)
		if t.skip(file) || errors.Is(err, fs.ErrNotExist) {
			continue
		}
		switch t.entries++; {
		case err != nil, t.entries > maxDirEntries:
		case info.Link: // a pod may have made it
			t.links = append(t.links, file)
		case info.Mode.IsDir():
			t.dirs = append(t.dirs, file)
			err = t.walk(ctx, file)
		case info.Mode.IsRegular():
			t.files, t.size = append(t.files, file), t.size+info.Size
		}
		if t.entries > maxDirEntries || t.size > maxDirBytes {
			return fmt.Errorf("it has more than %d files or %d MiB", maxDirEntries, maxDirBytes>>20)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
