package patch

import (
	"bytes"
	"slices"
	"testing"

	"sigs.k8s.io/yaml"
)

func TestMerge(t *testing.T) {
	pod := func(container string) []byte {
		data, err := yaml.YAMLToJSON([]byte("spec: {template: {spec: {containers: [{name: coredns, " + container + "}]}}}"))
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	for name, c := range map[string]struct {
		base, live, next, want string
		kept, conflicts        int
	}{
		"Added":     {"args: [-a]", "args: [-a, -b, c]", "args: [-a, -d]", "args: [-a, -b, c, -d]", 1, 0},
		"Removed":   {"args: [-a, -b]", "args: [-b]", "args: [-a, -b=2]", "args: [-b=2]", 1, 0},
		"Repeated":  {"args: [-a=1]", "args: [-a=2, -a=1]", "args: [-a=1, -b]", "args: [-a=2, -a=1, -b]", 1, 0},
		"Reordered": {"args: [-a, -b]", "args: [-b, -a]", "args: [-a, -b]", "args: [-a, -b]", 0, 0},
		"Agreed":    {"args: [-a=1]", "args: [-a=2]", "args: [-a=2]", "args: [-a=2]", 0, 0},
		"Conflict":  {"args: [-a=1]", "args: [-a=2]", "args: [-a=3]", "args: [-a=3]", 0, 1},
		"Mirror":    {"image: 'a/x:1'", "image: 'b:5000/x:1@sha256:0'", "image: 'a/x:2'", "image: 'b:5000/x:2'", 1, 0},
		"Digest":    {"image: 'x:1'", "image: 'x:1@sha256:0'", "image: 'x:1'", "image: 'x:1@sha256:0'", 1, 0},
		"Version":   {"image: 'x:1'", "image: 'x:0'", "image: 'x:2'", "image: 'x:2'", 0, 0},
		"Default":   {"", "terminationMessagePolicy: File", "terminationMessagePolicy: Log", "terminationMessagePolicy: Log", 0, 0},
		"ListGoes":  {"env: [{name: a}]", "env: [{name: a}, {name: b}]", "", "env: [{name: b}]", 1, 0},
	} {
		got, edits, err := Merge([][]byte{pod(c.base)}, pod(c.live), pod(c.next))
		kept := len(slices.DeleteFunc(slices.Clone(edits), func(e Edit) bool { return e.Conflict }))
		if err != nil || !bytes.Equal(got, pod(c.want)) || kept != c.kept || len(edits)-kept != c.conflicts {
			t.Errorf("%s: got %s with %+v, %v", name, got, edits, err)
		}
	}
}
