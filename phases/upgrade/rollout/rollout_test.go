package rollout

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/workflow"
)

// TestFollow: the nodes that the cluster had at a change are listed until each has noted that
// it has the configuration. One that joins later has it from the start.
func TestFollow(t *testing.T) {
	api, files := kubetest.NewMemory(), hosttest.NewMemory()
	add := func(name string) {
		t.Helper()
		if err := api.Set(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}); err != nil {
			t.Fatal(err)
		}
	}
	remaining := func() []string {
		t.Helper()
		r, err := Read(t.Context(), api, time.Second)
		nodes := &kube.NodeMetaList{}
		if err == nil {
			err = api.List(t.Context(), nodes, "", "")
		}
		if err != nil {
			t.Fatal(err)
		}
		return r.Remaining(nodes.Items)
	}
	run := func(task *Task) {
		t.Helper()
		latest, err := Read(t.Context(), api, time.Second)
		if err != nil {
			t.Fatal(err)
		}
		task.API, task.Limit, task.Files, task.Config, task.ID = api, time.Second, files, running(t, file), latest.Current()
		if err := workflow.Run(t.Context(), []workflow.Phase[Task]{BeginPhase(), RecordPhase(), StoredPhase(), FollowedPhase()}, task, workflow.Options{}); err != nil {
			t.Fatal(err)
		}
	}
	add("cp-1")
	add("cp-2")
	if list := remaining(); list != nil {
		t.Errorf("without a change: %q", list)
	}
	from, to := running(t, file+"kubernetesVersion: v1.37.1\n"), running(t, file+"kubernetesVersion: v1.37.1\nfeatureGates: {RootlessControlPlane: true}\n")
	run(&Task{Node: "cp-1", From: from, To: to, Server: "https://old:6443"})
	add("cp-3")
	if diff := cmp.Diff([]string{"cp-2"}, remaining()); diff != "" {
		t.Errorf("after the change: -want +got\n%s", diff)
	}
	run(&Task{Node: "cp-1", From: to, To: to}) // the same command again
	r, err := Read(t.Context(), api, time.Second)
	if err != nil || Host(r.Server) != "old" {
		t.Errorf("%+v, %v: the earlier endpoint is forgotten", r, err)
	}
	before, err := r.Configuration()
	if err != nil {
		t.Fatal(err)
	}
	if changes, err := Compare(from, before); err != nil || changes != nil {
		t.Errorf("the earlier configuration differs: %v, %v", changes, err)
	}
	run(&Task{Node: "cp-2"})
	if list := remaining(); list != nil {
		t.Errorf("all have followed, but not %q", list)
	}
	if begun, err := Begun(t.Context(), files); err != nil || len(begun) != 1 { // the same one each time
		t.Errorf("%d runs were interrupted, %v", len(begun), err)
	}
}

// TestInterrupted: a change that was recorded, and whose configuration is not in the cluster yet,
// is followed by nobody. The node on which it began is listed until it continues, or until it has
// the configuration of the cluster.
func TestInterrupted(t *testing.T) {
	from, to := running(t, file+"kubernetesVersion: v1.37.1\n"), running(t, file+"kubernetesVersion: v1.37.1\nfeatureGates: {RootlessControlPlane: true}\n")
	other := running(t, file+"kubernetesVersion: v1.37.1\ncertificateValidityPeriod: 99h\n")
	unchanged := *from
	for name, c := range map[string]struct {
		reason string
		next   []Task // runs after the interruption, the first control plane being cp-1
		want   []string
	}{
		"Stopped":   {"nobody continues", nil, []string{"cp-1"}},
		"Early":     {"another node has only got the earlier configuration", []Task{{Node: "cp-2", Config: from}}, []string{"cp-1"}},
		"Continued": {"the others have to follow", []Task{{Node: "cp-2", Config: from}, {Node: "cp-1", From: from, To: to}}, []string{"cp-2"}},
		"Followed":  {"all have it", []Task{{Node: "cp-1", From: from, To: to}, {Node: "cp-2", Config: to}}, nil},
		"Abandoned": {"all have the earlier configuration", []Task{{Node: "cp-1", Config: &unchanged}}, nil},
		"Undone":    {"the same with the earlier file", []Task{{Node: "cp-1", From: from, To: from}}, nil},
		"Elsewhere": {"the interrupted node has to follow", []Task{{Node: "cp-2", From: from, To: to}}, []string{"cp-1"}},
		"Replaced":  {"the interrupted node has to follow", []Task{{Node: "cp-2", From: from, To: other}}, []string{"cp-1"}},
	} {
		t.Run(name, func(t *testing.T) {
			api, files := kubetest.NewMemory(), hosttest.NewMemory()
			for _, name := range []string{"cp-1", "cp-2"} {
				if err := api.Set(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}); err != nil {
					t.Fatal(err)
				}
			}
			read := func() *Rollout {
				t.Helper()
				r, err := Read(t.Context(), api, time.Second)
				if err != nil {
					t.Fatal(err)
				}
				return r
			}
			run := func(task Task, list ...workflow.Phase[Task]) {
				t.Helper()
				task.API, task.Limit, task.Files, task.ID = api, time.Second, files, read().Current()
				if task.To != nil {
					task.Config = task.To
				}
				if err := workflow.Run(t.Context(), list, &task, workflow.Options{}); err != nil {
					t.Fatal(err)
				}
			}
			run(Task{Node: "cp-1", From: from, To: to}, BeginPhase(), RecordPhase())
			for _, task := range c.next {
				run(task, BeginPhase(), RecordPhase(), StoredPhase(), FollowedPhase(), EndPhase())
			}
			nodes := &kube.NodeMetaList{}
			if err := api.List(t.Context(), nodes, "", ""); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(c.want, read().Remaining(nodes.Items)); diff != "" {
				t.Errorf("%s: -want +got\n%s", c.reason, diff)
			}
			if before, err := read().Configuration(); err != nil || (before == nil) != (read().ID == "") {
				t.Errorf("the earlier configuration is %+v, %v", before, err)
			} else if before == nil {
				return
			} else if changes, err := Compare(from, before); err != nil || changes != nil {
				t.Errorf("the earlier configuration differs: %v, %v", changes, err)
			}
		})
	}
}

// TestServers: a node that has missed a change of the endpoint can still use the one before that.
func TestServers(t *testing.T) {
	api := kubetest.NewMemory()
	from, to := running(t, file+"kubernetesVersion: v1.37.1\n"), running(t, file+"kubernetesVersion: v1.37.1\ncertificateValidityPeriod: 99h\n")
	for _, c := range []struct {
		server string
		forget bool
		want   []string
	}{
		{"https://a", false, []string{"https://a"}}, {"https://b", false, []string{"https://b", "https://a"}},
		{"", false, []string{"https://b", "https://a"}}, {"https://a", false, []string{"https://a", "https://b"}}, {"", true, nil},
	} {
		task := &Task{Node: "cp-1", API: api, Limit: time.Second, From: from, To: to, Config: to, Server: c.server, Forget: c.forget}
		if err := workflow.Run(t.Context(), []workflow.Phase[Task]{RecordPhase(), StoredPhase()}, task, workflow.Options{}); err != nil {
			t.Fatal(err)
		}
		r, err := Read(t.Context(), api, time.Second)
		if diff := cmp.Diff(c.want, r.Servers()); diff != "" || err != nil {
			t.Errorf("%+v: %v, -want +got\n%s", c, err, diff)
		}
		from, to = to, from
	}
}

// TestHas: what was changed by hand is only found if the configuration of the node is known, also
// that of one which joined after a change.
func TestHas(t *testing.T) {
	api := kubetest.NewMemory()
	first := running(t, file+"kubernetesVersion: v1.37.1\n")
	second, third := running(t, file+"kubernetesVersion: v1.37.1\ncertificateValidityPeriod: 99h\n"), running(t, file+"kubernetesVersion: v1.37.1\ncertificateValidityPeriod: 98h\n")
	join := func(name string) {
		t.Helper()
		if err := api.Set(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}); err != nil {
			t.Fatal(err)
		}
	}
	run := func(task Task, list ...workflow.Phase[Task]) {
		t.Helper()
		latest, err := Read(t.Context(), api, time.Second)
		if err != nil {
			t.Fatal(err)
		}
		task.API, task.Limit, task.ID, task.Config = api, time.Second, latest.Current(), task.To
		if err := workflow.Run(t.Context(), list, &task, workflow.Options{}); err != nil {
			t.Fatal(err)
		}
	}
	want := func(when, want string) {
		t.Helper()
		r, err := Read(t.Context(), api, time.Second)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, name := range []string{"cp-1", "cp-2", "late"} {
			n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
			if api.Get(t.Context(), n) != nil {
				continue
			}
			current, before := r.Has(n)
			got += fmt.Sprintf("%s %t %t, ", name, current, before)
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", when, got, want)
		}
	}
	join("cp-1")
	join("cp-2")
	want("without a change", "cp-1 true false, cp-2 true false, ")
	run(Task{Node: "cp-1", From: first, To: second}, RecordPhase())
	want("while a change begins", "cp-1 true true, cp-2 true true, ")
	run(Task{Node: "cp-1", From: first, To: second}, RecordPhase(), StoredPhase(), FollowedPhase())
	join("late")
	want("after a change", "cp-1 true false, cp-2 false true, late true false, ")
	run(Task{Node: "cp-1", From: second, To: third}, RecordPhase(), StoredPhase(), FollowedPhase())
	want("after two changes", "cp-1 true false, cp-2 false false, late false true, ")
}
