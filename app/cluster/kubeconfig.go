package cluster

import (
	"context"
	"errors"
	"time"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/app/cluster/internal/failure"
	"github.com/hactl/hactl/app/cluster/internal/fleet"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/phases"
)

// User is whom a kubeconfig is for.
type User struct {
	Name     string
	Groups   []string
	Validity time.Duration
}

// Kubeconfig has the first control plane that can do so issue a kubeconfig.
func Kubeconfig(ctx context.Context, in Input, u User) (string, error) {
	f, err := fleet.Connect(ctx, in.Spec.Present(spec.ControlPlane), in.Access)
	if err != nil {
		return "", err
	}
	defer f.Close()
	if fault := in.unreachable(f, phases.CodeFailed); fault != nil {
		return "", fault
	}
	args := []string{"kubeconfig", "user", "--client-name", u.Name, "--validity-period", u.Validity.String()}
	for _, group := range u.Groups {
		args = append(args, "--org", group)
	}
	problems := silence(f)
	for _, h := range f.Hosts {
		r, err := fleet.Ask[struct{ Kubeconfig string }](ctx, h, args...)
		if err == nil {
			return r.Kubeconfig, failure.On(h.Name, checkSelfContained(r.Kubeconfig))
		}
		problems.Add(h.Name, err)
	}
	return "", problems.Err()
}

// checkSelfContained refuses a kubeconfig with which a host could run programs or read files here.
func checkSelfContained(kubeconfig string) error {
	c, err := clientcmd.Load([]byte(kubeconfig))
	if err != nil || len(c.AuthInfos) == 0 {
		return errors.New("its answer is not a kubeconfig")
	}
	for _, u := range c.AuthInfos {
		if u.Exec != nil || u.AuthProvider != nil || u.TokenFile+u.ClientKey+u.ClientCertificate != "" {
			return errors.New("its kubeconfig refers to local programs or files")
		}
	}
	for _, cluster := range c.Clusters {
		if cluster.CertificateAuthority != "" {
			return errors.New("its kubeconfig refers to local programs or files")
		}
	}
	return nil
}
