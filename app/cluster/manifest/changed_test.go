package manifest

import (
	"fmt"
	"strings"
	"testing"
)

func parseOne(t *testing.T, text string) Object {
	t.Helper()
	objects, err := Parse([]byte(text), "shop")
	if err != nil {
		t.Fatal(err)
	}
	return objects[0]
}

func TestRemoved(t *testing.T) {
	const (
		configMap = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {x: '1', z: '2'}}"
		secret    = "{apiVersion: v1, kind: Secret, metadata: {name: a}, stringData: {x: '1', z: '2'}}"
		both      = `{"manager": "own", "fieldsV1": {"f:data": {"f:x": {}, "f:z": {}}}}`
		one       = `{"manager": "own", "fieldsV1": {"f:data": {"f:x": {}}}}`
		plain     = `{"manager": "own", "fieldsV1": {"f:stringData": {"f:x": {}, "f:z": {}}}}`
		edited    = `{"manager": "kubectl-edit", "fieldsV1": {"f:data": {"f:z": {}}}}`
	)
	for name, c := range map[string]struct{ object, hash, managers, want string }{
		"Removed":          {object: configMap, managers: one, want: "data.z"},
		"Untouched":        {object: configMap, managers: both},
		"SetByAnother":     {object: configMap, managers: one + "," + edited},
		"NewInTheManifest": {object: configMap, hash: "older", managers: one},
		"Restored":         {object: configMap, managers: edited},
		"StringData":       {object: secret, managers: plain},
	} {
		o := parseOne(t, c.object)
		if c.hash == "" {
			c.hash = o.Hash
		}
		const form = `"v1" "Any" [{"name": "a", "annotations": {%q: %q}, "managedFields": [%s]}] `
		live, err := ReadLive([]byte(fmt.Sprintf(form+form, Annotation, c.hash, c.managers, Annotation, o.Hash, both)))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(Removed(o, live[0], live[1], "own"), " "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestSecretIsComparedAsItIsStored(t *testing.T) {
	o := parseOne(t, "{apiVersion: v1, kind: Secret, metadata: {name: a}, data: {b: Yg==}, stringData: {c: c}}")
	stored := string(Encode([]Object{o.AsStored()}))
	if !strings.Contains(stored, `"data":{"b":"Yg==","c":"Yw=="}`) || strings.Contains(stored, "stringData") {
		t.Errorf("the dry run gets %s", stored)
	}
	if applied := string(Encode([]Object{o})); !strings.Contains(applied, "stringData") {
		t.Errorf("the object itself has become %s", applied)
	}
}

func TestTitleHasOnlyANamespaceThatIsCertain(t *testing.T) {
	for text, want := range map[string]string{
		"{apiVersion: v1, kind: Service, metadata: {name: a}}":                               "Service shop/a",
		"{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: a}}":        "Role shop/a",
		"{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: a}}": "ClusterRole a",
		"{apiVersion: example.com/v1, kind: Pool, metadata: {name: a}}":                      "Pool a",
		"{apiVersion: example.com/v1, kind: Node, metadata: {name: a, namespace: own}}":      "Node own/a",
	} {
		if got := parseOne(t, text).Title(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAggregatedRulesAreNotCompared(t *testing.T) {
	for more, isCompared := range map[string]bool{"": true, "aggregationRule: {clusterRoleSelectors: []}": false} {
		o := parseOne(t, "{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: a}, rules: [], "+more+"}")
		if stored := string(Encode([]Object{o.AsStored()})); strings.Contains(stored, `"rules"`) != isCompared {
			t.Errorf("the dry run gets %s", stored)
		}
	}
}

func TestSumsAreThoseOfTheContent(t *testing.T) {
	const role = `{"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {"name": "a"%s}, "rules": %s}`
	live := Live{APIVersion: "rbac.authorization.k8s.io/v1", Kind: "ClusterRole"}
	live.Name = "a"
	before := ReadSums(fmt.Appendf(nil, role, `, "resourceVersion": "1"`, "null"))
	for name, c := range map[string]struct {
		after  string
		agrees bool
	}{
		"InAList":    {after: `{"kind": "List", "items": [` + fmt.Sprintf(role, `, "managedFields": []`, "null") + `]}`, agrees: true},
		"OtherRules": {after: fmt.Sprintf(role, "", `[{"verbs": ["*"]}]`)},
		"OtherLabel": {after: fmt.Sprintf(role, `, "labels": {"a": "b"}`, "null")},
		"Unreadable": {after: "{"},
	} {
		if after := ReadSums([]byte(c.after)); before.Agree(after, live) != c.agrees || after.Agree(Sums{}, live) {
			t.Errorf("%s: got %v and %v", name, before, after)
		}
	}
}
