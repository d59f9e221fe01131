package certs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/bootstrap/token"
	"github.com/hactl/hactl/phases/certs/kubeconfig"
)

// UserInput is what UserKubeconfig needs from its caller.
type UserInput struct {
	app.Access
	// Config has no defaults set yet. Nil means that of the cluster.
	Config *config.Init
	// Name is the user, Organizations are the groups.
	Name          string
	Organizations []string
	// Token, if it is not empty, takes the place of a client certificate.
	Token config.Secret
	// Validity is how long the certificate is valid.
	Validity time.Duration
}

// UserKubeconfig makes a kubeconfig for a further user. It changes nothing.
func UserKubeconfig(ctx context.Context, a *app.App, in UserInput, notify func(workflow.Event)) (config.Secret, error) {
	if in.Validity <= 0 {
		return "", faults.CodeUsage.Fault(fmt.Sprintf("--validity-period: %s is not longer than zero", in.Validity), nil,
			"write it as 8760h, which is a year")
	}
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	cluster, endpoint, err := clusterOf(ctx, m, in, notify)
	if err != nil {
		return "", err
	}
	algorithm, err := certs.ParseAlgorithm(cluster.EncryptionAlgorithm)
	if err != nil {
		return "", err
	}
	t := &kubeconfig.Task{
		Host: m.Host, Dir: config.KubernetesDir, CertDir: cluster.CertificatesDir, ClusterName: cluster.Name,
		Endpoint: "https://" + endpoint.String(), Algorithm: algorithm, Validity: in.Validity, Now: m.Now,
	}
	data, until, err := kubeconfig.ForPerson(ctx, t, kubeconfig.Person{Name: in.Name, Organizations: in.Organizations, Token: in.Token})
	if err != nil {
		return "", err
	}
	for _, w := range in.warnings(m.Now(), until) {
		notify(workflow.Event{Phase: "kubeconfig", Kind: workflow.Warning, At: m.Now(), Reason: w})
	}
	return config.Secret(data), nil
}

// warnings are what a user should know about a certificate that ends at until.
func (in *UserInput) warnings(now, until time.Time) []string {
	if in.Token != "" {
		if len(in.Organizations) > 0 {
			return []string{"--org has no effect with --token: the API server knows the groups of a token"}
		}
		return nil
	}
	var list []string
	if until.Before(now.Add(in.Validity - time.Second)) {
		list = append(list, "the certificate ends with the CA, at "+until.UTC().Format(time.RFC3339))
	} else if in.Validity > certs.DefaultValidity {
		list = append(list, "a client certificate cannot be revoked, and this one is valid for more than a year")
	}
	for _, o := range in.Organizations {
		if o == "system:masters" {
			list = append(list, "no RBAC rule can take the rights of system:masters away; kubeadm:cluster-admins has the same rights, by a binding")
		}
	}
	return list
}

// clusterOf returns the cluster's configuration and the endpoint of users.
func clusterOf(ctx context.Context, m *app.Machine, in UserInput, notify func(workflow.Event)) (*config.Cluster, config.HostPort, error) {
	if in.Config != nil {
		if err := m.CompleteOffline(ctx, in.Config); err != nil {
			return nil, config.HostPort{}, err
		}
		return &in.Config.Cluster, in.Config.Endpoint(), nil
	}
	if err := m.AwaitAPI(ctx, in.Access, notify); err != nil {
		return nil, config.HostPort{}, orConfig(err)
	}
	cluster, err := publish.FetchCluster(ctx, m.API)
	if err != nil {
		return nil, config.HostPort{}, orConfig(in.Explain(err))
	}
	if endpoint := cluster.ControlPlaneEndpoint; endpoint.Port != 0 {
		return cluster, endpoint, nil
	}
	// An endpoint without a port has that of the first node, which is in
	// cluster-info.
	info, err := token.Discover(ctx, m.API)
	if err != nil {
		return nil, config.HostPort{}, orConfig(in.Explain(err))
	}
	return cluster, info.Endpoint, nil
}

// orConfig adds the fix that needs no cluster.
func orConfig(err error) error {
	var fault *faults.Fault
	if !errors.As(err, &fault) {
		return err
	}
	fixes := fault.Fixes.InWords().And("or give the configuration, which needs no cluster: --config FILE")
	return &faults.Fault{What: fault.What, Why: fault.Why, Fixes: fixes, Exit: fault.Exit}
}
