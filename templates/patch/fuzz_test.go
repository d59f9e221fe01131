package patch

import (
	"testing"

	"github.com/hactl/hactl/internal/testing/fuzztest"
)

// FuzzPatch: a patch is applied or refused, and what it makes of a pod is bounded.
func FuzzPatch(f *testing.F) {
	f.Add("kube-apiserver.yaml", []byte("spec: {containers: [{name: kube-apiserver, env: [{name: B, $patch: delete}]}]}"))
	f.Add("kube-apiserver+merge.yaml", []byte("spec: {hostname: a}\n---\nspec: null\n"))
	f.Add("kube-apiserver+json.json", []byte(`[{"op": "copy", "from": "/spec", "path": "/spec/a"}, {"op": "copy", "from": "/spec", "path": "/spec/b"}]`))
	f.Add("kube-apiserver+json.json", []byte(`[{"op": "add", "path": "/spec/containers/99999999", "value": {}}, {"op": "test", "path": "", "value": {}}]`))
	f.Add("etcd.yaml", []byte("a: &a [*a, *a]\n"))
	f.Fuzz(func(t *testing.T, name string, data []byte) {
		fuzztest.Within(t, func() {
			set, err := Parse(map[string][]byte{name: data})
			if err != nil {
				return
			}
			_ = ApplyTo(set, APIServer, pod())
		})
	})
}

// TestCopiesAreBounded: each copy doubles what it copies.
func TestCopiesAreBounded(t *testing.T) {
	patch := "["
	for range 40 {
		patch += `{"op": "copy", "from": "", "path": "/spec"},`
	}
	set, err := Parse(map[string][]byte{"kube-apiserver+json.json": []byte(patch + `{"op": "test", "path": "/kind", "value": "Pod"}]`)})
	if err != nil {
		t.Fatal(err)
	}
	fuzztest.Within(t, func() {
		if err := ApplyTo(set, APIServer, pod()); err == nil {
			t.Error("it is applied")
		}
	})
}
