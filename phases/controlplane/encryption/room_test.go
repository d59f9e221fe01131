package encryption

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/testing/porttest"
	"github.com/hactl/hactl/phases/datastore/migration"
)

func TestRefusedWithoutRoom(t *testing.T) {
	for says, arrange := range map[string]func(*cluster){
		"too little room":  func(c *cluster) { c.member.Size = c.member.Quota / 100 * 96 },
		"etcd is full":     func(c *cluster) { c.member.Alarms = []string{etcd.NoSpace} },
		"not enough space": func(c *cluster) { c.fillDisk(c.planes[0]) },
	} {
		withCluster(t, 2, func(c *cluster) {
			arrange(c)
			err := c.run(c.planes[0], Request{Action: Enable}, func() error { return errors.New("the run changes something") })
			if fault, ok := errors.AsType[*faults.Fault](err); !ok || fault.Code() != faults.CodeUnsafe || c.record() != nil {
				t.Errorf("got %v, and the record %+v", err, c.record())
			}
			c.fails(err, says)
		})
	}
}

func TestEachDiskIsChecked(t *testing.T) {
	withCluster(t, 2, func(c *cluster) {
		c.fillDisk(c.planes[1])
		c.on(Enable, 1)
		c.fails(c.finish(), "not enough space")
		c.must(c.run(c.planes[0], Request{Action: Enable, Rollback: true}, nil))
		c.must(c.finish())
		c.settled()
	})
}

// fillDisk gives a control plane an etcd member with a megabyte of free space.
func (c *cluster) fillDisk(p *plane) {
	c.write(p, config.ManifestsDir+"/etcd.yaml", []byte(`spec:
  containers: [{command: [etcd, --data-dir=/data], volumeMounts: [{name: data, mountPath: /data}]}]
  volumes: [{name: data, hostPath: {path: /data}}]`))
	p.disk.Handle("df", func([]string) ([]byte, error) { return []byte("/dev/sda1 5000000 1 1000 99% /\n"), nil })
}

// realEtcd is the datastore, and an API server that writes with the key "hactl-new".
type realEtcd struct {
	kube.API
	migration.Store
}

const newPrefix = "k8s:enc:secretbox:v1:hactl-new:"

func startEtcd(t *testing.T, quota int64) realEtcd {
	c, anyPort := embed.NewConfig(), []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	socket := []url.URL{{Scheme: "http", Host: porttest.Unused()}}
	c.Dir, c.QuotaBackendBytes, c.UnsafeNoFsync = t.TempDir(), quota, true
	c.ListenPeerUrls, c.ListenClientUrls, c.AdvertiseClientUrls = anyPort, socket, socket
	c.TickMs, c.ElectionMs, c.ZapLoggerBuilder = 10, 100, embed.NewZapLoggerBuilder(zap.NewNop())
	e, err := embed.StartEtcd(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(e.Close)
	select {
	case <-e.Server.ReadyNotify():
	case <-time.After(time.Minute):
		t.Fatal("etcd does not get ready")
	}
	client, err := etcd.Dial(etcd.Config{Endpoints: []string{socket[0].String()}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	return realEtcd{Store: migration.Store{Client: client}}
}

func (e realEtcd) Each(ctx context.Context, dir string, visit func(string, []byte)) error {
	return e.Scan(ctx, dir, func(key string, value []byte) { visit(strings.TrimPrefix(key, dir), value) })
}

func (e realEtcd) Read(ctx context.Context, dir, name string) ([]byte, error) {
	value, _, err := e.Client.Read(ctx, dir+name)
	return value, err
}

func (e realEtcd) Get(context.Context, kube.Object) error { return nil }

func (e realEtcd) Update(ctx context.Context, obj kube.Object) error {
	value, err := e.Read(ctx, Secrets, title(obj))
	if err == nil {
		_, err = e.Keys().Put(ctx, Secrets+title(obj), newPrefix+string(value))
	}
	if err != nil {
		return apierrors.NewInternalError(errors.New(err.Error()))
	}
	return nil
}

// fill stores Secrets between the revisions of a Lease, and returns the task that rewrites them.
func (e realEtcd) fill(t *testing.T, count, size int) *Task {
	for i := range count {
		_, err := e.Keys().Put(t.Context(), fmt.Sprint(Secrets, "default/", i*37%count), strings.Repeat("x", size))
		if err == nil && i%5 == 0 {
			_, err = e.Keys().Put(t.Context(), "lease", "renewed")
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	r, err := e.Health(t.Context())
	if err == nil {
		err = e.Defragment(t.Context(), r.Members[0].ID) // otherwise the size depends on when etcd commits
	}
	if err != nil {
		t.Fatal(err)
	}
	return &Task{API: e, Data: e, Space: e, Record: &rotation.Record{Data: map[string]string{dataTo: "hactl-new"}}}
}

func TestRewriteStaysBelowQuota(t *testing.T) {
	e, ctx := startEtcd(t, 80<<20), t.Context()
	task := e.fill(t, 160, 256<<10) // more than half of it
	stale, err := findStale(ctx, e, task.to())
	if err := cmp.Or(err, task.checkQuota(ctx, stale)); err != nil {
		t.Fatal(err)
	}
	if r, err := e.Health(ctx); err != nil || r.LargestSize() > 52<<20 {
		t.Errorf("the first compaction has copied too much at once: %d bytes, %v", r.LargestSize(), err)
	}
	if err := errors.Join(rewriteSecrets(ctx, task), e.CheckWrite(ctx)); err != nil {
		t.Fatal(err)
	}

	// All at once, they fill it. That ends the rewrite without retries.
	stale, err = findStale(ctx, e, "other")
	for i := 0; err == nil && i < 3; i++ {
		err = rewriteAll(ctx, e, stale)
	}
	if !errors.Is(err, etcd.ErrNoSpace) {
		t.Errorf("without batches: got %v, want a full etcd", err)
	}
}
