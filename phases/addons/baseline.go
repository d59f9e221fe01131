package addons

import (
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
)

// baselineFile exists from a change of an addon until its new pods run. Without it, the next run
// would excuse an addon that this one has broken.
const baselineFile = config.KubeletDir + "/.hactl-addons.before"

// baseline is the state of the addons before a change.
type baseline struct {
	files host.Files // nil if it was not read
	// down are the addons that had no ready pod.
	down []string
}

// ReadBaseline finds the addons that have no ready pod before a run changes anything.
// RunningPhase only warns if these stay down. Files are this node's.
func (t *Task) ReadBaseline(ctx context.Context, files host.Files) error {
	saved, err := nodefiles.ReadIfExists(ctx, files, baselineFile)
	if err != nil {
		return err
	}
	t.before = baseline{files: files}
	for _, name := range t.enabled() {
		w, err := readWorkload(ctx, kube.Patient(t.API, t.Limit), name)
		if err != nil {
			return err
		}
		wasDown := saved == nil || slices.Contains(strings.Fields(string(saved)), name)
		if wasDown && w != nil && w.wanted > 0 && w.ready == 0 {
			t.before.down = append(t.before.down, name)
		}
	}
	return nil
}

func (b baseline) save(ctx context.Context) error {
	if b.files == nil {
		return nil
	}
	return b.files.WriteFile(ctx, baselineFile, []byte("down: "+strings.Join(b.down, " ")+"\n"), 0o600)
}

func (b baseline) forget(ctx context.Context) error {
	if b.files == nil || !nodefiles.Any(ctx, b.files, baselineFile) {
		return nil
	}
	return b.files.Remove(ctx, baselineFile)
}
