package node

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/workflow"
)

func TestMachineIsHeldOnlyWhileTheHolderLives(t *testing.T) {
	file := filepath.Join(t.TempDir(), "hold")
	a, closeApp := app.New(filepath.Join(t.TempDir(), "lock"))
	defer closeApp()
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	heartbeats, operator := io.Pipe()
	var text []byte
	_, err := Hold(t.Context(), a, HoldInput{Holder: "alice", Heartbeats: heartbeats, file: file}, func(workflow.Event) {
		if !isHeld(t.Context(), m, file) {
			t.Error("the machine is not held during Hold")
		}
		text, _ = os.ReadFile(file)
		operator.Close()
	})
	if err != nil {
		t.Fatal(err)
	}
	if isHeld(t.Context(), m, file) {
		t.Error("the machine is held after Hold")
	}
	// No process has this ID, as after a kill.
	if err := os.WriteFile(file, append(text[:len(text)-1], "0000000\n"...), 0o600); err != nil {
		t.Fatal(err)
	}
	if isHeld(t.Context(), m, file) {
		t.Error("the text of a killed holder holds the machine")
	}
}
