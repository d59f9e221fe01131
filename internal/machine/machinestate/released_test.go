//go:build linux

package machinestate_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/machine/machinestate"
)

var record = flag.String("record", "", "write testdata/released/`COMMIT`; only for a new release")

// A thing that today's hactl named differently would look like a change of every machine that a release has recorded.
func TestReleasedMachine(t *testing.T) {
	const recordFile = "/var/lib/hactl/last-worked/machine"
	if *record != "" {
		m := newMachine(t)
		m.remember()
		data, err := m.host.ReadFile(t.Context(), recordFile)
		if err != nil {
			t.Fatal(err)
		}
		dir := filepath.Join("testdata/released", *record)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "machine.json"), data, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	files, err := filepath.Glob("testdata/released/*/machine.json")
	if len(files) == 0 {
		t.Fatalf("no release has a record: %v", err)
	}
	for _, file := range files {
		stored, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		m := newMachine(t)
		m.set(recordFile, string(stored))
		if r := machinestate.Examine(t.Context(), m.host); r.Since.IsZero() || len(r.Changes) > 0 {
			t.Errorf("%s: the same machine gives %+v", file, r)
		}
		m.run("ip link set eth0 mtu 1400")
		if lines := m.summary(); len(lines) == 0 || !strings.Contains(lines[0], "the MTU of eth0 is 1400, and was 1500") {
			t.Errorf("%s: a lower MTU gives %q", file, lines)
		}
	}
}

// This is how commit 675be85 records that a machine's name server has answered.
func TestReleasedNameServers(t *testing.T) {
	m := newMachine(t)
	m.set("/var/lib/hactl/last-worked/machine", `{"format":1,"seen":"2027-01-01T12:00:00Z",`+
		`"state":{"modules":{"the module vxlan":""}},"nameServers":["10.0.0.53"],"answered":true}`)
	former, present := machinestate.LostNameServers(t.Context(), m.host, noNetwork)
	if got := fmt.Sprint(former, present); got != "[10.0.0.53] [10.0.0.2]" {
		t.Errorf("the former and the present name servers are %s", got)
	}
}
