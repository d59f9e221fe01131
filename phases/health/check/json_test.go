package check

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/internal/faults"
)

func TestFixesSurviveJSON(t *testing.T) {
	type document struct {
		Problem Problem
		Causes  []Cause
	}
	look := faults.Here.Look("see", "df")
	run := faults.AnyControlPlane.Run("", "hactl status")
	given := document{
		Problem: Problem{Kind: DNS, State: Broken, Finding: faults.Finding{What: "no answer"}.With(faults.Say("wait"), look), Unknown: true},
		Causes:  []Cause{{What: "no fix"}, {What: "words", Fix: say("wait; then look")}, Cause{What: "commands"}.with(look, run)},
	}
	data, err := json.Marshal(given)
	if err != nil {
		t.Fatal(err)
	}
	var got document
	if err := json.Unmarshal(data, &got); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(given, got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", data, diff)
	}
}
