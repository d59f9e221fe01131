package encryption

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/controlplane/encryption"
)

// StatusResult is the result of Status.
type StatusResult struct {
	Node string      `json:"node"`
	Mode atrest.Mode `json:"mode"`
	// File is the EncryptionConfiguration of this node's API server.
	File string `json:"file,omitempty"`
	// Keys are those in hactl's key file and those that stored Secrets need.
	Keys     []KeyUse           `json:"keys"`
	Rotation *nodeinfo.Rotation `json:"rotation,omitempty"`
	Findings []faults.Finding   `json:"needsAttention,omitempty"`
}

// KeyUse describes a key. The name "none" stands for data that is not encrypted.
type KeyUse struct {
	Name string `json:"name"`
	// Use is what the key file says: "write", "read" or "missing". It is empty in mode custom.
	Use     string `json:"use,omitempty"`
	Secrets int    `json:"secrets"`
}

// Status compares this control plane's keys with the datastore. It changes nothing, and works
// without an API server.
func Status(ctx context.Context, a *app.App) (*StatusResult, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	own, pod, err := ownServer(ctx, m)
	if err != nil {
		return nil, err
	}
	names, err := m.Names(ctx)
	if err != nil {
		return nil, err
	}
	r, ring := &StatusResult{Node: names[0], Keys: []KeyUse{}}, atrest.NewKeyring()
	if r.Mode, r.File = atrest.OfPod(pod); r.Mode == atrest.Enabled {
		if ring, err = atrest.Read(ctx, m.Host, r.File); errors.Is(err, atrest.ErrEdited) {
			x := app.Explain(err)
			r.Mode = atrest.Custom
			r.find(x.What, x.Fix.Texts()...)
		} else if err != nil {
			return nil, err
		}
	}
	census, err := encryption.TakeCensus(ctx, datastore{m, pod})
	if err != nil {
		return nil, err
	}
	m.ConnectRunning(ctx, own, "")
	if p, err := (rotation.Store{API: m.API, Limit: apiprobe.AnswerLimit}).Current(ctx); err != nil {
		r.find("it is not known whether a change is under way: "+textfile.Foreign(err.Error()), "see why: hactl status")
	} else if p != nil && p.Kind == string(rotation.Encryption) {
		r.Rotation = p
	}
	r.judge(ring, census)
	return r, nil
}

func (r *StatusResult) find(what string, fixes ...string) {
	r.Findings = append(r.Findings, faults.Finding{What: what, Fix: faults.Words(fixes...)})
}

func (r *StatusResult) judge(ring atrest.Keyring, census encryption.Census) {
	names := append(census.Keys(), ring.Names()...)
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		k := KeyUse{Name: textfile.Foreign(name), Secrets: len(census[name])}
		switch {
		case r.Mode == atrest.Custom:
		case name == ring.Write:
			k.Use = "write"
		case !ring.Reads(name):
			k.Use = "missing"
			r.find(fmt.Sprintf("%s lacks the key %s, which stored Secrets need", r.Node, k.Name),
				"look for it in "+atrest.FileName+" and "+atrest.HistoryName+" on the control planes, and in "+atrest.SavedDir)
		default:
			k.Use = "read"
			if k.Secrets > 0 && r.Rotation == nil {
				r.find("some Secrets are stored with key "+k.Name+" instead of "+ring.Write, "rewrite them: hactl encryption enable")
			}
		}
		r.Keys = append(r.Keys, k)
	}
}

// Code is 1 if something needs attention.
func (r *StatusResult) Code() faults.Code { return app.FailedUnless(len(r.Findings) == 0) }

// Text writes the result for people.
func (r *StatusResult) Text(w io.Writer) error {
	p := report.To(w)
	if r.Mode == atrest.Custom {
		p.Line("%s uses your own configuration, %s.", r.Node, textfile.Foreign(r.File))
	} else {
		p.Line("Encryption at rest is %s on %s.", r.Mode, r.Node)
	}
	p.Line("")
	p.Table("KEY\tUSE\tSECRETS", func(row func(...string)) {
		for _, k := range r.Keys {
			row(k.Name, cmp.Or(k.Use, "-"), strconv.Itoa(k.Secrets))
		}
	})
	if r.Rotation != nil {
		stage, next := rotation.Describe(*r.Rotation)
		p.Line("")
		p.Line("%s", stage)
		p.Line("%s", next)
	}
	for _, f := range r.Findings {
		p.Line("")
		p.Line("Needs attention: %s", f.What)
		for _, fix := range f.Fix.Texts() {
			p.Line("  fix: %s", fix)
		}
	}
	return p.Err
}
