//go:build linux

package build

import (
	"context"
	"path"
	"path/filepath"
)

// Storage returns the path of an S3-compatible storage, see e2e/components/s3/storage, and
// builds it if it is missing. No node has it.
func Storage(ctx context.Context, o Options) (string, error) {
	return extra(ctx, o, "s3", "github.com/versity/versitygw", "./storage")
}

// Forgetful is Storage for a file system that loses what was not synced when the power is cut,
// see e2e/components/disk/forgetful.
func Forgetful(ctx context.Context, o Options) (string, error) {
	return extra(ctx, o, "disk", "github.com/hanwen/go-fuse/v2", "./forgetful")
}

// Kine is Storage for kine, which has the API of etcd and keeps the data in SQLite,
// PostgreSQL or MySQL. It is the program of its makers, with all its drivers, because they
// can only be left out with another main package.
func Kine(ctx context.Context, o Options) (string, error) {
	const kine = "github.com/k3s-io/kine"
	return extra(ctx, o, "kine", kine, kine)
}

// extra builds a package of a component that only some tests need.
func extra(ctx context.Context, o Options, name, pin, pkg string) (string, error) {
	b, err := newBuilder(ctx, o)
	if err != nil {
		return "", err
	}
	program := path.Base(pkg)
	c := component{
		name: name, dir: filepath.Join(b.module, "e2e", "components", name), pin: pin,
		programs: map[string]string{pkg: program},
	}
	dir, err := b.buildAlone(ctx, c)
	return filepath.Join(dir, program), err
}
