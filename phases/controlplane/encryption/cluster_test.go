package encryption

import (
	"bytes"
	"cmp"
	"context"
	"crypto"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	keyFile      = "/pki/" + atrest.FileName
	manifestFile = config.ManifestsDir + "/kube-apiserver.yaml"
	keptFile     = config.ManifestsDir + "/.kube-apiserver.yaml.before"
	manifest     = `metadata: {name: kube-apiserver}
spec:
  containers:
  - command: [kube-apiserver, --tls-private-key-file=/pki/apiserver.key, --service-account-signing-key-file=/pki/sa.key]
    volumeMounts: [{name: pki, mountPath: /pki}]
  volumes: [{name: pki, hostPath: {path: /pki}}]
`
)

var errKilled = errors.New("killed")

// cluster is a datastore with API servers that load their keys only when they start.
type cluster struct {
	t      *testing.T
	api    *kube.Overlay
	planes []*plane
	mode   atrest.Mode // of the configuration
	denied string      // a Secret whose updates are refused
	member etcd.MemberHealth

	mu     sync.Mutex
	stored map[string]string // the key of each Secret
}

type plane struct {
	name, address string
	disk          *hosttest.Memory
	serving       crypto.Signer
	running       atrest.Keyring
	off           bool
}

func withCluster(t *testing.T, size int, test func(*cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, api: kube.NewMemory(), stored: map[string]string{}, mode: atrest.Disabled}
		c.member = etcd.MemberHealth{Size: 1 << 20, Quota: 1 << 30}
		account := c.newKey()
		for i := range size {
			p := &plane{name: fmt.Sprint("cp-", i+1), address: fmt.Sprint("192.0.2.", i+1), disk: hosttest.NewMemory(), serving: c.newKey()}
			c.write(p, manifestFile, []byte(manifest))
			c.writeKey(p, "/pki/sa.key", account)
			c.writeKey(p, "/pki/apiserver.key", p.serving)
			c.must(c.api.Set(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: p.name, Labels: map[string]string{config.ControlPlaneRole: ""}}},
				p.mirror(corev1.Container{Image: "kube-apiserver:v1.37.1"})))
			p.running, c.planes = c.onDisk(p), append(c.planes, p)
		}
		c.store(c.planes[0], "planted")
		test(c)
	})
}

func (p *plane) mirror(c corev1.Container) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: "kube-system", Name: p.name, Labels: map[string]string{"component": roster.APIServer},
			Annotations: map[string]string{roster.APIServerAddress: p.address + ":6443"},
		},
		Spec: corev1.PodSpec{NodeName: p.name, Containers: []corev1.Container{c}},
	}
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) newKey() crypto.Signer {
	key, err := certs.NewKey(certs.ECDSAP256)
	c.must(err)
	return key
}

func (c *cluster) write(p *plane, file string, data []byte) {
	c.must(p.disk.WriteFile(c.t.Context(), file, data, 0o600))
}

func (c *cluster) writeKey(p *plane, file string, key crypto.Signer) {
	data, err := certs.EncodeKey(key)
	c.must(err)
	c.write(p, file, data)
}

// store writes a Secret as a user does.
func (c *cluster) store(p *plane, name string) {
	c.must(server{c.api, p, &process{c: c}}.Put(c.t.Context(), &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name}}))
}

// onDisk returns the keys with which an API server would start.
func (c *cluster) onDisk(p *plane) atrest.Keyring {
	if data, _ := p.disk.ReadFile(c.t.Context(), manifestFile); !bytes.Contains(data, []byte("--"+atrest.Flag+"="+keyFile)) {
		return atrest.NewKeyring()
	}
	data, err := p.disk.ReadFile(c.t.Context(), keyFile)
	c.must(err)
	ring, err := atrest.Decode(data)
	c.must(err)
	return ring
}

func (c *cluster) keys() map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.stored)
}

func (c *cluster) Each(ctx context.Context, dir string, visit func(string, []byte)) error {
	if dir == serverLeases {
		for _, p := range c.planes {
			visit(p.address, nil)
		}
		return nil
	}
	for name := range c.keys() {
		value, _ := c.Read(ctx, dir, name)
		visit(name, value)
	}
	return nil
}

func (c *cluster) Read(_ context.Context, _, name string) ([]byte, error) {
	switch key := c.keys()[name]; key {
	case "":
		return nil, nil
	case atrest.Plain:
		return []byte("k8s\x00data"), nil
	default:
		return []byte("k8s:enc:secretbox:v1:" + key + ":data"), nil
	}
}

func (c *cluster) Health(context.Context) (etcd.Report, error) {
	return etcd.Report{Members: []etcd.MemberHealth{c.member}}, nil
}

func (c *cluster) Compact(context.Context) error { return errors.New("these Secrets fit at once") }

func (c *cluster) CompactInSteps(ctx context.Context, _ string, _ int64) error { return c.Compact(ctx) }

func (c *cluster) record() *rotation.Record {
	r, err := rotation.Store{API: c.api}.Read(c.t.Context())
	c.must(err)
	return r
}

// process is one run of hactl, with the disk and the restarts of its node.
type process struct {
	host.Host
	c *cluster
	p *plane
	// before, if set, is called before each change but the rewrite of a Secret. It may kill the run.
	before func() error
}

func (x *process) change(do func() error) error {
	if x.before != nil {
		if err := x.before(); err != nil {
			return err
		}
	}
	return do()
}

func (x *process) WriteFile(ctx context.Context, file string, data []byte, perm fs.FileMode) error {
	return x.change(func() error { return x.Host.WriteFile(ctx, file, data, perm) })
}

func (x *process) ReplaceFiles(ctx context.Context, files ...host.Content) error {
	return x.change(func() error { return x.Host.ReplaceFiles(ctx, files...) })
}

func (x *process) Remove(ctx context.Context, file string) error {
	return x.change(func() error { return x.Host.Remove(ctx, file) })
}

func (x *process) Check(context.Context, ...string) error { return nil }

func (x *process) Restart(context.Context, ...string) error {
	return x.change(func() error {
		x.p.running = x.c.onDisk(x.p)
		return nil
	})
}

func (x *process) Swap(ctx context.Context, manifests map[string][]byte) error {
	earlier, err := x.ReadFile(ctx, keptFile)
	if err != nil {
		earlier, _ = x.ReadFile(ctx, manifestFile)
	}
	return cmp.Or(x.WriteFile(ctx, keptFile, earlier, 0o600), x.WriteFile(ctx, manifestFile, manifests[roster.APIServer], 0o600),
		x.Restart(ctx), x.Remove(ctx, keptFile))
}

func (c *cluster) run(p *plane, r Request, before func() error) error {
	x := &process{p.disk, c, p, before}
	servers, recipients := map[string]kube.API{}, map[string]crypto.PublicKey{}
	for _, p := range c.planes {
		servers["https://"+p.address+":6443"], recipients[p.name] = server{c.api, p, x}, p.serving.Public()
	}
	return workflow.Run(c.t.Context(), Phases(), &Task{
		Request: r, Host: x, Node: p.name, File: keyFile, API: server{c.api, p, x}, Data: c, Space: c, Restarter: x,
		Dial:       func(url string) kube.API { return servers[url] },
		Recipients: func(context.Context, []rotation.Server) (map[string]crypto.PublicKey, error) { return recipients, nil },
		MayBegin:   func(context.Context) error { return nil },
		Configure: func(_ context.Context, mode atrest.Mode) error {
			return x.change(func() error {
				c.mode = mode
				return nil
			})
		},
	}, workflow.Options{})
}

// finish runs what the record names as next until the change ends or a run fails.
func (c *cluster) finish() error {
	for range 3*len(c.planes) + 1 {
		next, err := rotation.Store{API: c.api}.Current(c.t.Context())
		if err != nil || next == nil {
			return err
		}
		i := slices.IndexFunc(c.planes, func(p *plane) bool { return p.name == next.Next[0] })
		if err := c.run(c.planes[i], Request{Action: Action(next.Command[1]), Continue: true}, nil); err != nil {
			return err
		}
	}
	return errors.New("the change does not end")
}

// server is the API through one control plane.
type server struct {
	kube.API
	p *plane
	x *process
}

func title(obj kube.Object) string { return obj.GetNamespace() + "/" + obj.GetName() }

func (s server) Raw(context.Context, string) ([]byte, error) {
	if s.p.off {
		return nil, syscall.EHOSTUNREACH
	}
	return nil, nil
}

func (s server) Get(ctx context.Context, obj kube.Object) error {
	if key, stored := s.x.c.keys()[title(obj)]; stored && !s.p.running.Reads(key) {
		return apierrors.NewInternalError(errors.New("no matching key"))
	}
	return s.API.Get(ctx, obj)
}

// note records the key of a Secret that was written; "" is for one that was deleted.
func (s server) note(obj kube.Object, key string, err error) error {
	if _, secret := obj.(*corev1.Secret); secret && err == nil {
		s.x.c.mu.Lock()
		defer s.x.c.mu.Unlock()
		if s.x.c.stored[title(obj)] = key; key == "" {
			delete(s.x.c.stored, title(obj))
		}
	}
	return err
}

func (s server) Put(ctx context.Context, obj kube.Object) error {
	return s.note(obj, s.p.running.Write, s.API.Put(ctx, obj))
}

func (s server) Delete(ctx context.Context, obj kube.Object) error {
	return s.x.change(func() error { return s.note(obj, "", s.API.Delete(ctx, obj)) })
}

func (s server) Update(ctx context.Context, obj kube.Object) error {
	if _, secret := obj.(*corev1.Secret); !secret {
		return s.x.change(func() error { return s.API.Update(ctx, obj) })
	}
	if obj.GetName() == s.x.c.denied {
		return apierrors.NewForbidden(corev1.Resource("secrets"), obj.GetName(), errors.New("a policy denies it"))
	}
	return s.note(obj, s.p.running.Write, s.API.Update(ctx, obj))
}
