//go:build linux && e2e && soak

package e2e

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/etcdupgrade"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/testing/porttest"
)

// loneEtcd is one member as a process on loopback.
type loneEtcd struct{ flags []string }

// TestRaftSnapshot takes etcd from 3.5 to 3.7 faster than it writes a raft snapshot by itself.
func TestRaftSnapshot(t *testing.T) {
	client, peer := "http://"+porttest.Unused(), "http://"+porttest.Unused()
	e := loneEtcd{[]string{
		"--data-dir=" + t.TempDir(), "--snapshot-count=10000", "--listen-client-urls=" + client, "--advertise-client-urls=" + client,
		"--listen-peer-urls=" + peer, "--initial-advertise-peer-urls=" + peer, "--initial-cluster=default=" + peer,
	}}
	force := func(version string) {
		e.with(t, version, func(c *etcd.Client) error {
			began := time.Now()
			defer func() { t.Logf("a snapshot of %s took %.1f s", version, time.Since(began).Seconds()) }()
			return etcdupgrade.ForceSnapshot(t.Context(), host.NewLocal("/"), membership.WordFlags(e.flags), version, c)
		})
	}
	force("3.5.32") // it must not count later
	for _, version := range []string{"3.5.32", "3.6.16"} {
		e.with(t, version, func(c *etcd.Client) error {
			_, err := c.Keys().Put(t.Context(), "written", version)
			return err
		})
	}
	limited, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if out, _ := e.command(limited, t, "3.7.0").CombinedOutput(); !strings.Contains(string(out), "apply.Apply") {
		t.Errorf("3.7 does not panic without the snapshot:\n%s", out)
	}
	force("3.6.16")
	e.with(t, "3.7.0", func(c *etcd.Client) error {
		r, err := c.Keys().Get(t.Context(), "written")
		if err == nil && (r.Count != 1 || r.Header.Revision != 3) {
			t.Errorf("%d keys at revision %d", r.Count, r.Header.Revision)
		}
		return err
	})
}

func (e loneEtcd) command(ctx context.Context, t *testing.T, version string) *exec.Cmd {
	dir, err := build.EtcdPrograms(t.Context(), build.Options{}, version)
	if err != nil {
		t.Fatal(err)
	}
	return exec.CommandContext(ctx, filepath.Join(dir, "etcd"), e.flags...)
}

// with runs a version of etcd while use does.
func (e loneEtcd) with(t *testing.T, version string, use func(*etcd.Client) error) {
	process := e.command(t.Context(), t, version)
	if err := process.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = process.Process.Signal(syscall.SIGTERM)
		_ = process.Wait()
	}()
	c, err := etcd.Dial(etcd.Config{Endpoints: []string{membership.WordFlags(e.flags)("listen-client-urls")}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	eventually(t, time.Minute, "etcd "+version, func() (bool, string) {
		err := c.CheckWrite(t.Context())
		return err == nil, fmt.Sprint(err)
	})
	if err := use(c); err != nil {
		t.Fatal(err)
	}
}
