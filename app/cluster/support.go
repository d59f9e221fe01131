package cluster

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/app/cluster/internal/fleet"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/report"
	"github.com/hactl/hactl/phases/shared/sealed"
)

const (
	// supportWidth is how many answers are in memory at once.
	supportWidth = 8
	// maxSupportFiles is the limit for each host.
	maxSupportFiles = 100
)

var supportName = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]{0,63}$`)

// Collected is the result of Support.
type Collected struct {
	File string `json:"file"`
	// Hosts are those in the archive. Notes say why the others are not.
	Hosts []string `json:"hosts"`
	Notes []string `json:"notes,omitempty"`
}

// Text writes the result for people.
func (r *Collected) Text(w io.Writer) error {
	p := report.To(w)
	for _, note := range r.Notes {
		p.Line("note: %s", note)
	}
	p.Line("%s describes %s. Read it before you share it.", r.File, report.Names(r.Hosts, report.Most))
	return p.Err
}

// Support writes what hactl node support says on each host into a tar.gz file, which is encrypted
// if there are Recipients. It takes no lock, and a host that fails is only a note.
func Support(ctx context.Context, in Input, file string) (*Collected, error) {
	c := &collector{Collected: Collected{File: file}}
	return &c.Collected, createFile(ctx, file, func(w io.Writer) error {
		if len(in.Recipients) == 0 {
			return c.write(ctx, in, w)
		}
		encrypted, err := sealed.Encrypt(w, sealed.Lock{Recipients: in.Recipients})
		if err != nil {
			return err
		}
		return errors.Join(c.write(ctx, in, encrypted), encrypted.Close())
	})
}

type collector struct {
	Collected
	mu      sync.Mutex
	archive *tar.Writer
	err     error // of the archive
}

func (c *collector) write(ctx context.Context, in Input, w io.Writer) error {
	hosts, err := in.limited()
	if err != nil {
		return err
	}
	compressed := gzip.NewWriter(w)
	c.archive = tar.NewWriter(compressed)
	in.Access.Notify(Event{Kind: phases.Started, At: time.Now(), Step: "collect", Steps: len(hosts)})
	turns := make(chan struct{}, supportWidth)
	fleet.Each(hosts, func(h spec.Host) {
		turns <- struct{}{}
		defer func() { <-turns }()
		c.collect(ctx, h, in.Access)
	})
	slices.Sort(c.Hosts)
	slices.Sort(c.Notes)
	c.addNotes("NOTES.txt", c.Notes)
	if len(c.Hosts) == 0 {
		c.err = phases.CodeFailed.Fault("no host has answered", errors.New(strings.Join(c.Notes, "\n")),
			"on a host's console: hactl node support")
	}
	return cmp.Or(context.Cause(ctx), c.err, c.archive.Close(), compressed.Close())
}

func (c *collector) collect(ctx context.Context, h spec.Host, access Access) {
	e := Event{Kind: phases.Started, At: time.Now(), Host: h.Name, Step: "node support"}
	c.mu.Lock()
	access.Notify(e)
	c.mu.Unlock()
	answer, err := askSupport(ctx, h, access)
	c.mu.Lock()
	defer c.mu.Unlock()
	e.Kind, e.At, e.Elapsed = phases.Finished, time.Now(), time.Since(e.At)
	if err != nil {
		e.Kind, e.Reason = phases.Failed, phases.Foreign(strings.TrimPrefix(err.Error(), h.Name+": "))
		c.Notes = append(c.Notes, h.Name+": "+e.Reason)
	} else {
		c.Hosts = append(c.Hosts, h.Name)
		for _, f := range answer.Files {
			c.add(h.Name+"/"+f.Name, f.Text)
		}
		c.addNotes(h.Name+"/NOTES.txt", answer.Notes)
	}
	access.Notify(e)
}

// askSupport connects to each host separately, because a fleet fails if one refuses the login.
func askSupport(ctx context.Context, h spec.Host, access Access) (*nodeinfo.Support, error) {
	access.Notify = func(Event) {}
	f, err := fleet.Connect(ctx, []spec.Host{h}, access)
	if err != nil {
		return nil, err
	}
	defer f.Close(ctx)
	if err := f.Silent[h.Name]; err != nil {
		return nil, err
	}
	answer, err := fleet.Ask[nodeinfo.Support](ctx, f.Host(h.Name), "node", "support")
	if err != nil {
		return nil, err
	}
	misnamed := func(f nodeinfo.File) bool { return !supportName.MatchString(f.Name) }
	if len(answer.Files) > maxSupportFiles || slices.ContainsFunc(answer.Files, misnamed) {
		return nil, errors.New("its answer has too many files, or an invalid file name")
	}
	return answer, nil
}

func (c *collector) addNotes(name string, notes []string) {
	if len(notes) > 0 {
		c.add(name, strings.Join(notes, "\n")+"\n")
	}
}

// controls would act on the terminal of the person who reads a file.
var controls = regexp.MustCompile(`[^\P{Cc}\n\t]`)

func (c *collector) add(name, text string) {
	text = controls.ReplaceAllString(text, "?")
	header := &tar.Header{Name: "support/" + name, Size: int64(len(text)), Mode: 0o600, ModTime: time.Now().Truncate(time.Second)}
	if c.err = cmp.Or(c.err, c.archive.WriteHeader(header)); c.err == nil {
		_, c.err = io.WriteString(c.archive, text)
	}
}
