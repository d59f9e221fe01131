package rootless_test

import (
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/controlplane/rootless"
)

// The user of etcd exchanges files of its data directory for links to a file
// of root while root gives the directory to it: it does not get that file.
func TestGiveFollowsNoLink(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can give files away")
	}
	root, victim := t.TempDir(), filepath.Join(t.TempDir(), "shadow")
	l := host.NewLocal(root)
	t.Cleanup(l.Close)
	for name, text := range map[string]string{
		"/etc/passwd": passwd, "/etc/group": group, "/pki/etcd/server.key": "key", "/pki/etcd/peer.key": "key",
		"/var/lib/etcd/root": "", "/var/lib/etcd/f0": "", "/var/lib/etcd/f1": "", "/var/lib/etcd/f2": "",
	} {
		if err := l.WriteFile(t.Context(), name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(victim, []byte("root:x"), 0o600); err != nil {
		t.Fatal(err)
	}
	data := filepath.Join(root, "var/lib/etcd")
	for _, name := range []string{"l0", "l1", "l2"} {
		if err := os.Symlink(victim, filepath.Join(data, name)); err != nil {
			t.Fatal(err)
		}
	}
	a := &rootless.Accounts{Host: l, Cluster: &config.Cluster{CertificatesDir: "/pki", Etcd: config.Etcd{Local: &config.LocalEtcd{DataDir: "/var/lib/etcd"}}}}
	var stop atomic.Bool
	done := make(chan struct{})
	go func() {
		defer close(done)
		for !stop.Load() {
			for _, n := range []string{"0", "1", "2"} {
				_ = unix.Renameat2(unix.AT_FDCWD, filepath.Join(data, "f"+n), unix.AT_FDCWD, filepath.Join(data, "l"+n), unix.RENAME_EXCHANGE)
			}
		}
	}()
	defer func() { stop.Store(true); <-done }()
	for i := range 500 {
		// A file of root, as after etcd ran as root, lets it change the tree.
		if err := os.Lchown(filepath.Join(data, "root"), 0, 0); err != nil {
			t.Fatal(err)
		}
		for _, n := range []string{"f0", "f1", "f2"} {
			_ = os.Lchown(filepath.Join(data, n), 0, 0)
		}
		if _, err := a.Give(t.Context(), "etcd"); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(victim)
		if err != nil {
			t.Fatal(err)
		}
		if s := info.Sys().(*syscall.Stat_t); s.Uid != 0 || info.Mode().Perm() != 0o600 {
			t.Fatalf("after %d runs: %s belongs to user %d, mode %v", i+1, victim, s.Uid, info.Mode())
		}
	}
}
