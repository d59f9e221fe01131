package pki

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// fromEtcdHost is how a host gets the credentials to join an etcd cluster.
const fromEtcdHost = "on the first etcd host: hactl etcd credentials export --for-member %s=%s, and here with that archive: hactl etcd credentials import FILE%s"

// EtcdHostPhase makes the certificates of the first host of an etcd cluster on
// dedicated hosts: the CA, the host's own, and the client certificate of the API
// servers, which is copied to them.
func EtcdHostPhase() workflow.Phase[Task] {
	p := workflow.Phase[Task]{Name: "certs", Title: "make the certificates of etcd", Flags: []string{"cert-extra-sans"}}
	for _, it := range items() {
		switch {
		case it.name == "etcd-ca":
			p.Phases = append(p.Phases, authorityPhase(it))
		case it.etcd():
			p.Phases = append(p.Phases, leafPhase(it, func(ca item) string { return "make it: hactl etcd init phase certs " + ca.name }))
		}
	}
	return p
}

// EtcdMemberPhase makes the certificates of another host of such a cluster. The CA
// is verified and never made. Without its key, the host's certificates must
// exist.
func EtcdMemberPhase() workflow.Phase[Task] {
	p := workflow.Phase[Task]{Name: "certs", Title: "make the certificates of this host", Flags: []string{"cert-extra-sans"}}
	p.Phases = append(p.Phases, workflow.Phase[Task]{
		Name: "shared", Title: "verify the CA of the cluster", Hidden: true, Apply: checkEtcdCA,
	})
	for _, it := range members() {
		p.Phases = append(p.Phases, leafPhase(it, func(item) string { return "bring it here" }))
	}
	return p
}

// EtcdClientPhase makes the client certificate of the API servers for etcd, unless
// it exists.
func EtcdClientPhase() workflow.Phase[Task] {
	return leafPhase(lookup("apiserver-etcd-client"), func(item) string {
		return "run this on the host where hactl etcd init ran: it has the CA"
	})
}

// EtcdClientFiles returns the files below the certificates directory that API
// servers need to use an etcd on other hosts.
func EtcdClientFiles() []string {
	it := lookup("apiserver-etcd-client")
	return []string{lookup(it.ca).cert(), it.cert(), it.key()}
}

// members returns the certificates of one etcd host.
func members() []item {
	return slices.DeleteFunc(items(), func(it item) bool { return it.ca != "etcd-ca" || it.name == "apiserver-etcd-client" })
}

// checkEtcdCA checks that the CA exists, and its key or else all certificates of
// the host.
func checkEtcdCA(ctx context.Context, t *Task) error {
	ca := lookup("etcd-ca")
	p, err := t.load(ctx, ca)
	if err != nil {
		return err
	}
	dir := ""
	if t.Dir != config.DefaultCertsDir {
		dir = " --cert-dir " + t.Dir
	}
	bring := fmt.Sprintf(fromEtcdHost, t.NodeName, t.AdvertiseAddress, dir)
	if p.Cert == nil {
		return &faults.Fault{
			What: t.path(ca.cert()) + " is missing on this host: it is the etcd cluster's",
			Fixes: faults.Words(bring,
				fmt.Sprintf("or copy %s and %s from there, if this host may have the key", t.path(ca.cert()), t.path(ca.key()))),
		}
	}
	if problems := t.judgeCA(ca, p, issued(ca)); len(problems) > 0 {
		return &faults.Fault{What: t.path(ca.cert()) + " is not a CA of etcd", Why: problems, Fixes: faults.Words(problems.Fixes(bring)...)}
	}
	if p.Key != nil {
		return nil
	}
	var missing []string
	for _, it := range members() {
		leaf, err := t.load(ctx, it)
		if err != nil {
			return err
		}
		if leaf.Cert == nil {
			missing = append(missing, t.path(it.cert()))
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return &faults.Fault{
		What:  "certificates of this host are missing: " + strings.Join(missing, ", "),
		Why:   fmt.Errorf("making them needs the key of etcd's CA: %w", certs.ErrExternalCA),
		Fixes: faults.Words(bring, "or copy "+t.path(ca.key())+" from there, if this host may have the key"),
	}
}

// ForEtcdMember makes, in memory, the certificates of another etcd host, signed
// by the CA that is here. T is that host's task, but its Host is this one. The
// error is a *faults.Fault if the CA or its key is not here.
func ForEtcdMember(ctx context.Context, t Task) (host.Files, error) {
	there := host.NewMemory()
	for file, mode := range map[string]fs.FileMode{"etcd/ca.crt": 0o644, "etcd/ca.key": 0o600} {
		file = path.Join(t.Dir, file)
		data, err := t.Host.ReadFile(ctx, file)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, &faults.Fault{
				What: file + " is missing, which signs the certificates of members", Why: certs.ErrExternalCA,
				Fixes: faults.Words("run this on the host where hactl etcd init ran"),
			}
		}
		if err == nil {
			err = there.WriteFile(ctx, file, data, mode)
		}
		if err != nil {
			return nil, err
		}
	}
	t.Host = there
	return there, workflow.Run(ctx, []workflow.Phase[Task]{EtcdMemberPhase()}, &t, workflow.Options{Now: t.Now})
}
