package cluster

import (
	"strings"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/shell"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/health/check"
)

// Summary describes a cluster that runs.
type Summary struct {
	Endpoint string        `json:"endpoint"`
	Nodes    []health.Node `json:"nodes"`
	// KubeconfigCommand prints a kubeconfig for the cluster.
	KubeconfigCommand string `json:"kubeconfigCommand"`
}

func summarize(s *spec.Spec, status *health.Status) *Summary {
	first := s.APIServer(s.Present(spec.ControlPlane)[0])
	file := s.Source
	if strings.Contains(file, "standard input") {
		file = "-"
	}
	return &Summary{
		Endpoint: (&config.Init{Cluster: s.Cluster, Local: first}).Endpoint().String(), Nodes: status.Nodes.Items,
		KubeconfigCommand: shell.Quote("hactl", "cluster", "kubeconfig", "--config", file),
	}
}

func (s *Summary) print(p *report.Printer, proof *check.Result) {
	p.Line("")
	p.Line("The cluster's endpoint is https://%s.", s.Endpoint)
	p.Line("")
	p.Table("NODE\tROLE\tADDRESS\tVERSION\tSTATE", func(row func(...string)) {
		for _, n := range s.Nodes[:min(len(s.Nodes), report.Most)] {
			role, state := spec.Worker, "NotReady"
			if n.ControlPlane() {
				role = spec.ControlPlane
			}
			if n.Ready {
				state = "Ready"
			}
			row(textfile.Foreign(n.Name), string(role), textfile.Foreign(n.Address), textfile.Foreign(n.Version), state)
		}
	})
	if more := len(s.Nodes) - report.Most; more > 0 {
		p.Line("and %d more", more)
	}
	if proof != nil {
		p.Line("")
		proof.Summary(p)
	}
	p.Line("")
	p.Line("Use the cluster:")
	p.Line("  hactl cluster kubeconfig --merge")
	p.Line("")
}
