package encryption

import (
	"context"
	"path"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/capacity"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/controlplane/encryption"
	"github.com/hactl/hactl/phases/datastore/migration"
	"github.com/hactl/hactl/templates/staticpod"
)

// silenceLimit is how long the datastore may send nothing.
const silenceLimit = 30 * time.Second

// datastore reads etcd or kine with the settings of an API server.
type datastore struct {
	m   *app.Machine
	pod *corev1.Pod
}

// locate returns the servers that hold a directory, and its full key.
func (d datastore) locate(dir string) (endpoints []string, key string) {
	servers, _ := staticpod.Flag(d.pod, "etcd-servers")
	endpoints = strings.Split(servers, ",")
	overrides, _ := staticpod.Flag(d.pod, "etcd-servers-overrides")
	for override := range strings.SplitSeq(overrides, ",") {
		if servers, ok := strings.CutPrefix(override, path.Join("/", dir)+"#"); ok {
			endpoints = strings.Split(servers, ";")
		}
	}
	prefix, set := staticpod.Flag(d.pod, "etcd-prefix")
	if !set {
		prefix = "/registry"
	}
	return endpoints, path.Join("/", prefix, dir) + "/"
}

// with calls read with a connection and the key of a directory.
func (d datastore) with(ctx context.Context, dir string, read func(s migration.Store, key string) error) error {
	file := func(flag string) string {
		inside, _ := staticpod.Flag(d.pod, flag)
		onNode, _ := staticpod.HostPath(d.pod, inside)
		return onNode
	}
	endpoints, key := d.locate(dir)
	credentials := etcd.Credentials{CA: file("etcd-cafile"), Cert: file("etcd-certfile"), Key: file("etcd-keyfile")}
	store, hangUp, err := d.m.DialDatastore(ctx, d.m.Host, credentials, endpoints)
	if err != nil {
		return err
	}
	defer func() { _ = hangUp() }()
	return read(store, key)
}

// Each implements encryption.Datastore.
func (d datastore) Each(ctx context.Context, dir string, visit func(name string, value []byte)) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	silence := time.AfterFunc(silenceLimit, func() {
		stop(faults.CodeTimeout.Fault("the datastore has not answered for "+silenceLimit.String(), nil, "see why: hactl status"))
	})
	defer silence.Stop()
	err := d.with(ctx, dir, func(s migration.Store, prefix string) error {
		return s.Scan(ctx, prefix, func(key string, value []byte) {
			silence.Reset(silenceLimit)
			visit(strings.TrimPrefix(key, prefix), value)
		})
	})
	if ctx.Err() != nil { // a stream may end early without an error
		return context.Cause(ctx)
	}
	return err
}

// Read implements encryption.Datastore.
func (d datastore) Read(ctx context.Context, dir, name string) (value []byte, err error) {
	err = d.with(ctx, dir, func(s migration.Store, prefix string) (err error) {
		value, _, err = s.Read(ctx, prefix+name)
		return err
	})
	return value, err
}

// Health implements encryption.Space.
func (d datastore) Health(ctx context.Context) (r etcd.Report, err error) {
	err = d.with(ctx, encryption.Secrets, func(s migration.Store, _ string) (err error) {
		r, err = etcd.AwaitHealth(ctx, s.Client)
		return err
	})
	return r, err
}

// Compact implements encryption.Space.
func (d datastore) Compact(ctx context.Context) error {
	return d.with(ctx, encryption.Secrets, func(s migration.Store, _ string) error { return s.Compact(ctx) })
}

// CompactInSteps implements encryption.Space.
func (d datastore) CompactInSteps(ctx context.Context, dir string, bytes int64) error {
	return d.with(ctx, dir, func(s migration.Store, prefix string) error { return s.CompactInSteps(ctx, prefix, bytes) })
}

// checkAlarm returns a fault if etcd is full. Later steps report one that does not answer.
func (d datastore) checkAlarm(ctx context.Context) error {
	r, _ := d.Health(ctx)
	return capacity.CheckAlarm(r)
}
