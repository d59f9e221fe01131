package certs

import (
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/certs/rotateca"
)

// RotateInput is what RotateCA needs from its caller.
type RotateInput struct {
	// Keys are names of RotatableKeys, or "all". Without them, a run only continues a rotation.
	Keys []string
	// From is a directory with new CAs and keys. Those that it lacks are generated.
	From string
	// Secret encrypts the new keys in the cluster; empty means that of this host, or a random one.
	Secret config.Secret
	// At most one of these is set. Status changes nothing.
	Finish, Rollback, Status bool
	// Force continues although clients depend on the keys that are to be distrusted.
	Force       bool
	AllowOutage bool
}

// RotatableKeys returns the names of the keys that RotateCA can replace.
func RotatableKeys() (names []string) {
	for _, k := range rotateca.Keys() {
		names = append(names, string(k))
	}
	return names
}

// RotateCA takes this host to the stage of the cluster's CA rotation. On a control plane, it also
// begins a rotation and moves it on.
func RotateCA(ctx context.Context, a *app.App, in RotateInput, notify func(workflow.Event)) (*rotateca.Result, error) {
	request, err := in.request()
	if err != nil {
		return nil, err
	}
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	if !in.Status {
		if err := m.Acquire(ctx, "hactl certs rotate-ca"); err != nil {
			return nil, err
		}
	}
	t := &rotateca.Task{Request: request, Host: m.Host, Ask: rotateca.Network(m.DialTCP), Now: m.Now}
	follows := !in.Status && len(in.Keys) == 0 && request.Goal == rotateca.Switch
	if err := (rotating{m, t, in.AllowOutage, follows}).complete(ctx); err != nil {
		return nil, err
	}
	if in.Status {
		return rotateca.Status(workflow.Reporting(ctx, "connect", notify, m.Now), t)
	}
	return rotateca.Run(ctx, t, workflow.Options{Notify: notify, Now: m.Now})
}

// Validate returns a usage fault if a key is unknown, or options contradict each other.
func (in RotateInput) Validate() error {
	_, err := in.request()
	return err
}

func (in RotateInput) request() (rotateca.Request, error) {
	r := rotateca.Request{From: in.From, Secret: in.Secret, Force: in.Force}
	usage := func(what, fix string) (rotateca.Request, error) { return r, faults.CodeUsage.Fault(what, nil, fix) }
	for _, name := range in.Keys {
		if name != "all" && !slices.Contains(RotatableKeys(), name) { // it is not shown: it may be the secret
			return usage("an argument is not the name of a key", "use all, or some of: "+strings.Join(RotatableKeys(), " "))
		}
	}
	r.Keys = slices.DeleteFunc(rotateca.Keys(), func(k rotateca.Key) bool {
		return !slices.Contains(in.Keys, string(k)) && !slices.Contains(in.Keys, "all")
	})
	switch {
	case in.Finish && in.Rollback, in.Status && (in.Finish || in.Rollback):
		return usage("--finish, --rollback and --status exclude each other", "use one of them")
	case len(in.Keys) > 0 && (in.Finish || in.Rollback || in.Status):
		return usage("--finish, --rollback and --status apply to the whole rotation", "leave out the names of the keys")
	case in.From != "" && len(in.Keys) == 0:
		return usage("--from applies only when a rotation begins", "name the keys, or leave it out")
	case in.Finish:
		r.Goal = rotateca.Finish
	case in.Rollback:
		r.Goal = rotateca.Rollback
	}
	return r, nil
}
