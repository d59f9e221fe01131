// Package support collects what explains the state of a machine, from a fixed list and without
// secrets. It changes nothing, and collects no keys, kubeconfigs or logs of workloads.
package support

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/secret"
)

const (
	logLines = 500
	// fileLimit is how much of the end of a text is kept.
	fileLimit = 128 << 10
	// sourceLimit is how long one source may take: without a quorum, some never answer.
	sourceLimit = 20 * time.Second
	parallel    = 6
)

// Source makes one file. fs.ErrNotExist means that the machine has no such thing.
type Source struct {
	Name string
	Read func(context.Context) (string, error)
}

// Machine is what is examined. Runtime is nil if there is none.
type Machine struct {
	Host    host.Host
	Runtime cri.Runtime
}

// Collect reads the given sources and the machine's. One that fails becomes a note.
func (m Machine) Collect(ctx context.Context, given ...Source) nodeinfo.Support {
	sources := slices.Concat(given, m.settings(), m.commands(), m.containers())
	texts, failures := make([]string, len(sources)), make([]error, len(sources))
	var group errgroup.Group
	group.SetLimit(parallel)
	for i, s := range sources {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, sourceLimit)
			defer cancel()
			texts[i], failures[i] = s.Read(ctx)
			return nil
		})
	}
	_ = group.Wait() // see failures
	known := m.knownSecrets(ctx)
	var r nodeinfo.Support
	for i, s := range sources {
		if err := failures[i]; err != nil && !errors.Is(err, fs.ErrNotExist) {
			r.Notes = append(r.Notes, s.Name+": "+textfile.Foreign(secret.Hide(err.Error(), known...)))
		}
		if texts[i] != "" {
			r.Files = append(r.Files, nodeinfo.File{Name: s.Name, Text: secret.Hide(tail(texts[i]), known...)})
		}
	}
	return r
}

// tail cuts between lines, so that no secret is separated from its name.
func tail(text string) string {
	if len(text) > fileLimit {
		_, text, _ = strings.Cut(text[len(text)-fileLimit:], "\n")
		text = "[earlier lines omitted]\n" + text
	}
	return strings.ToValidUTF8(text, "?")
}
