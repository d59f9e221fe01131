package reset

import (
	"context"
	"io/fs"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
)

func (r *Result) lists(file string) bool {
	return slices.ContainsFunc(r.Kept, func(k nodeinfo.Kept) bool { return strings.HasPrefix(file, k.Path) })
}

// unwritable is a machine whose disk does not take the record of a removal.
type unwritable struct {
	host.Host
	why error
}

func (h unwritable) WriteFile(ctx context.Context, path string, data []byte, perm fs.FileMode) error {
	if path == state.RemovalFile {
		return &fs.PathError{Op: "write", Path: path, Err: h.why}
	}
	return h.Host.WriteFile(ctx, path, data, perm)
}

func TestResetWithoutRoomForItsRecordKeepsEverything(t *testing.T) {
	for _, why := range []error{syscall.ENOSPC, syscall.EROFS} {
		synctest.Test(t, func(t *testing.T) {
			w := newLeavingWorld(t)
			w.change = func(p *app.Ports) { p.Host = unwritable{Host: p.Host, why: why} }
			r, _, err := w.reset(t.Context(), resetInput())
			if err != nil {
				t.Fatal(app.Explain(err))
			}
			w.keepsEverything()
			if !r.lists(renewalBackup) || r.whyKept == "" {
				t.Errorf("%v: the result lists %v, because %q", why, r.Kept, r.whyKept)
			}
		})
	}
}

func TestResetDeletesOnlyAKeyThatTheOthersShow(t *testing.T) {
	const keyFile, manifest = "/etc/kubernetes/pki/" + atrest.FileName, "/etc/kubernetes/manifests/kube-apiserver.yaml"
	own := atrest.NewKeyring(atrest.NewKey())
	for _, c := range []struct {
		reason string
		shared atrest.Keyring
		isKept bool
	}{
		{reason: "the others have it", shared: own},
		{reason: "the others have another", shared: atrest.NewKeyring(atrest.NewKey()), isKept: true},
		{reason: "the others show none", shared: atrest.NewKeyring(), isKept: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newLeavingWorld(t)
			const program = "    - kube-apiserver\n"
			w.File(manifest, strings.Replace(string(w.Read(manifest)), program, program+"    - --"+atrest.Flag+"="+keyFile+"\n", 1), 0o600)
			w.File(keyFile, string(c.shared.Encode()), 0o600)
			if err := atrest.Publish(t.Context(), w.API, w.Host); err != nil {
				t.Fatal(err)
			}
			w.File(keyFile, string(own.Encode()), 0o600)
			r, _, err := w.reset(t.Context(), resetInput())
			if err != nil {
				t.Fatal(app.Explain(err))
			}
			if r.lists(atrest.SavedDir) != c.isKept {
				t.Errorf("%s: the result lists %v", c.reason, r.Kept)
			}
		})
	}
}

func TestResetListsTheSnapshotsOfItsTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const saved = "/backup/cp-1-20000101T000000Z.snapshot"
		w := newLeavingWorld(t)
		w.File("/etc/systemd/system/hactl-snapshots.service",
			"[Service]\nExecStart=/usr/local/bin/hactl etcd snapshot schedule run --directory=/backup --plain\n", 0o644)
		w.File(saved, "snapshot", 0o600)
		r, _, err := w.reset(t.Context(), resetInput())
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		if !r.lists(saved) {
			t.Errorf("the result lists %v", r.Kept)
		}
	})
}
