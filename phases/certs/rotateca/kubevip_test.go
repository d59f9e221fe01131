package rotateca

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/lb/kubevip"
	"github.com/hactl/hactl/internal/workflow"
)

func TestOldKubeVIPStopsTheRotation(t *testing.T) {
	simulate(t, "Alone", "cp", func(w *world, cp *machine) {
		run := func(r Request) error {
			time.Sleep(time.Second)
			task := cp.task(r)
			task.Plane.RestartMounters = func(context.Context, []string) ([]string, error) { return nil, kubevip.ErrOldKubeconfig }
			_, err := Run(w.t.Context(), task, workflow.Options{})
			return err
		}
		for _, r := range []Request{only(ClusterCA), {}} {
			if err := run(r); !errors.Is(err, kubevip.ErrOldKubeconfig) {
				t.Errorf("%+v: got %v", r, err)
			}
		}
		if err := run(Request{Goal: Finish}); err == nil {
			t.Error("the old keys were withdrawn")
		}
		if err := run(Request{Force: true}); err != nil {
			t.Errorf("with --force: %v", err)
		}
	})
}
