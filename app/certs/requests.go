package certs

import (
	"context"
	"io"
	"slices"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/certs/kubeconfig"
	"github.com/hactl/hactl/phases/certs/pki"
)

// RequestsInput is what SigningRequests needs from its caller.
type RequestsInput struct {
	// Config has no defaults set yet.
	Config *config.Init
	// KubeconfigDir is where the kubeconfig files are.
	KubeconfigDir string
}

// requests is the data of one run of SigningRequests.
type requests struct {
	pki        pki.Task
	kubeconfig kubeconfig.Task
}

func requestPhases() []workflow.Phase[requests] {
	return []workflow.Phase[requests]{
		workflow.Lift(pki.RequestPhase(), func(r *requests) *pki.Task { return &r.pki }),
		workflow.Lift(kubeconfig.RequestPhase(), func(r *requests) *kubeconfig.Task { return &r.kubeconfig }),
	}
}

// SigningRequests makes, for an external CA, the private keys of this node
// and a signing request for each. Keys that exist are kept.
func SigningRequests(ctx context.Context, a *app.App, in RequestsInput, notify func(workflow.Event)) (*RequestsResult, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	if err := m.CompleteOffline(ctx, in.Config); err != nil {
		return nil, err
	}
	r := &requests{}
	r.pki, r.kubeconfig = m.CertificateTasks(ctx, in.Config, pki.KeyFiles, kubeconfig.Files)
	defer r.pki.Keys.Close()
	r.kubeconfig.Dir = in.KubeconfigDir
	if err := workflow.Run(ctx, requestPhases(), r, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, err
	}
	return &RequestsResult{Requests: slices.Concat(pki.Requests(&r.pki), kubeconfig.Requests(&r.kubeconfig))}, nil
}

// RequestsResult are the signing requests that are there now.
type RequestsResult struct {
	Requests []string `json:"requests"`
}

// Text writes a path a line.
func (r *RequestsResult) Text(w io.Writer) error {
	p := report.To(w)
	for _, path := range r.Requests {
		p.Line("%s", path)
	}
	return p.Err
}
