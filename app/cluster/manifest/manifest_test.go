package manifest

import (
	"fmt"
	"strings"
	"testing"
)

const two = `# a comment
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, annotations: null}
spec: {replicas: 1, big: 10000000000000001}
---
{apiVersion: v1, kind: List, items: [{apiVersion: v1, kind: ConfigMap, metadata: {name: a, namespace: own}}]}
`

func TestParseKeepsTheContent(t *testing.T) {
	clean, err := Parse([]byte(two), "shop")
	if err != nil || len(clean) != 2 || !clean[0].RollsOut || clean[0].Namespace != "shop" || clean[1].Namespace != "own" {
		t.Fatalf("%v: %+v", err, clean)
	}
	text := string(Encode(clean))
	for _, want := range []string{`"big":10000000000000001`, `"namespace":"shop"`, Annotation + `":"` + clean[0].Hash} {
		if !strings.Contains(text, want) {
			t.Errorf("no %s in:\n%s", want, text)
		}
	}
	for _, end := range []string{"\r\n", "\r", " \n"} {
		if saved, err := Parse([]byte(strings.ReplaceAll(two, "\n", end)), "shop"); err != nil || string(Encode(saved)) != text {
			t.Errorf("with %q: %v", end, err)
		}
	}
}

func TestParseQuotesNoValue(t *testing.T) {
	for text, want := range map[string]string{
		"a: s3cret\nb: c: d\n":   "document 1 is not YAML in line 2",
		"- s3cret\n":             "is not an object",
		two + "---\na: s3cret\n": "lacks apiVersion",
		"{apiVersion: kustomize.config.k8s.io/v1beta1, kind: Kustomization}": "kubectl kustomize",
	} {
		_, err := Parse([]byte(text), "default")
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "s3cret") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestOverrides(t *testing.T) {
	read := func(managers string) []Live {
		live, err := ReadLive([]byte(`"v1" "List" [] "apps/v1" "Deployment" [{"name": "web", "namespace": "shop", "managedFields": [` + managers + `]}] `))
		if err != nil {
			t.Fatal(err)
		}
		return live
	}
	const (
		helm   = `{"manager": "helm", "fieldsV1": {"f:spec": {"f:paused": {}}}}`
		scaled = `{"manager": "kubectl", "subresource": "scale", "fieldsV1": {"f:spec": {"f:replicas": {}}}}`
		edited = `{"manager": "kubectl-edit", "fieldsV1": {"f:spec": {"f:minReadySeconds": {}, "f:list": {"v:\"s3cret\"": {}}}}}`
		kept   = `{"manager": "kubectl-edit", "fieldsV1": {"f:spec": {"f:minReadySeconds": {}}}}`
	)
	got := fmt.Sprint(Overrides(read(helm+","+scaled+","+edited), read(kept), "helm"))
	want := "[kubectl scale has set spec.replicas of Deployment shop/web kubectl-edit has set spec.list[] of Deployment shop/web]"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
