package bootstrap_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/defaults/unasked"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
)

func refuseSnapshotTimer(w *apptest.World) {
	w.Host.HandleService(defaults.Snapshots.Timer, func(a host.ServiceAction) error {
		if a == host.RestartService {
			return errors.New("the disk is full")
		}
		return nil
	})
}

func encryptEtcdDisk(w *apptest.World) {
	w.File("/sys/class/block/dm-0/dm/uuid", "CRYPT-LUKS2-12ab-etcd", 0o444)
	if err := w.Host.Mkdir(w.T.Context(), "/var/lib/etcd", 0o700); err != nil {
		w.T.Fatal(err)
	}
	w.Host.Handle("df", func(argv []string) ([]byte, error) {
		if argv[len(argv)-1] == "/var/lib/etcd" {
			return []byte("/dev/dm-0 99000000 0 99000000 0% /var/lib/etcd\n"), nil
		}
		return []byte("/dev/sda1 99000000 0 99000000 0% /\n"), nil
	})
}

func TestInitAndTheSnapshotTimer(t *testing.T) {
	for name, c := range map[string]struct {
		program string
		before  func(*apptest.World)
		want    nodeinfo.DefaultState
	}{
		"Default":       {want: nodeinfo.DefaultPresent},
		"AsKubeadm":     {program: "kubeadm", want: nodeinfo.DefaultMissing},
		"Fails":         {before: refuseSnapshotTimer, want: nodeinfo.DefaultFailed},
		"EncryptedDisk": {before: encryptEtcdDisk, want: nodeinfo.DefaultMissing},
		"Declined": {
			before: func(w *apptest.World) { w.File(defaults.Snapshots.DeclinedFile(), "", 0o644) },
			want:   nodeinfo.DefaultDeclined,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewWorld(t)
				if c.before != nil {
					c.before(w)
				}
				if err := initAs(w, c.program, apptest.Input()); err != nil {
					t.Fatal(app.Explain(err))
				}
				if got := unasked.State(t.Context(), w.Host, defaults.Snapshots); got != c.want {
					t.Errorf("the timer is %q, want %q", got, c.want)
				}
				record, err := autosnapshot.ReadRecord(t.Context(), w.API)
				if err != nil || record["cp-1"].Keyless != (c.want == nodeinfo.DefaultPresent) {
					t.Errorf("joining control planes find %+v, %v", record, err)
				}
			})
		})
	}
}
