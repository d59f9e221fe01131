package renewal

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/workflow"
)

// selfSigned reports whether the item is a serving certificate that the kubelet created, with a
// CA that it used once (client-go v0.37, util/cert, GenerateSelfSignedCertKey).
func (p *plan) selfSigned() bool {
	chain := p.old.pair.Chain
	return p.Name == KubeletServing && len(chain) == 1 && strings.Contains(chain[0].Subject.CommonName, "-ca@")
}

// useOwnCA gives the plan such a CA, for a node that cannot sign with the cluster's.
func (t *Task) useOwnCA(p *plan) error {
	key, err := certs.NewKey(certs.ECDSAP256)
	if err != nil {
		return err
	}
	ca, err := certs.NewAuthority(certs.AuthoritySpec{CommonName: fmt.Sprintf("kubelet-ca@%d", t.now().Unix())}, key, t.now())
	if err != nil {
		return err
	}
	p.ca, p.ownCA = certs.Pair{Cert: ca.Cert, Key: key}, true
	return nil
}

// workerKubeletPhase is phase restart for a node without a control plane.
func workerKubeletPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "restart-kubelet", Title: "restart the kubelet of a worker", Hidden: true,
		Apply: func(ctx context.Context, t *Task) error {
			if t.Running.Serves != nil || !slices.Contains(t.readers(), kubeletName) {
				return nil
			}
			status, err := t.Host.Services().Status(ctx, config.KubeletUnit)
			if t.outcome.KubeletDown = !status.Active && !status.Failed; err != nil || t.outcome.KubeletDown {
				return err
			}
			t.outcome.Restarted = append(t.outcome.Restarted, kubeletName)
			return t.Host.Services().Restart(ctx, config.KubeletUnit)
		},
	}
}
