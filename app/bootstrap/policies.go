package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app"
	appcheck "github.com/hactl/hactl/app/check"
	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons/podnetwork"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/health/check"
)

// PoliciesInput is what SwitchPolicies needs from its caller.
type PoliciesInput struct {
	// To is on, off, unset or clean.
	To string
	// Version is that of kube-router, "" for the default.
	Version   string
	SkipCheck bool
}

// PoliciesResult is the result of SwitchPolicies.
type PoliciesResult struct {
	// State is on, off or unset.
	State netpolicy.State `json:"state"`
	// Unreached are the nodes that were not ready. They follow when they are back.
	Unreached []string `json:"unreached,omitempty"`

	wasCleaning bool
}

// Text writes the result for people.
func (r *PoliciesResult) Text(w io.Writer) error {
	p := report.To(w)
	unreached := report.Names(r.Unreached, report.Most)
	switch {
	case r.State == netpolicy.On && r.wasCleaning:
		p.Line("The cluster has its policy controller, so the rules stay.")
	case r.State == netpolicy.On && unreached == "":
		p.Line("NetworkPolicies are enforced.")
	case r.State == netpolicy.On:
		p.Line("NetworkPolicies are enforced, but not yet on %s, which must be ready first.", unreached)
	case unreached == "":
		p.Line("NetworkPolicies are not enforced.")
	default:
		p.Line("NetworkPolicies are not enforced. The DaemonSet stays to remove the rules of %s; run this again afterwards.", unreached)
	}
	return p.Err
}

// SwitchPolicies gives the cluster of this control plane the policy controller, or removes it.
func SwitchPolicies(ctx context.Context, a *app.App, in PoliciesInput, notify func(workflow.Event)) (*PoliciesResult, error) {
	t, err := in.task()
	if err != nil {
		return nil, err
	}
	m, err := a.Begin(ctx, false, "hactl node network-policies")
	if err != nil {
		return nil, err
	}
	defer m.Close()
	if err := m.OpenNearAPI(ctx, "", app.Access{Kubeconfigs: app.AdminKubeconfigs}); err != nil {
		return nil, err
	}
	t.Host = m.Host
	t.API = m.API
	t.Cluster, err = publish.FetchCluster(ctx, kube.Patient(t.API, time.Minute))
	if err != nil {
		return nil, err
	}
	if !in.SkipCheck {
		trial := &policyTrial{app: a}
		t.Before = trial.before
		t.Prove = trial.prove
	}
	list := []workflow.Phase[podnetwork.Switch]{podnetwork.SwitchPhase(t.To)}
	if err := workflow.Run(ctx, list, t, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, err
	}
	return &PoliciesResult{State: t.State, Unreached: t.Unreached, wasCleaning: t.To == podnetwork.Clean}, nil
}

func (in PoliciesInput) task() (*podnetwork.Switch, error) {
	t := &podnetwork.Switch{To: netpolicy.State(in.To)}
	if !slices.Contains([]netpolicy.State{netpolicy.On, netpolicy.Off, netpolicy.Unset, podnetwork.Clean}, t.To) {
		return nil, faults.CodeUsage.Fault(fmt.Sprintf("%.80q is none of on, off, unset and clean", in.To), nil,
			"for example: hactl node network-policies on")
	}
	if in.Version == "" {
		return t, nil
	}
	versions := nodeinfo.Versions{}
	takesVersion := t.To == netpolicy.On || t.To == podnetwork.Clean
	if err := versions.Set(nodeinfo.KubeRouter, in.Version); err != nil || !takesVersion {
		return nil, faults.CodeUsage.Fault("--kube-router-version needs on or clean, and an exact version", err, "correct it, or leave it out")
	}
	t.Version = versions[nodeinfo.KubeRouter]
	return t, nil
}

// policyTrial compares the cluster with and without the controller.
type policyTrial struct {
	app      *app.App
	baseline *check.Result
}

func (t *policyTrial) check(ctx context.Context, limit time.Duration) (*check.Result, error) {
	return appcheck.Check(ctx, t.app, appcheck.Input{Limit: limit}, func(workflow.Event) {})
}

func (t *policyTrial) before(ctx context.Context) (err error) {
	workflow.Report(ctx, "checking the cluster without the controller")
	t.baseline, err = t.check(ctx, 30*time.Second)
	return err
}

func (t *policyTrial) prove(ctx context.Context) error {
	workflow.Report(ctx, "checking the cluster with the controller")
	r, err := t.check(ctx, time.Minute)
	if err != nil {
		return err
	}
	// A policy that selects the test pods prevents their paths, and may just as well have cut off cluster DNS.
	var found []error
	for _, p := range r.Since(t.baseline).Problems {
		if p.Code != check.CodeAllTainted {
			found = append(found, errors.New(strings.Join(append([]string{p.What, p.Why}, p.Causes...), "; ")))
		}
	}
	return errors.Join(found...)
}
