package spec

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestPodsOnControlPlanesContradictTheirTaint(t *testing.T) {
	const tainted = "role: control-plane, nodeRegistration: {taints: [{key: node-role.kubernetes.io/control-plane, effect: NoSchedule}]}"
	for _, c := range []struct {
		reason, setting, role string
		refused               bool
	}{
		{"both", "runPodsOnControlPlanes: true", tainted, true},
		{"they agree", "runPodsOnControlPlanes: false", tainted, false},
		{"only the taint", "", tainted, false},
		{"only the setting", "runPodsOnControlPlanes: true", "role: control-plane", false},
	} {
		edits := strings.NewReplacer("kind: Hosts\n", "kind: Hosts\n"+c.setting+"\n", "role: control-plane", c.role)
		_, err := load(edits.Replace(example(t, "stacked")))
		if (err != nil) != c.refused || strings.Contains(fmt.Sprint(err), "contradicts the taint") != c.refused {
			t.Errorf("%s: got %v", c.reason, err)
		}
	}
}

func TestPodsOnControlPlanesContradictTheTaintOfTheRole(t *testing.T) {
	_, err := load(strings.Replace(example(t, "stacked"), "kind: Hosts\n", "kind: Hosts\nrunPodsOnControlPlanes: true\n", 1) + `---
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
nodeRegistration: {taints: [{key: node-role.kubernetes.io/control-plane, effect: NoSchedule}]}
`)
	if !strings.Contains(fmt.Sprint(err), "contradicts the taint") {
		t.Errorf("got %v", err)
	}
}

func TestLabelingFollowsTheFile(t *testing.T) {
	const flag = "nodeRegistration: {kubeletExtraArgs: [{name: node-labels, value: 'rack=7,pool=a'}]}"
	for _, c := range []struct {
		reason, setting, own string
		want                 Labeling
	}{
		{"the file says nothing", "", "", Labeling{}},
		{"the taint comes back if it is removed", "runPodsOnControlPlanes: false", "", Labeling{Lasting: []string{PlaneTaint}, Decides: true}},
		{"the kubelet's labels are set once", "", flag, Labeling{Initial: []string{"pool=a", "rack=7"}}},
		{"the file's label wins", "", "labels: {pool: b}, " + flag, Labeling{Lasting: []string{"pool=b"}, Initial: []string{"rack=7"}}},
	} {
		edits := strings.NewReplacer("kind: Hosts\n", "kind: Hosts\n"+c.setting+"\n", "role: control-plane", "role: control-plane, "+c.own)
		s, err := load(edits.Replace(example(t, "stacked")))
		if err != nil {
			t.Fatalf("%s: %v", c.reason, err)
		}
		if diff := cmp.Diff(c.want, s.Labeling(s.Present(ControlPlane)[0])); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.reason, diff)
		}
	}
}
