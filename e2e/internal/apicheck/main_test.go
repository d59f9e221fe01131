package main

import (
	"slices"
	"testing"
)

func TestBreaking(t *testing.T) {
	const before, after = module + "/internal/phases/prepare.", module + "/phases/prepare."
	const plan = module + "/app/cluster/internal/plan"
	for line, want := range map[string]bool{
		"- ./app.New: removed":                                                        true,
		`- ./config.Version: value changed from "1" to "2"`:                           false,
		"- ./app.T.F: changed from []" + before + "Task to []" + after + "Task":       false,
		"- ./app.T.F: changed from []" + before + "Task to " + after + "Task":         true,
		"- ./app.T.F: changed from " + before + "Task to " + after + "Other":          true,
		"- ./app.T.F: changed from " + after + "Task to " + before + "Task":           true,
		"- ./app.F: changed from func(*Rotation) error to func(*Rotation) string":     true,
		"- ./app.T.F: changed from []" + plan + ".Stage to []" + plan + "/step.Stage": false,
		"- ./app.T.F: changed from []" + plan + ".Stage to []" + plan + "/step.Task":  true,
	} {
		if got := breaking(line+"\n") != ""; got != want {
			t.Errorf("%s: breaking is %v, want %v", line, got, want)
		}
	}
}

func TestUnlisted(t *testing.T) {
	const report = "- ./app.New: added\n- ./app.Old.Field: added\n- package " + module + "/phases/next: added\n- ./e2e/nodes.Boot: added\n"
	if got, want := unlisted(report, "# app.New\napp.Old.Field\n"), []string{"app.New", "phases/next"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
