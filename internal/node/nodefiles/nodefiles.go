// Package nodefiles reads what init and join leave on a node: kubeconfigs, the
// manifests of the static pods, hactl's journal and the data of etcd. It says
// what is there, not whether that is right.
package nodefiles

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// StaticPods returns the names of the static pods of a control plane, etcd
// first.
func StaticPods() []string {
	return []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"}
}

// ManifestNames returns the file names of the static pods' manifests.
func ManifestNames() []string {
	var names []string
	for _, pod := range StaticPods() {
		names = append(names, path.Base(staticpod.Path("", pod)))
	}
	return names
}

// Manifests returns the paths of the static pods' manifests.
func Manifests() []string {
	var files []string
	for _, pod := range StaticPods() {
		files = append(files, staticpod.Path(config.ManifestsDir, pod))
	}
	return files
}

// KubeconfigNames returns the file names of the kubeconfigs that init and join
// write (kubeadm v1.37 cmd/kubeadm/app/constants).
func KubeconfigNames() []string {
	return []string{
		"admin.conf", "super-admin.conf", "kubelet.conf", "bootstrap-kubelet.conf",
		"controller-manager.conf", "scheduler.conf",
	}
}

// Conf returns the path of a kubeconfig ("admin.conf") of this node.
func Conf(name string) string { return path.Join(config.KubernetesDir, name) }

// MayPlace returns why a file that comes from another machine must not be written
// to a path on this node: it would be executed, it is a kubeconfig of this node, or
// it is not below one of dirs.
func MayPlace(file string, dirs []string) error {
	in := func(dir string) bool { return strings.HasPrefix(file, path.Clean(dir)+"/") }
	switch {
	case in(config.ManifestsDir):
		return errors.New("the kubelet would run it as a static pod")
	case path.Dir(file) == config.KubernetesDir && path.Ext(file) == ".conf":
		return errors.New("each node has its own")
	case path.Clean(file) != file || !slices.ContainsFunc(dirs, in):
		return fmt.Errorf("it is not below %s", strings.Join(dirs, " or "))
	}
	return nil
}

// WAL returns the directory of etcd's write-ahead log. It exists once etcd has
// stored something; without it etcd starts with nothing (etcd v3.7,
// server/storage/wal, Exist).
func WAL(dataDir string) string { return path.Join(dataDir, "member", "wal") }

// SetAside moves the data of etcd in dataDir to a new directory there, which it returns; ""
// if there is none. A log that is not in the data moves to a directory next to it, because it
// may be on another disk.
func SetAside(ctx context.Context, files host.Files, dataDir, logDir string, now time.Time) (backup string, err error) {
	data := path.Join(dataDir, "member")
	if !Any(ctx, files, data) {
		return "", nil
	}
	for ; backup == "" || Any(ctx, files, path.Join(backup, "member")); now = now.Add(time.Second) {
		backup = path.Join(dataDir, "backup-"+now.UTC().Format("20060102-150405"))
	}
	if err := files.Mkdir(ctx, backup, 0o700); err != nil {
		return "", err
	}
	if logDir != WAL(dataDir) && Any(ctx, files, logDir) {
		log := path.Join(path.Dir(logDir), path.Base(backup)+"-log")
		if err := files.Rename(ctx, logDir, log); err != nil {
			return "", err
		}
		workflow.Report(ctx, "the old log of etcd is now in "+log)
	}
	return backup, files.Rename(ctx, data, path.Join(backup, "member"))
}

// ReadIfExists returns the content of a file, nil if it does not exist.
func ReadIfExists(ctx context.Context, files host.Files, path string) ([]byte, error) {
	data, err := files.ReadFile(ctx, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return data, err
}

// Any says whether one of the files exists.
func Any(ctx context.Context, files host.Files, paths ...string) bool {
	for _, p := range paths {
		if _, err := files.Stat(ctx, p); err == nil {
			return true
		}
	}
	return false
}

// MissingKeys counts the files for which a key is to be made, while preflight
// waits for the machine. Not one more: RSA keys take most of the processor
// time of a run.
func MissingKeys(ctx context.Context, files host.Files, paths []string) int {
	missing := 0
	for _, file := range paths {
		_, err := files.Stat(ctx, file)
		// Without its key, the certificate belongs to an external CA.
		if errors.Is(err, fs.ErrNotExist) && !Any(ctx, files, strings.TrimSuffix(file, ".key")+".crt") {
			missing++
		}
	}
	return missing
}
