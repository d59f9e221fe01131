package ssh

import (
	"fmt"
	"strings"

	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/internal/shell"
)

const (
	// A command that its fence has refused ends with exitFenced, and with fencedMarker on standard error.
	exitFenced   = 75
	fencedMarker = "hactl-fenced"

	// acceptRun succeeds if the record in $spare or else $file belongs to $run, or has the sum $found. It then writes
	// $record, and succeeds even if it cannot.
	acceptRun = `last() { cat "$spare" "$file" | head -c "$size"; }; ` +
		`save() { printf "%-$((size - 1))s\n" "$record" | dd of="$1" conv=notrunc,fsync; }; ` +
		`if test -f "$file"; then exec 9<"$file"; flock 9; fi; ` +
		`test "$(last | sha256sum)" = "$found  -" || last | grep -qF "$run" || exit 1; test -n "$record" || exit 0; ` +
		`test -f "$file" || rm -rf "$file"; mkdir -p "${file%/*}"; umask 077; ` +
		`if save "$file"; then rm -f "$spare"; else save "$spare"; fi; exit 0`

	// inputDir is in memory, because an input may be secret.
	inputDir = "/run"
)

// checkFence returns shell commands that exit unless the host accepts a change. F may be nil.
func checkFence(f *remote.Fence) string {
	if f == nil {
		return ""
	}
	values := fmt.Sprintf("size=%d file=%s spare=%s run=%s found=%s record=%s", remote.RecordSize,
		shell.Quote(f.File), shell.Quote(f.Spare), shell.Quote(f.Run), shell.Quote(f.Found), shell.Quote(f.Record))
	return fmt.Sprintf("(%s; %s) 2>/dev/null || { echo %s >&2; exit %d; }; ", values, acceptRun, fencedMarker, exitFenced)
}

// awaitInput returns shell commands that read all input into a nameless file in dir, and make that the input. A command
// that waited for its input behind the fence could act at any later time.
func awaitInput(dir string) string {
	return `input=$(mktemp ` + shell.Quote(dir) + `/hactl-input.XXXXXX) && exec 3>"$input" 4<"$input" && rm "$input" && ` +
		`cat >&3 && exec <&4 3>&- 4<&- || exit; `
}

// conditionOf returns the shell commands that precede a command.
func conditionOf(c remote.Command, inputDir string) string {
	if c.Fence == nil || c.Stdin == nil {
		return checkFence(c.Fence)
	}
	return awaitInput(inputDir) + checkFence(c.Fence)
}

func isFenced(code int, stderr *remote.Tail) bool {
	return code == exitFenced && strings.Contains(stderr.String(), fencedMarker)
}
