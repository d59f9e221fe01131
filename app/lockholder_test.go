package app_test

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app"
)

func TestCommandsWaitOnlyForTimers(t *testing.T) {
	for holder, waits := range map[string]bool{app.SnapshotCommand: true, "hactl certs auto run": true, "hactl upgrade node": false} {
		lock := filepath.Join(t.TempDir(), "lock")
		synctest.Test(t, func(t *testing.T) {
			a, closeApp := app.New(lock)
			defer closeApp()
			first, err := a.Begin(t.Context(), false, holder)
			if err != nil {
				t.Fatal(err)
			}
			ended := make(chan struct{})
			time.AfterFunc(10*time.Minute, func() {
				first.Close()
				close(ended)
			})
			second, err := a.Begin(t.Context(), false, "hactl reset")
			if err == nil {
				second.Close()
			}
			if (err == nil) != waits {
				t.Errorf("while %s runs for ten minutes: %v", holder, err)
			}
			<-ended
		})
	}
}
