package etcd

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/phases/health"
)

// keylessNode is a control plane with a keyless timer that keeps two snapshots.
type keylessNode struct {
	*apptest.World
	app *app.App
	now time.Time
}

func newKeylessNode(t *testing.T) *keylessNode {
	n := &keylessNode{app: &app.App{}}
	n.World, _, _ = scheduled(t, func(p *app.Ports) { n.app.Ports = *p })
	n.now = n.Now()
	n.app.Now = func() time.Time { return n.now }
	return n
}

// runAfter runs the timer some time later, and returns the name of the snapshot that it has saved, "" if none.
func (n *keylessNode) runAfter(d time.Duration) string {
	n.T.Helper()
	n.now = n.now.Add(d)
	in := SnapshotScheduleInput{Directory: SnapshotDir, Every: KeylessEvery, Keep: 2, Keyless: true}
	r, err := SnapshotScheduleRun(n.T.Context(), n.app, in, apptest.Silent)
	if err != nil {
		n.T.Fatal(err)
	}
	return strings.TrimPrefix(r.Saved, SnapshotDir+"/")
}

func (n *keylessNode) has(want ...string) {
	n.T.Helper()
	info, err := n.Host.Stat(n.T.Context(), SnapshotDir)
	if err != nil || !slices.Equal(info.Names, slices.Sorted(slices.Values(want))) {
		n.T.Errorf("there are %q, %v, want %q", info.Names, err, want)
	}
}

func (n *keylessNode) status() *health.Status {
	state := SnapshotState(n.T.Context(), app.NewMachine(n.app.Ports, false), n.API)
	return health.NewStatus(&health.Report{At: n.now, Snapshots: state})
}

func TestKeylessTimerRemovesOnlyItsOwnSnapshots(t *testing.T) {
	n := newKeylessNode(t)
	manual, err := SnapshotSave(t.Context(), n.app, SnapshotSaveInput{Directory: SnapshotDir, Plain: true}, apptest.Silent)
	if err != nil {
		t.Fatal(err)
	}
	first := n.runAfter(time.Minute)
	n.File(SnapshotDir+"/keep-this", string(n.Read(SnapshotDir+"/"+first)), 0o600)
	if name := n.runAfter(time.Hour); name != "" {
		t.Errorf("%s is saved in the same period", name)
	}
	n.runAfter(KeylessEvery)
	n.has(path.Base(manual.Name), "keep-this", n.runAfter(KeylessEvery), n.runAfter(KeylessEvery))
}

func TestKeylessTimerReplacesSnapshotsWithOldKeys(t *testing.T) {
	n := newKeylessNode(t)
	const keyFile = "/etc/kubernetes/pki/" + atrest.FileName
	n.File(keyFile, string(atrest.NewKeyring(atrest.NewKey()).Encode()), 0o600)
	before := []string{n.runAfter(0), n.runAfter(KeylessEvery)}
	n.Gone(keyFile)
	n.runAfter(time.Minute)
	n.has(before...)

	n.File(keyFile, string(atrest.NewKeyring(atrest.NewKey()).Encode()), 0o600)
	n.has(n.runAfter(time.Minute))

	written := n.now.Add(time.Minute).Format(time.RFC3339)
	n.File("/etc/kubernetes/pki/rotation.json", `{"stage": "withdraw", "written": "`+written+`"}`, 0o600)
	if name := n.runAfter(2 * time.Minute); name != "" {
		t.Errorf("%s is saved after a rollback", name)
	}
	n.File("/etc/kubernetes/pki/rotation.json", `{"stage": "finish", "written": "`+written+`"}`, 0o600)
	n.has(n.runAfter(time.Minute))
}

func TestKeylessTimerKeepsTheSnapshotsOfAnEarlierCluster(t *testing.T) {
	n := newKeylessNode(t)
	create := func(name string) {
		n.File("/etc/kubernetes/pki/"+atrest.FileName, string(atrest.NewKeyring(atrest.NewKey()).Encode()), 0o600)
		n.File("/etc/kubernetes/pki/ca.crt", string(apptest.NewAuthority(t, n.now, name).PEM), 0o644)
	}
	create("earlier")
	earlier := n.runAfter(0)
	create("later")
	n.has(earlier, n.runAfter(time.Minute))
	n.runAfter(KeylessEvery)
	n.has(earlier, n.runAfter(KeylessEvery), n.runAfter(KeylessEvery))
}

func TestKeylessTimerOnAFullDisk(t *testing.T) {
	n := newKeylessNode(t)
	freeKiB := 1 << 20
	n.Host.Handle("df", func([]string) ([]byte, error) {
		return fmt.Appendf(nil, "/dev/a %d 0 %d 95%% /\n", 20<<20, freeKiB), nil
	})
	if name := n.runAfter(0); name != "" {
		t.Errorf("%s is saved", name)
	}
	if s := n.status(); !s.Healthy || !strings.Contains(strings.Join(s.Advice.Texts(), "\n"), "there is no backup") {
		t.Errorf("status has %+v and %q", s.Findings, s.Advice.Texts())
	}
	freeKiB = 10 << 20
	n.has(n.runAfter(time.Hour))
	if s := n.status(); !s.Healthy || len(s.Advice) > 0 {
		t.Errorf("status has %+v and %q", s.Findings, s.Advice.Texts())
	}
}

func TestKeylessTimerLeavesABusyHostAlone(t *testing.T) {
	n := newKeylessNode(t)
	n.Holder.Store(new("hactl upgrade"))
	if name := n.runAfter(0); name != "" {
		t.Errorf("%s is saved", name)
	}
	n.Holder.Store(nil)
	n.has(n.runAfter(time.Hour))
}

// A keyless snapshot of another node must not cost the user the one that goes to a bucket, nor hide its absence.
func TestKeylessSnapshotsDoNotStandInForOthers(t *testing.T) {
	w, _, run := scheduled(t, func(*app.Ports) {})
	keyless := `{"keyless": true, "every": 43200000000000, "time": "` + w.Now().Format(time.RFC3339) + `"}`
	record := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "hactl-snapshots"}}
	record.Data = map[string]string{"cp-2": keyless}
	if err := w.API.Set(record); err != nil {
		t.Fatal(err)
	}
	run(0)
	if s := SnapshotState(t.Context(), app.NewMachine(w.Ports(), false), w.API); s == nil || s.Keyless || s.Node == "cp-2" {
		t.Errorf("status shows %+v", s)
	}
	if list, err := snapshot.List(t.Context(), w.Host, SnapshotDir); err != nil || len(list) != 1 || list[0].Keyless {
		t.Errorf("%+v, %v", list, err)
	}
}
