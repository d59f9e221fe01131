package repair

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/phases/repair/internal/edits"
)

// provenAge is how long a container must have run for its command to count as one that works.
const provenAge = time.Minute

// commandSource is a runtime that knows the command lines of its containers.
type commandSource interface {
	Command(ctx context.Context, container string) ([]string, error)
}

// lastGoodCommand returns that of the newest container which a component had before its manifest was
// last written, if that has stayed up. The kubelet removes such a container within minutes of its end.
func (t *inspector) lastGoodCommand(ctx context.Context, component string) (command []string, started time.Time) {
	source, knows := t.Runtime.(commandSource)
	if !knows || !slices.Contains(t.components(), component) {
		return nil, started
	}
	file, missing := t.Host.Stat(ctx, manifest(component))
	list, _ := t.containers(ctx, component)
	for _, c := range list {
		log, _ := t.Host.Stat(ctx, c.LogPath)
		end := log.Changed
		if c.State == cri.Running {
			end = t.Now()
		}
		if end.Sub(c.CreatedAt) < provenAge {
			continue
		}
		if missing == nil && c.CreatedAt.After(file.Changed) {
			break
		}
		command, _ = source.Command(ctx, c.ID) // it may have just been removed
		return command, c.CreatedAt
	}
	return nil, started
}

// commandBlock matches the program in a manifest, with the flags below it however they are indented.
var commandBlock = regexp.MustCompile(`(?m)^( +- )(?:etcd|kube-[a-z-]+)\n(?:[ \t]*(?:- *)?--?\w.*\n)+`)

// recordFromRuntime stands in for a missing record: it has the present manifest with the last good command.
func (t *inspector) recordFromRuntime(ctx context.Context, reader string) record {
	command, started := t.lastGoodCommand(ctx, reader)
	text := t.text(ctx, manifest(reader))
	block := commandBlock.FindStringSubmatch(text)
	// The kubelet expands variables, and args are a second list.
	if len(command) == 0 || block == nil || strings.Contains(text, "$(") || strings.Contains(text, "args:") {
		return record{}
	}
	text = strings.Replace(text, block[0], block[1]+strings.Join(command, "\n"+block[1])+"\n", 1)
	pod := parsePod([]byte(text))
	if pod == nil || !slices.Equal(pod.Spec.Containers[0].Command, command) {
		return record{}
	}
	return record{Seen: started, Files: map[string]string{manifest(reader): edits.Mask(text)}}
}
