package prepare

import (
	"flag"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/internal/nodeinfo"
)

var record = flag.String("record", "", "write testdata/released/`COMMIT`; only for a new release")

// What a release has set on a host is undone by its record alone.
func TestReleasedSettings(t *testing.T) {
	const recordFile = "/var/lib/hactl/settings.json"
	settings := nodeinfo.Settings{Sysctls: map[string]string{"vm.swappiness": "1"}}
	if *record != "" {
		m, dir := preparedMachine(t), filepath.Join("testdata/released", *record)
		m.converges(settings, "sysctl vm.swappiness")
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "settings.json"), []byte(m.text(recordFile)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	files, err := filepath.Glob("testdata/released/*/settings.json")
	if len(files) == 0 {
		t.Fatalf("no release has a record: %v", err)
	}
	for _, file := range files {
		stored, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		m := preparedMachine(t)
		m.put("/proc/sys/vm/swappiness", "1\n")
		m.put(recordFile, string(stored))
		m.converges(nodeinfo.Settings{}, "sysctl vm.swappiness")
		m.checkFiles(map[string]string{"/proc/sys/vm/swappiness": "60"})
	}
}

// These are the files of an update that commit 5eb0da7 has begun.
func TestReleasedUpdateIsRolledBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := updatableMachine(t)
		before := m.text(runcFile)
		m.put("/usr/local/bin/.hactl-previous/runc", before)
		m.put(runcFile, "faulty 1.5.4")
		m.put("/var/lib/hactl/update.json", `{"switched":true}`)
		if err := m.update(""); err != nil {
			t.Fatal(err)
		}
		m.hasRunc(before)
	})
}
