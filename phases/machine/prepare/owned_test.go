package prepare

import (
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/state"
)

// contents returns the regular files below a directory.
func (m *machine) contents(dir string) map[string]string {
	files := map[string]string{}
	info, _ := m.Stat(m.t.Context(), dir)
	if info.Mode.IsRegular() {
		files[dir] = m.text(dir)
	}
	for _, name := range info.Names {
		for file, content := range m.contents(path.Join(dir, name)) {
			files[file] = content
		}
	}
	return files
}

// TestEachFileCanBeRestored fails for a new file of the preparation that a repair would not bring back.
func TestEachFileCanBeRestored(t *testing.T) {
	m := newMachine(t, apt)
	before := m.contents("/")
	m.mustPrepare()
	ctx, restored := t.Context(), 0
	for file, content := range m.contents("/") {
		_, old := before[file]
		ofTools := strings.HasPrefix(file, "/proc/") || strings.HasPrefix(file, "/sys/") || strings.HasPrefix(file, "/usr/sbin/")
		// A repair takes the kubelet's unit from package kubeletunit, and no pod of hactl's uses the other plugins.
		isRecord := file == state.ContainerdVersionFile // without which a repair takes the latest minor version
		if old || ofTools || isRecord || file == kubeletunit.UnitFile || file == kubeletunit.DropInFile || file == cniDir+"/extra" {
			continue
		}
		info, _ := m.Stat(ctx, file)
		if err := m.Remove(ctx, file); err != nil {
			t.Fatal(err)
		}
		if slices.Contains(m.task.Binaries(ctx), Binary{Path: file, Own: true}) {
			if err := m.task.Reinstall(ctx, file); err != nil {
				t.Errorf("%s: %v", file, err)
			}
		}
		for _, own := range m.task.OwnFiles(ctx) {
			if own.Path == file {
				m.put(file, string(own.Data))
			}
		}
		if !m.task.exists(ctx, file) || m.text(file) != content {
			t.Errorf("%s has no remedy, or comes back as %q", file, m.text(file))
		}
		if err := m.Memory.WriteFile(ctx, file, []byte(content), info.Mode.Perm()); err != nil {
			t.Fatal(err)
		}
		restored++
	}
	if restored < 15 {
		t.Errorf("only %d files were tried", restored)
	}
}
