package document

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"
)

func TestJSONHasTheNodesAndPlacesOfYAML(t *testing.T) {
	const text = "{\"ä\": \"ö\", \"list\": [1, -2.5e3, true, null, \"yes\", {}, []],\r\n\n  \"<<\": {\"a\": \"\\n\", \"a\": \"\"}\n}"
	var want yaml.Node
	if err := yaml.Unmarshal([]byte(text), &want); err != nil {
		t.Fatal(err)
	}
	move(&want, 6)
	if diff := cmp.Diff(&want, chunk{[]byte(text), 7}.parseJSON()); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

func TestJSONEscapes(t *testing.T) {
	docs, problems := Parse([]byte(`{"a": "\/\ud83d\ude80"}`))
	if len(problems) > 0 || docs[0].FieldNode("a").Value != "/🚀" {
		t.Errorf("%+v, with the problems %+v", docs, problems)
	}
	if _, problems := Parse([]byte(`{"a": "\ud83d"}`)); len(problems) != 1 {
		t.Errorf("half of a surrogate pair gives the problems %+v", problems)
	}
}
