package app

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/etcd/external"
	"github.com/hactl/hactl/templates/staticpod"
)

// ExternalChecks judge an etcd that others run; there are none where etcd is
// local. Files returns those of this node, as they are or as they will be; if
// it fails, another check reports why.
func (m *Machine) ExternalChecks(cl *config.Cluster, t *external.Task, files func(context.Context) (host.Files, error)) []faults.Check {
	if cl.ForeignEtcd() == nil {
		return nil
	}
	t.Config, t.KubernetesVersion = cl.ForeignEtcd(), cl.Version
	t.Prefix, _ = staticpod.Extra(cl.APIServer.ExtraArgs, "etcd-prefix")
	t.Dial = func(ctx context.Context) (etcd.Store, func() error, error) {
		f, err := files(ctx)
		if err != nil {
			return nil, nil, err
		}
		return m.DialStore(ctx, f, t.Config)
	}
	t.CA = func(ctx context.Context) ([]byte, error) {
		f, err := files(ctx)
		if err != nil {
			return nil, err
		}
		ca, err := f.ReadFile(ctx, path.Join(cl.CertificatesDir, "ca.crt"))
		if errors.Is(err, fs.ErrNotExist) {
			return nil, nil
		}
		return ca, err
	}
	var list []faults.Check
	for _, c := range t.Checks() {
		list = append(list, faults.Check{Name: c.Name, Run: func(ctx context.Context) error {
			if _, err := files(ctx); err != nil {
				return nil
			}
			return c.Run(ctx)
		}})
	}
	return list
}

// EtcdOfServer returns how the pod of an API server reaches etcd, with the paths of its node.
func EtcdOfServer(pod *corev1.Pod) *config.ExternalEtcd {
	file := func(flag string) string {
		inside, _ := staticpod.Flag(pod, flag)
		outside, _ := staticpod.HostPath(pod, inside)
		return outside
	}
	urls, _ := staticpod.Flag(pod, "etcd-servers")
	return &config.ExternalEtcd{
		Endpoints: strings.FieldsFunc(urls, func(r rune) bool { return r == ',' }),
		CAFile:    file("etcd-cafile"), CertFile: file("etcd-certfile"), KeyFile: file("etcd-keyfile"),
	}
}
