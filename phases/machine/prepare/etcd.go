package prepare

import (
	"context"
	"path"
)

// EtcdProgram is the etcd that hactl installs.
const EtcdProgram = binDir + "/etcd"

// StageEtcd downloads and verifies a release of etcd. It returns a directory with its binaries,
// which is on the file system of EtcdProgram; the caller removes it with the function.
func (t *Task) StageEtcd(ctx context.Context, tag string) (dir string, remove func(context.Context) error, err error) {
	r := etcd(tag, t.Arch)
	remove = func(ctx context.Context) error { return t.Host.RemoveAll(ctx, path.Join(r.dir, stagingName)) }
	if err = t.checkArch(); err == nil {
		err = remove(ctx)
	}
	if err == nil {
		err = diskFault(r.dir, t.stage(ctx, r))
	}
	return r.staged(""), remove, err
}
