package certs

import (
	"context"
	"path"
	"slices"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/phases/certs/expiry"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
)

// ExpirationInput is what Expiration needs from its caller.
type ExpirationInput struct {
	// Config has no defaults set yet. Nil means that of the cluster, or else what the
	// files of this node say.
	Config *config.Init
	// CertDir is the certificates directory; "" means that of the configuration, or
	// else of this node's control plane.
	CertDir string
	// Kubeconfig is an administrator's file; "" means this node's.
	Kubeconfig string
	// Local leaves out the other nodes.
	Local bool
	// Within is how soon an end counts in the exit code; nil means never.
	Within *time.Duration
}

// Expiration lists when the certificates of this node end, and those that the
// nodes of the cluster serve. It changes nothing, and needs no API server.
func Expiration(ctx context.Context, a *app.App, in ExpirationInput) (*expiry.Info, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	names, err := m.Names(ctx)
	if err != nil {
		return nil, err
	}
	server, files := staticpods.ServerURL(ctx, m.Host), app.Kubeconfigs(in.Kubeconfig, app.AdminKubeconfigs)
	t := &expiry.Task{Files: m.Host, Node: names[0], Dial: m.DialTCP, Within: in.Within, Now: m.Now}
	node := Node{CertDir: in.CertDir, Name: names[0]}
	node.Config, _, err = renewalConfig(ctx, m, RenewInput{Config: in.Config, Kubeconfig: in.Kubeconfig}, server)
	if err != nil && in.Config != nil {
		return nil, err
	}
	if !in.Local && nodefiles.Any(ctx, m.Host, files...) {
		if in.Kubeconfig != "" {
			server = ""
		}
		t.API = m.DialAPI(m.Host, server, files)
	}
	known, err := completeNode(ctx, m, node)
	if err != nil {
		return nil, err
	}
	t.CertDir, t.Leaves = known.dir, known.leaves
	t.ExternalEtcd = known.cluster != nil && known.cluster.ForeignEtcd() != nil
	for _, file := range []string{config.FollowerConf, loadbalancer.SyncKubeconfig(ctx, m.Host)} {
		if path.Dir(file) != config.KubernetesDir && nodefiles.Any(ctx, m.Host, file) && !slices.Contains(t.Kubeconfigs, file) {
			t.Kubeconfigs = append(t.Kubeconfigs, file)
		}
	}
	return expiry.Check(ctx, t), ctx.Err()
}
