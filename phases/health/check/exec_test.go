package check

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/cri/critest"
)

// failingExec is a runtime whose first commands fail.
type failingExec struct {
	cri.Runtime
	program  string
	failures int
	takes    time.Duration
}

func (r *failingExec) Command(context.Context, string) ([]string, error) {
	return []string{r.program}, nil
}

func (r *failingExec) Exec(context.Context, string, ...string) error {
	time.Sleep(r.takes)
	if r.failures--; r.failures < 0 {
		return nil
	}
	return errors.New(`rpc error: code = Unknown desc = failed to exec in container: failed to start exec "ec16": open /tmp/a: no space left on device`)
}

func TestOnlyALastingFailureOfExecCounts(t *testing.T) {
	broken := []Path{{Kind: Exec, From: "a", State: Broken, Detail: "open /tmp/a: no space left on device"}}
	for name, c := range map[string]struct {
		runtime failingExec
		want    []Path
	}{
		"Works":      {failingExec{program: "/pause"}, nil},
		"FailsOnce":  {failingExec{program: "/pause", failures: 1}, nil},
		"Fails":      {failingExec{program: "/pause", failures: 99}, broken},
		"Slow":       {failingExec{program: "/pause", failures: 99, takes: time.Minute}, nil},
		"OtherImage": {failingExec{program: "/server", failures: 99}, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			containers := critest.NewMemory()
			containers.SetContainer(cri.Container{ID: "1", Namespace: "n", Pod: "p", Name: mainContainer, State: cri.Running})
			c.runtime.Runtime = containers
			p := &prober{Task: &Task{Node: "a", Runtime: &c.runtime, Setup: Setup{Namespace: "n", Pods: []Target{{Node: "a", Pod: "p"}}}}}
			if got := p.failedExec(t.Context()); !slices.Equal(got, c.want) {
				t.Errorf("%s: %+v", name, got)
			}
		})
	}
}
