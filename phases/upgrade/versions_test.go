package upgrade_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/phases/upgrade"
)

// TestJudge: an upgrade goes one minor version forward, and the kubelets must fit.
func TestJudge(t *testing.T) {
	programs := func(versions ...string) []upgrade.Program {
		var list []upgrade.Program
		for i, v := range versions {
			list = append(list, upgrade.Program{Node: string(rune('a' + i)), Version: v})
		}
		return list
	}
	cases := map[string]struct {
		reason            string
		servers, kubelets []upgrade.Program
		target            string
		problem, warning  string
	}{
		"Patch":       {"the usual case", programs("v1.37.0", "v1.37.0"), programs("v1.37.0"), "v1.37.1", "", ""},
		"Minor":       {"the next one", programs("v1.36.5"), programs("v1.36.5"), "v1.37.1", "", ""},
		"Half":        {"an upgrade that is under way", programs("v1.37.1", "v1.36.5"), programs("v1.36.5"), "v1.37.1", "", ""},
		"Skipped":     {"API servers store what the next minor version reads", programs("v1.35.9"), nil, "v1.37.1", "more than one minor version", ""},
		"Back":        {"a new API server may have stored new fields", programs("v1.37.1"), nil, "v1.36.5", "earlier minor version", ""},
		"Emulated":    {"it has stored nothing new", []upgrade.Program{{Node: "a", Version: "v1.37.1", Emulated: "1.36"}}, nil, "v1.36.5", "", ""},
		"PatchBack":   {"patch releases read each other's data", programs("v1.37.1"), nil, "v1.37.0", "", ""},
		"Dead":        {"its version is not known", programs(""), nil, "v1.37.1", "the API server of a does not answer", ""},
		"NewKubelet":  {"a kubelet is never newer", programs("v1.36.5"), programs("v1.37.1"), "v1.36.6", "newer than the API servers: a (v1.37.1)", ""},
		"OldKubelet":  {"at most three minor versions behind", programs("v1.36.5"), programs("v1.33.2"), "v1.37.1", "too old for v1.37.1: a (v1.33.2)", ""},
		"LastKubelet": {"it works until the next minor version", programs("v1.36.5"), programs("v1.34.1"), "v1.37.1", "", "must be upgraded before the next minor version: a (v1.34.1)"},
		"NoVersion":   {"a typing error", nil, nil, "latest", "not a version", ""},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			var problems, warnings []string
			for _, err := range faults.Findings(upgrade.Versions{Servers: c.servers, Kubelets: c.kubelets}.Judge(c.target)) {
				var warning faults.WarningError
				if errors.As(err, &warning) {
					warnings = append(warnings, err.Error())
				} else {
					problems = append(problems, err.Error())
				}
			}
			for want, got := range map[string][]string{c.problem: problems, c.warning: warnings} {
				if (len(got) > 0) != (want != "") || !strings.Contains(strings.Join(got, "\n"), want) {
					t.Errorf("%s: got %q, want %q", c.reason, got, want)
				}
			}
		})
	}
}

// survey is that of a cluster with a control plane, and a worker that claims to be one.
func survey(t *testing.T, workers string) upgrade.Survey {
	t.Helper()
	api := kubetest.NewMemory()
	for _, name := range []string{"cp-1", "worker-1"} {
		n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
		n.Status.NodeInfo.KubeletVersion = workers
		if name == "cp-1" {
			n.Labels, n.Status.NodeInfo.KubeletVersion = map[string]string{config.ControlPlaneRole: ""}, "v1.37.0"
		}
		p := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{
			Namespace: "kube-system", Name: "kube-apiserver-" + name, Labels: map[string]string{"component": "kube-apiserver"},
			Annotations: map[string]string{roster.APIServerAddress: "10.0.0.1:6443"},
		}, Spec: corev1.PodSpec{NodeName: name}}
		for _, obj := range []kube.Object{n, p} {
			if err := api.Set(obj); err != nil {
				t.Fatal(err)
			}
		}
	}
	api.HandleRaw("/version", func() ([]byte, error) { return []byte(`{"gitVersion": "v1.37.1"}`), nil })
	return upgrade.Survey{API: api, Through: func(string) kube.API { return api }}
}

// TestSurvey: a worker's pod does not count as an API server.
func TestSurvey(t *testing.T) {
	got, err := survey(t, "v1.36.0").All(t.Context())
	want := upgrade.Versions{
		Servers:  []upgrade.Program{{Node: "cp-1", Version: "v1.37.1"}},
		Kubelets: []upgrade.Program{{Node: "cp-1", Version: "v1.37.0"}, {Node: "worker-1", Version: "v1.36.0"}},
	}
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("%v: -want +got\n%s", err, diff)
	}
	if behind := got.Behind("v1.37.2", ""); len(behind) != 1 || got.Behind("v1.37.1", "") != nil {
		t.Errorf("behind v1.37.2: %q", behind)
	}
}

// TestChecks: what a worker reports of its kubelet must not hide, or stand for, a problem
// of the API servers.
func TestChecks(t *testing.T) {
	var failed []string
	for _, c := range upgrade.Checks("v1.37.1", survey(t, "v1.99.0")) {
		if c.Run(t.Context()) != nil {
			failed = append(failed, c.Name)
		}
	}
	if diff := cmp.Diff([]string{"KubeletVersions"}, failed); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}
