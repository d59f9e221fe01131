package addons

import (
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/testing/goldentest"
	"github.com/hactl/hactl/internal/workflow"
)

func edited(t testing.TB, name string) string {
	data, err := os.ReadFile("testdata/corefiles/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// A new release whose CoreDNS the library does not know fails here: update the library.
func TestMigrationBetweenAllReleases(t *testing.T) {
	stubs, endpoints := edited(t, "stub-domains"), edited(t, "endpoints")
	const both = "       endpoint https://192.0.2.1:6443 https://192.0.2.2:6443 # both servers\n"
	want := map[string]string{stubs: stubs, endpoints: strings.Replace(endpoints, both, "#"+both+"        endpoint https://192.0.2.1:6443\n", 1)}
	for _, from := range release.All() {
		for _, to := range release.All() {
			if !release.Older(from.CoreDNS, to.CoreDNS) {
				continue
			}
			for text, want := range want {
				got, err := migrateCorefile(text, from.CoreDNS, to.CoreDNS)
				if diff := cmp.Diff(want, got); diff != "" || err != nil {
					t.Errorf("%s to %s: %v (-want +got):\n%s", from.CoreDNS, to.CoreDNS, err, diff)
				}
			}
		}
	}
}

func TestMigrationOfAnOldCorefile(t *testing.T) {
	got, err := migrateCorefile(edited(t, "old"), "1.3.1", "v1.14.6")
	if err != nil {
		t.Fatal(err)
	}
	goldentest.Check(t, "corefiles/old.golden", []byte(got))
}

func TestMigrationIsRefused(t *testing.T) {
	const first, last = "v1.11.1", "v1.14.6"
	text := edited(t, "endpoints")
	with := func(line string) string { return strings.Replace(text, "    errors\n", line+"\n", 1) }
	for name, tc := range map[string]struct{ text, from, to, says string }{
		"OwnTag":        {text, "ours", last, `version "ours"`},
		"Digest":        {text, "", last, `version ""`},
		"NewerCoreDNS":  {text, first, "v1.99.0", `version "1.99.0"`},
		"Downgrade":     {text, last, first, "later versions"},
		"UnknownPlugin": {with("template IN A example {\nanswer \"{{ .Name }} 60 IN A 192.0.2.1\"\n}"), first, last, `"template"`},
		"UnknownOption": {with("errors {\nfuture\n}"), first, last, `"errors future"`},
		"NestedBlock":   {with("log {\nclass {\nerror\n}\n}"), first, last, "syntax"},
		"QuotedHash":    {with(`log . "#{name}"`), first, last, "syntax"},
		"OneLine":       {".:53 { forward . 192.0.2.1 }", first, last, "syntax"},
		"NoServer":      {"{\nerrors\n}", first, last, "syntax"},
		"Large":         {text + strings.Repeat("#", corefileLimit), first, last, "larger"},
	} {
		if got, err := migrateCorefile(tc.text, tc.from, tc.to); err == nil || !strings.Contains(err.Error(), tc.says) {
			t.Errorf("%s: got %v, want an error with %s\n%s", name, err, tc.says, got)
		}
	}
}

func FuzzMigrateCorefile(f *testing.F) {
	for _, name := range []string{"stub-domains", "endpoints", "old"} {
		f.Add(edited(f, name))
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := migrateCorefile(text, "v1.11.1", "v1.14.6")
		if err == nil && got != text && !strings.Contains(text, "endpoint") { // the only change between these versions
			t.Errorf("%q became %q", text, got)
		}
	})
}

// upgrading returns the task that upgrades a cluster of v1.36.5 whose Corefile was edited.
func upgrading(t *testing.T, corefile string) (*Task, *kubetest.Memory) {
	old, api := newTask()
	old.Cluster.Version = "v1.36.5"
	run(t, old)
	workloads, err := Workloads(t.Context(), old)
	cm := configMap(t, api, "coredns")
	cm.Data = map[string]string{"Corefile": corefile, "example.db": "a zone"}
	if err := errors.Join(err, api.Update(t.Context(), cm)); err != nil {
		t.Fatal(err)
	}
	task, _ := newTask()
	task.API, task.Bases = api, map[string][][]byte{}
	for title, base := range workloads {
		task.Bases[title] = [][]byte{base}
	}
	return task, api
}

func TestUpgradeMigratesCorefile(t *testing.T) {
	endpoints := edited(t, "endpoints")
	editDeployment := func(change func(*appsv1.Deployment)) func(*Task) {
		return func(task *Task) {
			d := deployment(t, task.API)
			change(d)
			if err := task.API.Update(t.Context(), d); err != nil {
				t.Fatal(err)
			}
		}
	}
	for name, tc := range map[string]struct {
		corefile  string
		arrange   func(*Task)
		migrated  bool
		tag, says string
	}{
		"Migrated":  {endpoints, func(*Task) {}, true, "v1.14.6", "from CoreDNS v1.14.2 to v1.14.6; its key Corefile-1.14.2"},
		"Overwrite": {endpoints, func(task *Task) { task.Bases, task.Overwrite = nil, true }, true, "v1.14.6", "migrates"},
		"EditedDeployment": {
			endpoints, editDeployment(func(d *appsv1.Deployment) { d.Spec.Template.Spec.PriorityClassName = "ours" }), true, "v1.14.6", "migrates",
		},
		"NothingToDo":   {edited(t, "stub-domains"), func(*Task) {}, false, "v1.14.6", "needs no migration"},
		"UnknownPlugin": {endpoints + "example {\nfile example.db\n}\n", func(*Task) {}, false, "v1.14.6", `stays as it is: the migration does not know "file"`},
		"UnknownTag":    {endpoints, func(task *Task) { task.Cluster.DNS.ImageTag = "ours" }, false, "ours", `does not know the version "ours"`},
		"SameVersion":   {endpoints, func(task *Task) { task.Cluster.DNS.ImageTag = "v1.14.2" }, false, "v1.14.2", "is kept"},
		"NoUpgrade":     {endpoints, func(task *Task) { task.Bases = nil }, false, "v1.14.6", "is kept"},
		"AdoptedDeployment": {endpoints, func(task *Task) {
			task.API = kube.Except{API: task.API, Leave: isWorkload}
		}, false, "v1.14.2", ""},
		"OwnImage": {
			endpoints, editDeployment(func(d *appsv1.Deployment) { d.Spec.Template.Spec.Containers[0].Image = "coredns:ours" }), false, "v1.14.6", `"ours"`,
		},
	} {
		task, api := upgrading(t, tc.corefile)
		tc.arrange(task)
		warnings := run(t, task).warnings
		if tc.says != "" && (len(warnings) != 1 || !strings.Contains(warnings[0], tc.says)) {
			t.Errorf("%s: warnings %q, want one with %q", name, warnings, tc.says)
		}
		want := map[string]string{"Corefile": tc.corefile, "example.db": "a zone"}
		if tc.migrated {
			want["Corefile"], _ = migrateCorefile(tc.corefile, "v1.14.2", "v1.14.6")
			want["Corefile-1.14.2"] = tc.corefile
		}
		if diff := cmp.Diff(want, configMap(t, api, "coredns").Data); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
		if got := coreDNSTag(deployment(t, api)); got != tc.tag {
			t.Errorf("%s: CoreDNS has the tag %s, want %s", name, got, tc.tag)
		}
		if end := run(t, task).ends["addon/coredns"]; end != workflow.Unchanged {
			t.Errorf("%s: the second run ends %s", name, end)
		}
	}
}

func TestInterruptedMigrationKeepsBackup(t *testing.T) {
	task, api := upgrading(t, edited(t, "endpoints"))
	next := *task
	api.Intercept(func(verb kube.Verb, obj runtime.Object) error {
		if _, ok := obj.(*appsv1.Deployment); ok && verb == kube.Put {
			return errors.New("interrupted")
		}
		return nil
	})
	if err := workflow.Run(t.Context(), []workflow.Phase[Task]{Phase()}, task, workflow.Options{}); err == nil {
		t.Fatal("the run was not interrupted")
	}
	api.Intercept(nil)
	between := configMap(t, api, "coredns").Data
	run(t, &next)
	if after := configMap(t, api, "coredns").Data; !maps.Equal(between, after) || after["Corefile-1.14.2"] != edited(t, "endpoints") {
		t.Errorf("the ConfigMap was %q, and is %q", between, after)
	}
}

func TestDryRunShowsMigration(t *testing.T) {
	task, api := upgrading(t, edited(t, "endpoints"))
	dry := kube.NewOverlay(api)
	task.API = dry
	run(t, task)
	if !slices.ContainsFunc(dry.Changes(), func(c kube.Change) bool { return kube.Title(c.Object) == "ConfigMap kube-system/coredns" }) {
		t.Error("the dry run does not show the ConfigMap")
	}
	if got := configMap(t, api, "coredns").Data; len(got) != 2 || got["Corefile"] != edited(t, "endpoints") {
		t.Errorf("the dry run has changed the ConfigMap to %q", got)
	}
}
