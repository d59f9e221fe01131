// Package kubeconfig is the phase family of the kubeconfig files of a control-plane
// node: for administrators, the kubelet and the components. It owns these files
// and never overwrites a file of another cluster or node.
package kubeconfig

import (
	"context"
	"path"
	"slices"
	"time"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// Task is the input of the phases.
type Task struct {
	Host host.Files
	// Dir is the directory of the files, /etc/kubernetes by default. CertDir is
	// that of the cluster's CA, /etc/kubernetes/pki by default.
	Dir, CertDir string
	ClusterName  string
	// Endpoint is the URL of the control plane ("https://lb:6443"),
	// LocalEndpoint that of this node's kube-apiserver.
	Endpoint, LocalEndpoint string
	// Earlier are endpoints that files may still have without a warning.
	Earlier   []string
	NodeName  string
	Algorithm certs.Algorithm
	// Validity is that of new client certificates; zero means
	// certs.DefaultValidity.
	Validity time.Duration

	// Keys provides new keys. Nil generates each on demand.
	Keys *certs.KeyPool
	// Now is the clock; nil means time.Now.
	Now func() time.Time
}

func (t *Task) now() time.Time {
	if t.Now == nil {
		return time.Now()
	}
	return t.Now()
}

// Phase makes the files of the initial control-plane node.
func Phase() workflow.Phase[Task] {
	return family("make the kubeconfig files",
		"hactl init phase certs ca", users())
}

// JoinPhase makes the files of a joining control-plane node; only the initial one
// has super-admin.conf. The kubelet's file is made if the cluster's CA has its key
// on this node, and otherwise left to TLS bootstrap.
func JoinPhase() workflow.Phase[Task] {
	const caCommand = "hactl join phase control-plane-prepare download-certs"
	p := family("make the kubeconfig files of this node", caCommand, joining())
	p.Flags = append(slices.Clone(p.Flags), "certificate-key") // as kubeadm has it
	for _, u := range users() {
		if u.perNode {
			u.key = certs.ECDSAP256
			kubelet := family("", caCommand, []user{u}).Phases[0]
			// kubeadm lacks this phase: its kubelet always bootstraps.
			kubelet.Hidden = true
			kubelet.Observe = func(ctx context.Context, t *Task) (workflow.State, error) {
				return t.observeOptional(ctx, u, caCommand)
			}
			p.Phases = append(p.Phases, kubelet)
		}
	}
	return p
}

// AdminPhase is the sub-phase of JoinPhase that makes admin.conf.
func AdminPhase() workflow.Phase[Task] { return JoinPhase().Phases[0] }

// joining returns the users whose files every control-plane node has.
func joining() []user { return slices.DeleteFunc(users(), func(u user) bool { return !u.join }) }

// Files returns the paths of the kubeconfigs that Phase makes with a key of
// Task.Algorithm.
func Files(t *Task) []string { return t.files(users()) }

// JoinFiles is Files for JoinPhase.
func JoinFiles(t *Task) []string { return t.files(joining()) }

func (t *Task) files(list []user) []string {
	var files []string
	for _, u := range list {
		files = append(files, t.file(u))
	}
	return files
}

// Leaves lists the client certificates in the files of Phase. The name of each is
// that of its file, and Base its path.
func Leaves(t *Task) []keypair.Leaf {
	var list []keypair.Leaf
	for _, u := range users() {
		list = append(list, keypair.Leaf{Name: u.file(), Base: t.file(u), Authority: "ca", Want: u.leaf(t)})
	}
	return list
}

// observeOptional is observe for a file that is left to others if this node cannot
// make it.
func (t *Task) observeOptional(ctx context.Context, u user, caCommand string) (workflow.State, error) {
	can, err := CanSign(ctx, t)
	switch {
	case err != nil:
		return workflow.Missing, err
	case !can:
		return workflow.Done, nil
	}
	return t.observe(ctx, u, caCommand)
}

// CanSign says whether this node has the cluster's CA and its key, and thus can
// issue client certificates. The error is a *faults.Fault if the CA cannot be
// used.
func CanSign(ctx context.Context, t *Task) (bool, error) {
	ca, err := t.loadCA(ctx)
	return err == nil && ca.Cert != nil && ca.Key != nil, err
}

// family returns a phase with one sub-phase for each user. caCommand is the command
// that makes a missing CA.
func family(title, caCommand string, list []user) workflow.Phase[Task] {
	p := workflow.Phase[Task]{Name: "kubeconfig", Title: title, Flags: []string{
		"apiserver-advertise-address", "apiserver-bind-port", "cert-dir", "control-plane-endpoint", "kubeconfig-dir", "kubernetes-version",
	}}
	for _, u := range list {
		flags := p.Flags
		if u.perNode {
			flags = append(slices.Clone(flags), "node-name")
		}
		p.Phases = append(p.Phases, workflow.Phase[Task]{
			Name: u.name, Title: u.title, Flags: flags,
			Reads:  []string{"/etc/kubernetes/pki/ca.crt", "/etc/kubernetes/pki/ca.key"},
			Writes: []string{"/etc/kubernetes/" + u.file()},
			Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
				return t.observe(ctx, u, caCommand)
			},
			Apply: func(ctx context.Context, t *Task) error { return t.apply(ctx, u, caCommand) },
		})
	}
	return p
}

// Problems returns everything about existing files that would make Phase fail. It
// changes nothing. A missing CA is not a problem unless a file needs it. Problems
// of the CA itself are reported by pki.Problems.
func Problems(ctx context.Context, t *Task) []error { return t.problems(ctx, users()) }

// JoinProblems is Problems for JoinPhase. The kubelet's file may be missing, because
// the kubelet bootstraps without the CA's key.
func JoinProblems(ctx context.Context, t *Task) []error {
	return t.problems(ctx, slices.DeleteFunc(users(), func(u user) bool {
		if u.perNode {
			data, err := t.read(ctx, t.file(u))
			return err == nil && data == nil
		}
		return !u.join
	}))
}

func (t *Task) problems(ctx context.Context, list []user) []error {
	ca, err := t.loadCA(ctx)
	if err != nil {
		return nil
	}
	var found []error
	var elsewhere []user // to be made with an external CA
	for _, u := range list {
		f, err := t.load(ctx, u)
		switch {
		case err == nil && f == nil && (ca.Cert == nil || ca.Key != nil):
			// Phase makes both.
		case err == nil && ca.Cert == nil:
			found = append(found, t.lostCA(u))
		case err == nil && f == nil:
			elsewhere = append(elsewhere, u)
		case err == nil:
			err = t.compare(ctx, u, f, ca)
		}
		if err != nil {
			found = append(found, t.withExternalCA(u, ca, err))
		}
	}
	if len(elsewhere) > 0 {
		found = append(found, t.externalCA(elsewhere...))
	}
	return found
}

func (t *Task) observe(ctx context.Context, u user, caCommand string) (workflow.State, error) {
	ca, err := t.loadCA(ctx)
	if err != nil {
		return workflow.Missing, err
	}
	if ca.Cert == nil {
		return workflow.Missing, t.missingCA(u, caCommand)
	}
	f, err := t.load(ctx, u)
	switch {
	case err != nil:
		return workflow.Missing, t.withExternalCA(u, ca, err)
	case f == nil && ca.Key == nil:
		return workflow.Missing, t.externalCA(u)
	case f == nil:
		return workflow.Missing, nil
	}
	if err := t.compare(ctx, u, f, ca); err != nil {
		return workflow.Missing, t.withExternalCA(u, ca, err)
	}
	return workflow.Done, nil
}

func (t *Task) file(u user) string { return path.Join(t.Dir, u.file()) }
func (t *Task) caCert() string     { return path.Join(t.CertDir, "ca.crt") }
func (t *Task) caKey() string      { return path.Join(t.CertDir, "ca.key") }
