package bootstrap_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/controlplane/rootless"
	"github.com/hactl/hactl/templates/staticpod"
)

// users gives the machine its users: root, and more in lines of /etc/passwd.
func users(w *apptest.World, more string) {
	w.File("/etc/passwd", "root:x:0:0:root:/root:/bin/bash\n"+more, 0o644)
	w.File("/etc/group", "root:x:0:\n", 0o644)
}

func rootlessInput() bootstrap.InitInput {
	in := apptest.Input()
	in.Config.Cluster.FeatureGates = map[string]bool{rootless.Gate: true}
	return in
}

// runsAs are the users of the static pods.
func runsAs(t *testing.T, files host.Files) map[string]int64 {
	t.Helper()
	ids := map[string]int64{}
	for _, name := range nodefiles.StaticPods() {
		pod, err := staticpod.Read(t.Context(), files, "/etc/kubernetes/manifests", name)
		if err != nil {
			t.Fatal(err)
		}
		if id := pod.Spec.SecurityContext.RunAsUser; id != nil {
			ids[name] = *id
		}
	}
	return ids
}

var wantUsers = map[string]int64{"etcd": 100, "kube-apiserver": 101, "kube-controller-manager": 102, "kube-scheduler": 103}

func TestInitRootless(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		users(w, "")
		before := w.Snapshot()
		in := rootlessInput()
		in.Config.DryRun = true
		result, told, err := w.Init(t.Context(), in, nil)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(before, w.Snapshot()); diff != "" {
			t.Errorf("a dry run changes the machine: -before +after\n%s", diff)
		}
		for _, want := range []report.MachineChange{
			{Action: "write", Target: "/etc/passwd", Mode: "0644"},
			{Action: "chown", Owner: "100:100", Target: "/var/lib/etcd", Mode: "0700"},
			{Action: "chown", Owner: "0:104", Target: "/etc/kubernetes/pki/sa.key", Mode: "0640"},
		} {
			if !slices.ContainsFunc(result.DryRun.Machine, func(c report.MachineChange) bool {
				c.Diff = ""
				return c == want
			}) {
				t.Errorf("a dry run does not list %v", want)
			}
		}
		if !slices.ContainsFunc(told.Events, func(e workflow.Event) bool { return e.Kind == workflow.Warning }) {
			t.Error("nothing says that the gate is deprecated")
		}

		w.Must(rootlessInput())
		if diff := cmp.Diff(wantUsers, runsAs(t, w.Host)); diff != "" {
			t.Errorf("users: -want +got\n%s", diff)
		}
		made := w.Snapshot()
		_, again, err := w.Init(t.Context(), rootlessInput(), nil)
		if err != nil {
			t.Fatal(err)
		}
		for path, end := range again.Ends() {
			if end == workflow.Finished && (path == "etcd/local" || path == "control-plane/apiserver") {
				t.Errorf("a second run: %s ends as %s", path, end)
			}
		}
		if diff := cmp.Diff(made["/etc/passwd"], w.Snapshot()["/etc/passwd"]); diff != "" {
			t.Errorf("a second run: -before +after\n%s", diff)
		}
	})
}

// What a joining node's own users are is found before it changes anything.
func TestJoinRootless(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := apptest.NewWorld(t)
		users(first, "")
		first.Must(rootlessInput())
		w := apptest.NewJoinWorldBeside(first)
		users(w.World, "kubeadm-etcd:x:1000:1000:::/bin/bash\n")
		if _, _, err := w.Join(t.Context(), apptest.Plane(), nil); app.Explain(err).Code != faults.CodePreflight {
			t.Errorf("with a user that a person has: %v, want a refusal of preflight", err)
		}
		users(w.World, "")
		w.MustJoin(apptest.Plane())
		if diff := cmp.Diff(wantUsers, runsAs(t, w.Host)); diff != "" {
			t.Errorf("users: -want +got\n%s", diff)
		}
	})
}
