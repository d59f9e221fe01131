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

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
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
	f, err := in.connect(ctx)
	if err != nil {
		return err
	}
	defer f.Close()
	for name, err := range f.Silent {
		c.Notes = append(c.Notes, name+": "+textfile.Foreign(err.Error()))
	}
	compressed := gzip.NewWriter(w)
	c.archive = tar.NewWriter(compressed)
	f.BeginStage("collect", len(f.Hosts))
	turns := make(chan struct{}, supportWidth)
	fleet.Each(f.Hosts, func(h *fleet.Host) {
		turns <- struct{}{}
		defer func() { <-turns }()
		_ = f.Track(h.Name, "node support", func() error { return c.collect(ctx, h) }) // it becomes a note
	})
	slices.Sort(c.Hosts)
	slices.Sort(c.Notes)
	c.addNotes("NOTES.txt", c.Notes)
	if len(c.Hosts) == 0 {
		c.err = faults.CodeFailed.Fault("no host has answered", errors.New(strings.Join(c.Notes, "\n")),
			"see why: hactl cluster status")
	}
	return cmp.Or(context.Cause(ctx), c.err, c.archive.Close(), compressed.Close())
}

func (c *collector) collect(ctx context.Context, h *fleet.Host) error {
	answer, err := askSupport(ctx, h)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.Notes = append(c.Notes, h.Name+": "+textfile.Foreign(err.Error()))
		return err
	}
	c.Hosts = append(c.Hosts, h.Name)
	for _, f := range answer.Files {
		c.add(h.Name+"/"+f.Name, f.Text)
	}
	c.addNotes(h.Name+"/NOTES.txt", answer.Notes)
	return nil
}

func askSupport(ctx context.Context, h *fleet.Host) (*nodeinfo.Support, error) {
	answer, err := fleet.Ask[nodeinfo.Support](ctx, h, "node", "support")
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
