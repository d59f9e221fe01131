package preflight

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
)

// manifestChecks report manifests of another control plane.
func (i *inspection) manifestChecks() []faults.Check {
	var paths []string
	for _, name := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler", "etcd"} {
		paths = append(paths, filepath.Join(i.Manifests, name+".yaml"))
	}
	return i.absentChecks(paths, "another control plane was set up on this machine, or is still",
		faults.Here.Run("if it is no longer wanted", "hactl reset"),
		faults.Say("if an earlier hactl init made it, run hactl init with the configuration of that time"))
}

// absentChecks report files that exist although this run would write them, unless
// an earlier run wrote them.
func (i *inspection) absentChecks(paths []string, why string, fixes ...faults.Action) []faults.Check {
	var list []faults.Check
	for _, path := range paths {
		list = append(list, faults.Check{Name: "FileAvailable-" + dashed(path), Run: func(ctx context.Context) error {
			_, err := i.Host.Stat(ctx, path)
			switch {
			case i.resumed || errors.Is(err, fs.ErrNotExist):
				return nil
			case err != nil:
				return fault("cannot determine whether "+path+" is there", err, "ls -l "+path)
			}
			return faults.CodePreflight.Fault(path+" is there already", errors.New(why)).With(fixes...)
		}})
	}
	return list
}

// etcdCheck reports data of another etcd, or missing files that are needed to
// reach an external one.
func (i *inspection) etcdCheck() faults.Check {
	if !i.ExternalEtcd {
		return faults.Check{Name: "DirAvailable-" + dashed(i.EtcdDataDir), Run: i.empty}
	}
	return faults.Check{Name: "ExternalEtcdClientCertificates", Run: func(ctx context.Context) error {
		var errs []error
		for _, path := range i.ClientFiles {
			if _, err := i.Host.Stat(ctx, path); err != nil {
				errs = append(errs, fault(path+" is missing", err, "copy it from a host of the external etcd"))
			}
		}
		return errors.Join(errs...)
	}}
}

// empty reports what another etcd left in the data directory.
func (i *inspection) empty(ctx context.Context) error {
	dir := i.EtcdDataDir
	info, err := i.Host.Stat(ctx, dir)
	if i.resumed || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fault("cannot list "+dir, err, "ls -la "+dir)
	}
	if !info.Mode.IsDir() {
		return faults.CodePreflight.Fault(dir+" is not a directory", nil).With(
			faults.Here.Run("move it away", "mv "+dir+" "+dir+".old"))
	}
	// A file system of its own has lost+found, and a reset keeps the old data
	// there; etcd minds neither.
	names := slices.DeleteFunc(slices.Clone(info.Names), func(n string) bool {
		return n == "lost+found" || strings.HasPrefix(n, "backup-")
	})
	if len(names) == 0 {
		return nil
	}
	if !slices.Contains(names, "member") {
		return faults.CodePreflight.Fault(dir+" is not empty",
			fmt.Errorf("it holds %s, which does not belong to etcd", report.Names(names, 5))).With(
			faults.Here.Run("if you do not know what it is, keep it", "mv "+dir+"/* DIRECTORY"))
	}
	return faults.CodePreflight.Fault(dir+" is not empty",
		fmt.Errorf("it holds %s: an etcd has stored data here", report.Names(names, 5))).With(
		faults.Here.Run("if the data is no longer wanted", "hactl reset"),
		faults.Here.Run("if it is, or you are not sure, keep it", etcd.SetAside(dir)))
}
