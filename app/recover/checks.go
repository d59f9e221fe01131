package recover

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/nodecerts"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/recovery"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/phases/machine/preflight"
)

// checkPhases are those with which a restore on a control plane refuses. Its rehearsal runs them, too.
func checkPhases() []workflow.Phase[Restoring] {
	machine := workflow.Lift(preflight.InitPhase(), func(r *Restoring) *preflight.Task { return &r.Preflight })
	check := machine.Apply
	machine.Apply = func(ctx context.Context, r *Restoring) error {
		return r.withFiles(ctx, func() error { return check(ctx, r) })
	}
	return []workflow.Phase[Restoring]{workflow.Lift(recovery.CheckPhase(), func(r *Restoring) *recovery.Snapshot { return &r.data }), machine}
}

// heldByOldCluster names the checks of addresses that the old control planes have until they stop.
var heldByOldCluster = []string{"VirtualAddress", "LoadBalancer"}

// rehearseChecks runs checkPhases on this machine as a reset will leave it. Its own components may still run.
// Data is the task of CheckPhase, which knows what the caller stops.
func rehearseChecks(ctx context.Context, a *app.App, in RestoreInput, content *snapshot.Content,
	data recovery.Snapshot, notify func(workflow.Event),
) error {
	m := app.NewMachine(a.Ports, true)
	defer m.Close()
	if err := imagineReset(ctx, m); err != nil {
		return err
	}
	r, _, err := restoring(ctx, m, in, content, notify)
	if err != nil {
		return err
	}
	defer r.PKI.Keys.Close()
	defer r.Endpoint.Stop()
	r.data = data
	r.Preflight.AlreadyInitialised = func(context.Context) (bool, error) { return true, nil }
	r.Preflight.Extra = slices.DeleteFunc(r.Preflight.Extra, func(c faults.Check) bool { return slices.Contains(heldByOldCluster, c.Name) })
	list := bootstrap.Configured(checkPhases(), &r.NodeTasks, nil)
	return workflow.Run(ctx, list, r, workflow.Options{Notify: notify, Now: m.Now})
}

// imagineReset removes from the overlay of a machine what a reset removes, as far as a restore looks at it.
func imagineReset(ctx context.Context, m *app.Machine) error {
	gone := []string{config.ManifestsDir, config.DefaultCertsDir, nodefiles.JournalPath}
	for _, name := range nodefiles.KubeconfigNames() {
		gone = append(gone, nodefiles.Conf(name))
	}
	if present, _ := nodefiles.Cluster(ctx, m.Host, ""); present != nil { // a reset also copes with damaged manifests
		present.Default()
		gone = append(gone, present.CertificatesDir)
	}
	return m.Files.RemoveAll(ctx, gone...)
}

// checkServerCertificates refuses a control plane whose API server could not start again, once it is stopped.
func checkServerCertificates(ctx context.Context, a *app.App) error {
	cluster, err := nodefiles.Cluster(ctx, a.Host, "")
	if err != nil || cluster == nil {
		return err
	}
	cluster.Default()
	var expired []string
	for _, c := range nodecerts.Read(ctx, a.Host, cluster.CertificatesDir) {
		isNeeded := c.Name == "apiserver" || c.Name == "apiserver-etcd-client"
		if isNeeded && c.Expires != nil && c.Expires.Before(a.Now()) {
			expired = append(expired, path.Base(c.Path))
		}
	}
	if len(expired) == 0 {
		return nil
	}
	return faults.CodeUnsafe.Fault("certificates of the API server have expired", errors.New(strings.Join(expired, ", "))).With(
		faults.EachControlPlane.Run("on each control plane", "hactl certs renew all"))
}

// refusal is a failure that a rehearsal has found, before anything has changed.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// Code returns the exit code of a refusal.
func (refusal) Code() faults.Code { return faults.CodeUnsafe }

// asRefusal gives a failed check the exit code of a refusal. Wrong arguments and interruptions keep theirs.
func asRefusal(err error) error {
	if err == nil {
		return nil
	}
	if code := app.Explain(err).Code; code == faults.CodeFailed || code == faults.CodePreflight {
		return refusal{app.WithoutPhase(err)}
	}
	return err
}
