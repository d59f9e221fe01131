package drift

import (
	"context"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// texts are the files of which a change can be adopted as a text. The programs that hactl
// starts as units read the changes, too, but not the journal.
var texts = []string{
	"/etc/haproxy/haproxy.cfg", "/etc/keepalived/keepalived.conf",
	"/etc/systemd/system/hactl-lb-sync.service", "/etc/systemd/system/hactl-node-approver.service",
	"/etc/systemd/system/hactl-certs.service", "/etc/systemd/system/hactl-certs.timer",
	"/etc/systemd/system/hactl-snapshots.service", "/etc/systemd/system/hactl-snapshots.timer",
}

// changeOf returns the file with the adopted change of a text, in unified format.
func changeOf(file string) string { return "/var/lib/hactl/adopted/" + path.Base(file) + ".diff" }

// Host is a machine on which the adopted changes of texts cannot be seen: they are left out
// of what is read, and added to what is written, as by the filters clean and smudge of git.
// So the phases that own the files need not know of the changes.
type Host struct{ host.Host }

// ReadFile implements host.Files.
func (h Host) ReadFile(ctx context.Context, file string) ([]byte, error) {
	data, err := h.Host.ReadFile(ctx, file)
	if err != nil || !slices.Contains(texts, file) {
		return data, err
	}
	change, err := nodefiles.ReadIfExists(ctx, h.Host, changeOf(file))
	if before, ok := apply(string(data), string(change), '+', '-'); ok {
		return []byte(before), err
	}
	return data, err // it was changed again
}

// WriteFile implements host.Files.
func (h Host) WriteFile(ctx context.Context, file string, data []byte, perm fs.FileMode) error {
	if slices.Contains(texts, file) {
		change, err := nodefiles.ReadIfExists(ctx, h.Host, changeOf(file))
		if err != nil {
			return err
		}
		after, ok := apply(string(data), string(change), '-', '+')
		if !ok {
			workflow.Warn(ctx, "the adopted change of "+file+" does not fit the new file, and is left out; it is in "+changeOf(file))
		}
		data = []byte(after)
	}
	return h.Host.WriteFile(ctx, file, data, perm)
}

// Remove implements host.Files.
func (h Host) Remove(ctx context.Context, file string) error {
	err := h.Host.Remove(ctx, file)
	if err == nil && slices.Contains(texts, file) {
		err = h.Host.Remove(ctx, changeOf(file))
	}
	return err
}

// textChange returns the change from one text to another in unified format.
func textChange(from, to []byte) []byte { return diff.Diff("hactl", from, "adopted", to) }

// apply replaces the lines of a change that have the sign from by those that have the sign
// to. It returns the text as it is, and false, if they are not in the text exactly once.
func apply(text, change string, from, to byte) (string, bool) {
	result := text
	for _, part := range strings.Split(change, "\n@@ ")[1:] {
		_, body, _ := strings.Cut(part, "\n")
		h := hunk(strings.Split(strings.TrimSuffix(body, "\n"), "\n"))
		var ok bool
		if result, ok = h.apply(result, from, to); !ok {
			return text, false
		}
	}
	return result, true
}

// hunk has lines with their signs: a space, - or +.
type hunk []string

func (h hunk) apply(text string, from, to byte) (string, bool) {
	for cut := range h { // with less context if the lines around the change are others now
		for first := range cut + 1 {
			last := len(h) - (cut - first)
			if !h[:first].context() || !h[last:].context() {
				continue
			}
			if old := "\n" + h[first:last].side(from); strings.Count("\n"+text, old) == 1 {
				return strings.Replace("\n"+text, old, "\n"+h[first:last].side(to), 1)[1:], true
			}
		}
	}
	return text, false
}

func (h hunk) context() bool {
	return !slices.ContainsFunc(h, func(line string) bool { return !strings.HasPrefix(line, " ") })
}

// side returns the lines with a sign, and the context.
func (h hunk) side(sign byte) string {
	var b strings.Builder
	for _, line := range h {
		if line != "" && (line[0] == ' ' || line[0] == sign) {
			b.WriteString(line[1:] + "\n")
		}
	}
	return b.String()
}
