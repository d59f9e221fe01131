package upgrade

import (
	"context"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/faults"
)

// copyable is an etcd in memory with a database to copy.
type copyable struct{ *etcdtest.Memory }

func (copyable) Snapshot(_ context.Context, _ string, w io.Writer) error {
	_, err := io.WriteString(w, "database")
	return err
}

func (p *plane) rollback() error {
	_, err := Rollback(p.T.Context(), p.app, UpgradeInput{AllowOutage: true}, func(string) {}, p.notify)
	return err
}

func TestRollback(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		p.refused(p.rollback, faults.CodeUsage, "no record")
		p.must(p.upgrade())
		for range 2 {
			p.must(p.rollback())
			p.wants(serverFile, ":v1.37.1")
		}
		p.edit(serverFile, ":v1.37.1", ":v1.36.5")
		p.must(p.upgrade())
		p.refused(p.rollback, faults.CodeUnsafe, "too late", "v1.36.5")
	})
}

func TestBackups(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		change := func(n int) error {
			return p.apply(fmt.Sprintf("%setcd: {local: {extraArgs: [{name: max-txn-ops, value: '%d'}]}}\n", clusterDoc, n))
		}
		for _, n := range []int{1, 2, 3, 4, 4} {
			p.must(change(n))
		}
		copies := map[string][]string{}
		for _, file := range slices.Sorted(slices.Values(p.Names())) {
			if strings.Contains(file, "/hactl-backup-") {
				copies[path.Base(file)] = append(copies[path.Base(file)], file)
			}
		}
		if len(copies["etcd.yaml"]) != 3 || len(copies["config.yaml"]) != 3 || len(copies["etcd.db"]) != 1 {
			t.Fatalf("want three backups and one snapshot, got %q", copies)
		}
		p.wants(path.Dir(copies["etcd.db"][0])+"/etcd.yaml", "max-txn-ops=3")
		p.Host.Handle("df", func([]string) ([]byte, error) { return []byte("/dev/sda1 9 9 0 100% /\n"), nil })
		p.refused(func() error { return change(5) }, faults.CodePreflight, "BackupSpace")
	})
}
