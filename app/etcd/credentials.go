package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/certs/certarchive"
	"github.com/hactl/hactl/phases/certs/pki"
)

// ExportInput is what Export needs from its caller.
type ExportInput struct {
	HostInput
	// File is the archive to write. If it is "", Directory is written. Both
	// are absolute.
	File, Directory string
	// Passphrase or else Recipients encrypt the archive.
	Passphrase config.Secret
	Recipients []string
	// Member is a host that is to join, as NAME=ADDRESS; "" writes what API
	// servers need.
	Member string
}

// Export writes what API servers, or one further etcd host, need of this
// etcd cluster into an archive or a directory: CA, certificates and their
// keys, never the key of the CA. A directory has the shape of
// /etc/kubernetes/pki.
func Export(ctx context.Context, a *app.App, in ExportInput, notify func(workflow.Event)) (*ExportResult, error) {
	h, err := openHoster(ctx, a.Ports, in.HostInput)
	if err != nil {
		return nil, err
	}
	defer h.Close()
	if err := h.Acquire(ctx, "hactl etcd credentials export"); err != nil {
		return nil, err
	}
	t := &certarchive.Export{Host: h.Host, To: cmp.Or(in.File, in.Directory), Now: h.Now}
	if in.File != "" {
		t.Lock = &sealed.Lock{Passphrase: in.Passphrase, Recipients: in.Recipients}
	}
	if err := t.MustBeNew(ctx); err != nil {
		return nil, err
	}
	r := &ExportResult{File: in.File, Directory: in.Directory, Member: in.Member}
	prepare, purpose := h.exportClient, certarchive.ForClient
	if in.Member != "" {
		prepare, purpose = h.exportMember, certarchive.ForMember
	}
	if t.From, err = prepare(ctx, in, r, notify); err != nil {
		return nil, err
	}
	l := certarchive.EtcdLayout(h.In.CertDir, purpose)
	t.Layout, r.Files = &l, l.Names()
	if err := workflow.Run(ctx, certarchive.ExportPhases(), t, workflow.Options{Notify: notify, Now: h.Now}); err != nil {
		return nil, err
	}
	for _, file := range t.Bundle.Files {
		chain, err := certs.ParseCerts(file.Data)
		if err == nil && (r.Expires.IsZero() || chain[0].NotAfter.Before(r.Expires)) {
			r.Expires = chain[0].NotAfter
		}
	}
	r.CACertHash, err = etcdPin(t.Bundle)
	return r, err
}

// etcdPin is the hash of the CA in a bundle of an etcd host.
func etcdPin(b *certarchive.Bundle) (string, error) {
	ca, err := certs.ParseCerts(b.Files["etcd/ca.crt"].Data)
	if err != nil {
		return "", err
	}
	return certs.Pin(ca[0]), nil
}

// exportClient makes the pair of the API servers if it does not exist yet, and
// returns the files that it is in.
func (h *Hoster) exportClient(ctx context.Context, _ ExportInput, r *ExportResult, notify func(workflow.Event)) (host.Files, error) {
	t := h.pkiTask()
	list := []workflow.Phase[pki.Task]{pki.EtcdClientPhase()}
	err := workflow.Run(ctx, list, &t, workflow.Options{Now: h.Now})
	if errors.Is(err, certs.ErrExternalCA) {
		return nil, faults.CodeFailed.Fault("this host cannot make certificates for API servers", certs.ErrExternalCA,
			"run this on the host where hactl etcd init ran: it has the key of the CA")
	}
	if err != nil {
		return nil, app.WithoutPhase(err)
	}
	host := h.memberTask()
	r.Endpoints, err = host.Voters(ctx)
	if err != nil {
		notify(h.Warning("could not read the member list of etcd, so the endpoints are those that this host knows: " + err.Error()))
	}
	return h.Host, nil
}

// exportMember makes the certificates of another host in memory, and returns
// that memory.
func (h *Hoster) exportMember(ctx context.Context, in ExportInput, r *ExportResult, _ func(workflow.Event)) (host.Files, error) {
	name, text, _ := strings.Cut(in.Member, "=")
	address, err := netip.ParseAddr(text)
	if bad := validation.IsDNS1123Subdomain(name); err != nil || len(bad) > 0 {
		return nil, faults.CodeUsage.Fault(fmt.Sprintf("--for-member: %q is not NAME=ADDRESS", in.Member), nil, "write it as etcd-2=10.0.0.32, with the host name that it has")
	}
	t := h.pkiTask()
	t.NodeName, t.AdvertiseAddress = name, address.Unmap()
	there, err := pki.ForEtcdMember(ctx, t)
	if err != nil {
		return nil, app.WithoutPhase(err)
	}
	own := h.memberTask()
	r.address, r.url = address.String(), own.ClientURL()
	_, err = own.KnownURLs(ctx)
	return there, err
}

// ImportInput is what Import needs from its caller.
type ImportInput struct {
	// From is an archive or a directory, CertDir the certificates directory
	// of this machine; "" means the usual one.
	From, CertDir string
	// Passphrase and Identities open the archive, see certs.ImportInput.
	Passphrase func() (config.Secret, error)
	Identities []config.Secret
	// Pins are hashes of which etcd's CA must have one; none means any.
	Pins   []string
	DryRun bool
}

// Import verifies what Export wrote and installs it on this machine, a
// control plane or an etcd host: all of it or nothing.
func Import(ctx context.Context, a *app.App, in ImportInput, notify func(workflow.Event)) (*ImportResult, error) {
	m, err := a.Begin(ctx, in.DryRun, "hactl etcd credentials import")
	if err != nil {
		return nil, err
	}
	defer m.Close()
	t := &certarchive.Import{
		Host: m.Host, From: in.From, Key: sealed.Key{Passphrase: in.Passphrase, Identities: in.Identities},
		Dir: cmp.Or(in.CertDir, config.DefaultCertsDir), Etcd: true, Pins: in.Pins, Now: m.Now,
	}
	if err := workflow.Run(ctx, certarchive.ImportPhases(), t, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, err
	}
	return &ImportResult{From: in.From, DryRun: in.DryRun, Files: t.Files()}, nil
}
