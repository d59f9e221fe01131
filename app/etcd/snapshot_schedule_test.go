package etcd

import (
	"context"
	"errors"
	"path"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// TestEtcdSnapshotSchedule: a run leaves etcd alone if another node has just saved a
// snapshot, which status then shows.
func TestEtcdSnapshotSchedule(t *testing.T) {
	w := apptest.NewWorld(t)
	w.Up.Store(true)
	w.File("/etc/kubernetes/manifests/kube-apiserver.yaml", apptest.SnapshotServer+"    - --etcd-servers=https://10.0.0.31:2379\n", 0o600)
	p := w.Ports()
	asked := errors.New("etcd was asked")
	p.DialSource = func(context.Context, host.Files, etcd.Credentials, []string) (snapshot.Source, func() error, error) {
		return nil, nil, asked
	}
	a := &app.App{Ports: p}
	in := SnapshotScheduleInput{Directory: SnapshotDir, Every: 24 * time.Hour, Keep: 5, Plain: true}
	if _, err := SnapshotScheduleRun(t.Context(), a, in, apptest.Silent); !errors.Is(err, asked) {
		t.Errorf("without a snapshot: %v", err)
	}
	now := p.Now().UTC()
	if err := w.API.Set(&corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "hactl-snapshots"},
		Data:       map[string]string{"cp-2": `{"every": 86400000000000, "time": "` + now.Format(time.RFC3339) + `"}`},
	}); err != nil {
		t.Fatal(err)
	}
	r, err := SnapshotScheduleRun(t.Context(), a, in, apptest.Silent)
	if err != nil || r.Saved != "" {
		t.Errorf("%+v, %v", r, err)
	}
	state := SnapshotState(t.Context(), app.NewMachine(p, false), w.API)
	if state == nil || state.Node != "cp-2" || state.EverySeconds != 86400 || !state.Latest.Equal(now.Truncate(time.Second)) {
		t.Errorf("status shows %+v", state)
	}
	in.Plain, in.Recipients = false, []string{"age1nonsense"}
	p.DialSource = func(context.Context, host.Files, etcd.Credentials, []string) (snapshot.Source, func() error, error) {
		return nil, func() error { return nil }, nil
	}
	if _, err := SnapshotSchedule(t.Context(), &app.App{Ports: p}, in, apptest.Silent); err == nil || !strings.Contains(err.Error(), "is not a recipient") {
		t.Errorf("a recipient that is none: %v", err)
	}
}

// TestEtcdSnapshotClock: a snapshot that was saved with a wrong clock does not hide later ones.
func TestEtcdSnapshotClock(t *testing.T) {
	w := apptest.NewWorld(t)
	w.Up.Store(true)
	w.File("/etc/kubernetes/manifests/kube-apiserver.yaml", apptest.SnapshotServer+"    - --etcd-servers=https://10.0.0.31:2379\n", 0o600)
	p := w.Ports()
	names, err := app.NewMachine(p, false).Names(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"kubeadm-config", "kubelet-config"} {
		if err := w.API.Set(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: name}}); err != nil {
			t.Fatal(err)
		}
	}
	for _, ahead := range []time.Duration{0, 1000 * time.Hour} {
		s := &snapshot.Save{Host: w.Host, Etcd: w.Store("3.7.1"), Head: snapshot.Head{Node: names[0]}, Now: func() time.Time { return p.Now().Add(ahead) }}
		defer s.Close()
		if err := workflow.Run(t.Context(), snapshot.SavePhases(), s, workflow.Options{}); err != nil {
			t.Fatal(err)
		}
	}
	p.DialSource = func(context.Context, host.Files, etcd.Credentials, []string) (snapshot.Source, func() error, error) {
		return nil, nil, errors.New("another snapshot would be saved")
	}
	in := SnapshotScheduleInput{Directory: SnapshotDir, Every: 24 * time.Hour, Keep: 5, Plain: true}
	if _, err := SnapshotScheduleRun(t.Context(), &app.App{Ports: p}, in, apptest.Silent); err != nil {
		t.Error(err)
	}
}

// scheduled returns a control plane, its name, and a function that runs its timer on a day, which must
// save a snapshot. Two snapshots are kept.
func scheduled(t *testing.T, change func(*app.Ports)) (w *apptest.World, node string, run func(day int) (name string)) {
	w = apptest.NewWorld(t)
	w.Up.Store(true)
	w.File("/etc/kubernetes/manifests/kube-apiserver.yaml", apptest.SnapshotServer+"    - --etcd-servers=https://10.0.0.31:2379\n", 0o600)
	for _, name := range []string{"kubeadm-config", "kubelet-config"} {
		if err := w.API.Set(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: name}}); err != nil {
			t.Fatal(err)
		}
	}
	p := w.Ports()
	names, err := app.NewMachine(p, false).Names(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	source, now := w.Store("3.7.1"), p.Now()
	p.DialSource = func(context.Context, host.Files, etcd.Credentials, []string) (snapshot.Source, func() error, error) {
		return source, func() error { return nil }, nil
	}
	change(&p)
	return w, names[0], func(day int) string {
		t.Helper()
		p.Now = func() time.Time { return now.Add(time.Duration(day) * 24 * time.Hour) }
		r, err := SnapshotScheduleRun(t.Context(), &app.App{Ports: p}, SnapshotScheduleInput{Directory: SnapshotDir, Every: 24 * time.Hour, Keep: 2, Plain: true}, apptest.Silent)
		if err != nil || r.Saved == "" {
			t.Fatalf("day %d: %+v, %v", day, r, err)
		}
		return path.Base(r.Saved)
	}
}

// TestEtcdSnapshotProven: rehearsals are rarer than removals. The last snapshot that could be restored
// stays until another one is proven.
func TestEtcdSnapshotProven(t *testing.T) {
	w, node, run := scheduled(t, func(*app.Ports) {})
	proven := run(0)
	cm := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "hactl-snapshots"}}
	if err := w.API.Get(t.Context(), cm); err != nil {
		t.Fatal(err)
	}
	cm.Data[node] = strings.Replace(cm.Data[node], "{", `{"proven": "`+proven+`", `, 1)
	if err := w.API.Update(t.Context(), cm); err != nil {
		t.Fatal(err)
	}
	for day := range 4 {
		run(day + 1)
	}
	list, err := snapshot.List(t.Context(), w.Host, SnapshotDir)
	if err != nil || len(list) != 3 || list[2].Name != proven {
		t.Errorf("%d snapshots are left, %v, want 2 and %s", len(list), err, proven)
	}
}

// keeping is a host that refuses to remove snapshots, as a bucket can.
type keeping struct{ host.Host }

func (k keeping) Remove(ctx context.Context, file string) error {
	if strings.HasPrefix(file, SnapshotDir) {
		return errors.New("access denied")
	}
	return k.Host.Remove(ctx, file)
}

// TestEtcdSnapshotKept: where old snapshots cannot be removed, new ones are saved.
func TestEtcdSnapshotKept(t *testing.T) {
	w, node, run := scheduled(t, func(p *app.Ports) { p.Host = keeping{p.Host} })
	w.File(SnapshotDir+"/"+host.TempPrefix(node+"-20261120T040000Z.snapshot")+"1", "of an interrupted run", 0o600)
	for day := range 4 {
		run(day)
	}
	if list, err := snapshot.List(t.Context(), w.Host, SnapshotDir); err != nil || len(list) != 4 {
		t.Errorf("there are %d snapshots, %v", len(list), err)
	}
}
