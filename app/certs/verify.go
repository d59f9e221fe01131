package certs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"path"
	"strings"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/certs/certarchive"
)

// VerifyInput is what Verify needs from its caller.
type VerifyInput struct {
	Node
	// Dir is the directory to judge; "" means the certificates directory.
	Dir string
}

// Verify judges a directory of certificates that someone copied. It
// changes nothing.
func Verify(ctx context.Context, a *app.App, in VerifyInput) (*VerifyResult, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	n, err := completeNode(ctx, m, in.Node)
	if err != nil {
		return nil, err
	}
	dir := cmp.Or(in.Dir, n.dir)
	files, err := certarchive.Read(ctx, m.Host, dir)
	if err != nil {
		return nil, err
	}
	l := certarchive.Guess(files, n.dir)
	if known := n.layout(); known != nil {
		l = *known
	}
	j := certarchive.Judge{Layout: l, Dir: dir, Leaves: n.leaves, ExternalCA: in.ExternalCA, Pins: in.Pins, Now: m.Now()}
	r := &VerifyResult{Directory: dir, Node: n.name, Etcd: etcdWord(l), Files: j.Files(files)}
	if in.Dir == "" {
		readable, err := readable(ctx, m)
		if err != nil {
			return nil, err
		}
		r.Files = append(r.Files, readable...)
	}
	if n.addr.IsValid() {
		r.Address = &n.addr
	}
	r.Good = len(r.Files.Problems()) == 0
	return r, nil
}

// readable returns a finding for each of the kubelet's files on this node that
// other users may read. Earlier versions and kubeadm write them so.
func readable(ctx context.Context, m *app.Machine) (list certarchive.Findings, err error) {
	for _, name := range []string{"config.yaml", "kubeadm-flags.env"} {
		file := path.Join(config.KubeletDir, name)
		info, err := m.Host.Stat(ctx, file)
		switch mode := info.Mode.Perm(); {
		case errors.Is(err, fs.ErrNotExist), err == nil && mode&^0o600 == 0:
		case err != nil:
			return nil, fmt.Errorf("inspect %s: %w", file, err)
		default:
			list = append(list, certarchive.Finding{
				File: file, State: certarchive.Doubtful, Fix: "chmod 600 " + file,
				Why: fmt.Sprintf("its mode is %04o; the CIS benchmark (4.1.9) wants 0600: chmod 600 %s", mode, file),
			})
		}
	}
	return list, nil
}

// VerifyResult is the judgement of a directory.
type VerifyResult struct {
	Directory string `json:"directory"`
	// Node and Address are those of the node that it was judged for.
	Node    string      `json:"node"`
	Address *netip.Addr `json:"address,omitempty"`
	// Etcd is "stacked" or "external".
	Etcd string `json:"etcd"`
	// Good says that no file is a problem.
	Good  bool                 `json:"good"`
	Files certarchive.Findings `json:"files"`
}

// Code is the exit code that goes with the result.
func (r *VerifyResult) Code() faults.Code { return app.FailedUnless(r.Good) }

// Text writes the result for people.
func (r *VerifyResult) Text(w io.Writer) error {
	p := report.To(w)
	at := ""
	if r.Address != nil {
		at = ", " + r.Address.String()
	}
	p.Line("%s, judged for control plane %s%s with %s etcd:", r.Directory, r.Node, at, r.Etcd)
	p.Line("")
	width := 0
	for _, f := range r.Files {
		width = max(width, len(f.File))
	}
	for _, f := range r.Files {
		why := f.Why
		if why == "" && f.Expires != nil {
			why = "until " + f.Expires.Format(time.DateOnly)
		}
		p.Line("%s", strings.TrimRight(fmt.Sprintf("  %-*s  %-9s  %s", width, f.File, f.State, why), " "))
	}
	p.Line("")
	bad := r.Files.Problems()
	if len(bad) == 0 {
		p.Line("All is well.")
		return p.Err
	}
	p.Line("%d of the lines above are problems. To mend them:", len(bad))
	for _, fix := range bad.Fixes() {
		p.Line("  %s", fix)
	}
	return p.Err
}
