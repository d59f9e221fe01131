package chart

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/workflow"
)

func TestMessageHidesValues(t *testing.T) {
	task := Task{Values: []byte(`{"a": {"token": "s3cr3t", "list": ["two\nlines"]}, "pin": 12345678, "on": "yes"}`)}
	got := task.message("level=WARN\nError: got s3cr3t, czNjcjN0,\n \"two\\nlines\" and 1.2345678e+07; yes")
	if want := `got [value], [value], "[value]" and [value]; yes`; got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

func TestRepairOfPendingRevision(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		madeBy  string // the revision that hactl has made
		age     time.Duration
		repairs bool
	}{
		"Own":           {"2", time.Second, true},
		"OtherTool":     {"1", time.Minute, false},
		"OtherToolDied": {"1", 2 * time.Hour, true},
	} {
		t.Run(name, func(t *testing.T) {
			api, h := kubetest.NewMemory(), hosttest.NewMemory()
			h.Handle("flock", func([]string) ([]byte, error) { return nil, nil })
			for i, status := range []string{Deployed, "pending-upgrade"} {
				if err := api.Set(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{
					Name: fmt.Sprint("a.v", i+1), Namespace: "b", CreationTimestamp: metav1.NewTime(now.Add(-c.age)),
					Labels: map[string]string{"owner": "helm", "name": "a", "status": status, "version": fmt.Sprint(i + 1), RevisionLabel: c.madeBy, IDLabel: "id"},
				}}); err != nil {
					t.Fatal(err)
				}
			}
			task := &Task{Host: h, API: api, Name: "a", Namespace: "b", Now: func() time.Time { return now }}
			err := workflow.Run(t.Context(), Phases()[:1], task, workflow.Options{})
			if (err == nil) != c.repairs || task.Release.Pending() == c.repairs || !task.Release.Works {
				t.Errorf("%v, with the release %+v", err, task.Release)
			}
		})
	}
}

func TestValuesStayOutOfArguments(t *testing.T) {
	task := Task{Host: hosttest.NewMemory(), Name: "a", Values: []byte("token: s3cr3t")}
	argv, err := task.command(t.Context(), "helm", "upgrade", workDir)
	if err != nil || strings.Contains(strings.Join(argv, " "), "s3cr3t") {
		t.Fatal(argv, err)
	}
	if info, err := task.Host.Stat(t.Context(), argv[slices.Index(argv, "--values")+1]); err != nil || info.Mode.Perm() != 0o600 {
		t.Errorf("the file of the values: %v, %v", info.Mode, err)
	}
}

func TestValuesEndWithNewline(t *testing.T) {
	task := Task{Host: hosttest.NewMemory(), Values: bytes.Repeat([]byte("a"), 4096)}
	_, err := task.command(t.Context(), "helm", "upgrade", workDir)
	written, unread := task.Host.ReadFile(t.Context(), workDir+"/values")
	if err != nil || unread != nil || !bytes.HasSuffix(written, []byte("a\n")) {
		t.Errorf("%d bytes: %v, %v", len(written), err, unread)
	}
}

func TestCompareValues(t *testing.T) {
	dropped, changed := CompareValues(
		[]byte(`{"a": {"b": 1, "c": [{"x": 1, "y": 2}], "d": "x"}, "e": null, "f": {}, "g": "<"}`),
		[]byte(`{"a":{"b":2,"c":[{"y":2,"x":1}]},"g":"\u003c","h":1}`))
	if got, want := fmt.Sprint(dropped, changed), "[a.d e] [a.b]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestWaitNamesTheTaintOfACloudProvider(t *testing.T) {
	api := kubetest.NewMemory()
	task := &Task{API: api}
	tainted := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-1"}}
	tainted.Spec.Taints = []corev1.Taint{{Key: nodeinfo.UninitializedTaint}}
	for _, node := range []*corev1.Node{tainted, {ObjectMeta: metav1.ObjectMeta{Name: "initialized"}}} {
		if err := api.Set(node); err != nil {
			t.Fatal(err)
		}
		if got := task.waitsBehind(t.Context()); strings.Contains(got, "cloud provider") != (node == tainted) {
			t.Errorf("with %s: %q", node.Name, got)
		}
	}
}
