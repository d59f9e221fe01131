package bootstrap

import (
	"context"
	"io"
	"strings"

	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/certs/pki"
	"github.com/hactl/hactl/phases/health/check"
)

// Joined is the result of join. In JSON it is an object with these
// fields. It holds no secrets.
type Joined struct {
	Node              string            `json:"node"`
	ControlPlane      bool              `json:"controlPlane"`
	KubernetesVersion string            `json:"kubernetesVersion"`
	Endpoint          string            `json:"endpoint"`
	Kubeconfig        string            `json:"kubeconfig,omitempty"`
	Certificates      []pki.Certificate `json:"certificates,omitempty"`
	DryRun            *report.DryRun    `json:"dryRun,omitempty"`
	// Check is the proof that pods work on this node.
	Check *check.Result `json:"check,omitempty"`

	only         bool // a phase ran alone
	lacksNetwork bool // the cluster has no pod network
}

func (j *joiner) result(ctx context.Context, s *Joining) (*Joined, error) {
	c := j.config
	r := &Joined{
		Node: c.Node.Name, KubernetesVersion: c.Cluster.Version, ControlPlane: j.in.Config.ControlPlane != nil,
		Endpoint: c.Endpoint().String(), DryRun: j.Report(), only: len(j.in.Only) > 0,
	}
	if c.Cluster.ControlPlaneEndpoint.IsZero() && j.found != nil {
		r.Endpoint = strings.TrimPrefix(j.found.Endpoint, "https://")
	}
	if !r.ControlPlane {
		return r, nil
	}
	r.Kubeconfig = nodefiles.Conf("admin.conf")
	if r.only {
		return r, nil
	}
	var err error
	r.Certificates, err = pki.Expiry(ctx, &s.PKI)
	return r, err
}

// Text writes the result for people.
func (r *Joined) Text(w io.Writer) error {
	p := report.To(w)
	switch {
	case r.DryRun != nil:
		r.DryRun.Print(p)
	case r.only:
	case r.ControlPlane:
		p.Line("")
		p.Line("%s is a control plane of %s.", r.Node, r.Endpoint)
		p.Line("")
		p.Line("See the cluster:")
		p.Line("  hactl status")
		p.Line("  kubectl --kubeconfig %s get nodes", r.Kubeconfig)
	default:
		p.Line("")
		p.Line("%s is a worker of %s. See it on a control-plane node:", r.Node, r.Endpoint)
		p.Line("  kubectl get nodes")
	}
	if r.Check != nil {
		p.Line("")
		r.Check.Summary(p)
	}
	if r.lacksNetwork {
		p.Line("")
		p.Line("The cluster has no pod network, so pods cannot run yet. Next: install one, then run hactl check.")
	}
	return p.Err
}
