package bootstrap_test

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

// What other processes are told of a run is what was typed, by full names.
func TestCommand(t *testing.T) {
	cases := map[string]struct {
		reason string
		only   []string
		want   string // "" for a refusal
	}{
		"Whole":   {"no phase is named", nil, "hactl init"},
		"Alone":   {"a path is one word", []string{"certs/ca"}, "hactl init phase certs/ca"},
		"Alias":   {"kubeadm's other name", []string{"uploadconfig"}, "hactl init phase upload-config"},
		"Several": {"phases of one command", []string{"certs/ca", "kubeconfig/all"}, "hactl init phase certs/ca kubeconfig"},
		"Unknown": {"there is none of that name", []string{"cert"}, ""},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			o, err := app.Options(bootstrap.InitPhases(), c.only, nil, func(workflow.Event) {}, time.Now)
			var unknown *faults.Fault
			if errors.As(err, &unknown) != (c.want == "") {
				t.Fatalf("%s: %v", c.reason, err)
			}
			if err != nil {
				return
			}
			if diff := cmp.Diff(c.want, app.Command("hactl init", o.Only)); diff != "" {
				t.Errorf("%s: -want +got\n%s", c.reason, diff)
			}
		})
	}
}
