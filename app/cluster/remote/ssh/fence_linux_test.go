package ssh

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/remote"
)

const ownRecord = `{"run":"OWN","operator":"o'brien $HOME %s \\"}`

func sum(content string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(content))) }

func padded(record string) string { return fmt.Sprintf("%-*s\n", remote.RecordSize-1, record) }

func writeRecord(t *testing.T, file, record string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(record), 0o600); err != nil {
		t.Fatal(err)
	}
}

// runFenced reports whether the fence has refused a command.
func runFenced(t *testing.T, c *exec.Cmd) bool {
	t.Helper()
	var stderr remote.Tail
	c.Stderr = &stderr
	err := c.Run()
	isRefused := isFenced(c.ProcessState.ExitCode(), &stderr)
	if err != nil && !isRefused {
		t.Fatalf("%v: %s", err, &stderr)
	}
	return isRefused
}

func TestFence(t *testing.T) {
	earlier, later := padded(`{"run":"EARLIER"}`), padded(`{"run":"LATER"}`)
	garbage := strings.Repeat("\x00\xff\n", remote.RecordSize)
	for name, c := range map[string]struct {
		found, present, record string
		isRefused              bool
		want                   string
	}{
		"First":            {record: ownRecord, want: padded(ownRecord)},
		"AfterEarlier":     {found: earlier, present: earlier, record: ownRecord, want: padded(ownRecord)},
		"NoChangeYet":      {found: earlier, present: earlier, want: earlier},
		"Renewed":          {found: earlier, present: padded(`{"run":"OWN","changes":1}`), record: ownRecord, want: padded(ownRecord)},
		"DamagedBefore":    {found: garbage[:remote.RecordSize], present: garbage, record: ownRecord, want: padded(ownRecord)},
		"Overtaken":        {found: earlier, present: later, record: ownRecord, isRefused: true, want: later},
		"OvertakenAtFirst": {present: later, isRefused: true, want: later},
		"Deleted":          {found: earlier, record: ownRecord, isRefused: true},
	} {
		for _, how := range []string{"Run", "Put"} {
			t.Run(name+how, func(t *testing.T) {
				dir := t.TempDir()
				fence := &remote.Fence{File: filepath.Join(dir, "last run"), Run: "OWN", Found: sum(c.found), Record: c.record}
				if c.present != "" {
					writeRecord(t, fence.File, c.present)
				}
				target := filepath.Join(dir, "target")
				argv := []string{"sh", "-c", conditionOf(remote.Command{Fence: fence, Stdin: &bytes.Buffer{}}, dir) + `cat >"$0"`, target}
				if how == "Put" {
					argv = putCommand(remote.File{Path: target, Mode: 0o600, SHA256: sum("content"), Fence: fence})
				}
				command := exec.Command(argv[0], argv[1:]...)
				command.Stdin = strings.NewReader("content")
				isRefused := runFenced(t, command)
				written, _ := os.ReadFile(target)
				if isRefused != c.isRefused || (string(written) == "content") == c.isRefused {
					t.Errorf("refused: %t, and written: %q", isRefused, written)
				}
				record, _ := os.ReadFile(fence.File)
				if got := string(record[:min(len(record), remote.RecordSize)]); got != c.want {
					t.Errorf("the record is %q, want %q", got, c.want)
				}
				if left, _ := filepath.Glob(dir + "/*hactl-*"); len(left) > 0 {
					t.Errorf("left behind: %q", left)
				}
			})
		}
	}
}

// overtakingReader is the input of a run whose machine sleeps halfway through, while another run comes.
type overtakingReader struct {
	t    *testing.T
	file string
}

func (r overtakingReader) Read([]byte) (int, error) {
	writeRecord(r.t, r.file, padded(`{"run":"LATER"}`))
	return 0, io.EOF
}

func TestFenceIsCheckedAfterTheInput(t *testing.T) {
	dir := t.TempDir()
	fence := &remote.Fence{File: filepath.Join(dir, "record"), Run: "OWN", Found: sum("")}
	content := strings.Repeat("x", 1<<20) // more than a pipe holds, so that the command has begun to read
	for _, argv := range [][]string{
		{"sh", "-c", conditionOf(remote.Command{Fence: fence, Stdin: &bytes.Buffer{}}, dir) + "cat"},
		putCommand(remote.File{Path: filepath.Join(dir, "target"), Mode: 0o600, SHA256: sum(content), Fence: fence}),
	} {
		writeRecord(t, fence.File, "")
		command := exec.Command(argv[0], argv[1:]...)
		command.Stdin = io.MultiReader(strings.NewReader(content), overtakingReader{t, fence.File})
		if !runFenced(t, command) {
			t.Errorf("not refused: %q", argv)
		}
	}
}

func TestRecordThatTheDiskDoesNotTakeStaysInMemory(t *testing.T) {
	dir := t.TempDir()
	own := &remote.Fence{File: "/dev/null/record", Spare: filepath.Join(dir, "spare"), Run: "OWN", Found: sum(""), Record: ownRecord}
	isRefused := func(f *remote.Fence) bool {
		return runFenced(t, exec.Command("sh", "-c", script(remote.Command{Argv: []string{"true"}, Fence: f})))
	}
	for change := range 2 {
		if isRefused(own) {
			t.Errorf("change %d of the run is refused", change+1)
		}
	}
	if !isRefused(&remote.Fence{File: own.File, Spare: own.Spare, Run: "EARLIER", Found: sum("")}) {
		t.Error("an earlier run is accepted")
	}
	own.File = filepath.Join(dir, "record") // the disk has room again
	if isRefused(own) {
		t.Error("the run is refused")
	}
	if left, _ := filepath.Glob(dir + "/*"); len(left) != 1 || left[0] != own.File {
		t.Errorf("the files are %q", left)
	}
}

func TestDirectoryInThePlaceOfTheRecordIsReplaced(t *testing.T) {
	fence := &remote.Fence{File: t.TempDir(), Run: "OWN", Found: sum(""), Record: ownRecord}
	runFenced(t, exec.Command("sh", "-c", script(remote.Command{Argv: []string{"true"}, Fence: fence})))
	if record, err := os.ReadFile(fence.File); string(record) != padded(ownRecord) {
		t.Errorf("the record is %q: %v", record, err)
	}
}
