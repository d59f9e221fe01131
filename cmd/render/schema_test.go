package render

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/testing/goldentest"
	"github.com/hactl/hactl/internal/testing/schematest"
	"github.com/hactl/hactl/internal/workflow"
)

type emptyResult struct{}

func (emptyResult) Text(io.Writer) error { return nil }

func TestSchemaOfLines(t *testing.T) {
	s := &schematest.Schema{Defs: map[string]*schematest.Schema{
		"event":  schematest.Output[eventLine](),
		"result": schematest.Output[resultLine](),
		"error":  schematest.Output[errorLine](),
	}}
	for _, name := range []string{"event", "result", "error"} {
		s.Defs[name].Properties["type"] = schematest.Constant(name)
		s.Defs[name].Properties["schemaVersion"] = schematest.Constant(SchemaVersion)
		s.AnyOf = append(s.AnyOf, &schematest.Schema{Ref: "#/$defs/" + name})
	}
	goldentest.Check(t, "../../../docs/schemas/line.json", schematest.Encode(t, "A line of hactl -o json", s))

	var out bytes.Buffer
	j := &jsonLines{&out}
	j.Event(workflow.Event{Kind: workflow.Failed, Err: errors.New("failed")})
	j.Error(app.Explanation{What: "failed"})
	if err := j.Result(emptyResult{}); err != nil {
		t.Fatal(err)
	}
	validate := schematest.Validator(t, s)
	for line := range bytes.Lines(out.Bytes()) {
		if err := validate(line); err != nil {
			t.Errorf("%s: %v", line, err)
		}
	}
}
