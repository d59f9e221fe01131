package certs

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/internal/faults"
)

// Only the host of an etcd that other tools run has a reason to roll back.
func TestRotateCAOnOtherMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &app.App{Ports: apptest.NewWorld(t).Ports()}
		for name, in := range map[string]RotateInput{"status": {Status: true}, "begin": {Keys: []string{"all"}}, "follow": {}} {
			_, err := RotateCA(t.Context(), a, in, apptest.Silent)
			if x := app.Explain(err); x.Code != faults.CodeUsage || strings.Contains(x.String(), "roll back") != (name == "follow") {
				t.Errorf("%s: %s", name, x)
			}
		}
	})
}
