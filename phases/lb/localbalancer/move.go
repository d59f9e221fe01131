package localbalancer

import (
	"bytes"
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// Move is the input of EndpointPhase: the URLs of the control plane before it got another
// endpoint, none if it has not, and now.
type Move struct {
	Host host.Host
	From []string
	To   string
}

// EndpointPhase gives the local balancer of this node, if there is one, the new endpoint as its
// last resort, and as the address to which the kubelet goes back.
func EndpointPhase() workflow.Phase[Move] {
	return workflow.Phase[Move]{
		Name: "lb-agent", Title: "give the local balancer the new endpoint", Hidden: true, Worker: true, Writes: []string{unitFile},
		Observe: func(ctx context.Context, m *Move) (workflow.State, error) {
			unit, err := nodefiles.ReadIfExists(ctx, m.Host, unitFile)
			_, endpoint := Settings(unit)
			own := bytes.Contains(unit, []byte(preferFlag)) // the endpoint is the API server of this node
			return workflow.DoneIf(unit == nil || own || m.To == "https://"+endpoint || !slices.Contains(m.From, "https://"+endpoint), err)
		},
		Apply: func(ctx context.Context, m *Move) error {
			unit, err := m.Host.ReadFile(ctx, unitFile)
			if err != nil {
				return err
			}
			return units.Start(ctx, m.Host, unitFile, units.SetFlag(unit, "endpoint", strings.TrimPrefix(m.To, "https://")))
		},
	}
}
