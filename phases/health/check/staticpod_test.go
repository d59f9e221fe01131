package check

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

func TestManifestInANewDirectoryIsWrittenAgain(t *testing.T) {
	for _, isNew := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			ctx, files := t.Context(), hosttest.NewMemory()
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			if !isNew {
				check(files.Mkdir(ctx, config.ManifestsDir, 0o700))
			}
			task := &Task{Host: files, Setup: Setup{ID: namePrefix + "1"}}
			remind, err := task.writeManifest(ctx, config.ManifestsDir)
			check(err)
			check(files.Remove(ctx, task.manifest(ctx)))
			for _, want := range []bool{false, isNew} {
				check(remind(ctx))
				if got := nodefiles.Any(ctx, files, task.manifest(ctx)); got != want {
					t.Errorf("new directory: %t; written again: %t, want %t", isNew, got, want)
				}
				time.Sleep(watchRetry)
			}
		})
	}
}
