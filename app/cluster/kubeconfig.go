package cluster

import (
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"os"
	"os/user"
	"strings"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/shell"
)

// User is whom a kubeconfig is for.
type User struct {
	Name     string
	Groups   []string
	Validity time.Duration
	// Alias, if it is set, takes the place of Name in the names of the kubeconfig's user and context.
	Alias string
}

// Flags returns the arguments that ask for this user's name and groups.
func (u User) Flags() []string {
	var groups strings.Builder
	list := csv.NewWriter(&groups) // --org splits at commas, which a group such as CN=dev,OU=it has too
	_ = list.Write(u.Groups)       // a strings.Builder cannot fail
	list.Flush()
	return []string{"--client-name", u.Name, "--org", strings.TrimSuffix(groups.String(), "\n")}
}

// Command returns the command that prints another kubeconfig for this user, with no more rights.
func (u User) Command() string {
	return shell.Quote(append([]string{"hactl", "cluster", "kubeconfig"}, u.Flags()...)...)
}

// Operator returns USER@HOST for the person who runs hactl on this machine, also through sudo.
func Operator() string {
	login := os.Getenv("USER")
	if current, err := user.Current(); err == nil && login == "" {
		login = current.Username
	}
	if login == "root" {
		login = cmp.Or(os.Getenv("SUDO_USER"), login)
	}
	host, _ := os.Hostname() // the name is only a hint
	name := fmt.Sprintf("%.32s@%.64s", cmp.Or(login, fmt.Sprint("uid-", os.Getuid())), host)
	return strings.ToValidUTF8(name, "_") // a certificate can have no other text
}

// Kubeconfig has the first control plane that can do so issue a kubeconfig, and warns if kubectl will not get through.
func Kubeconfig(ctx context.Context, in Input, u User) (string, error) {
	return issue(ctx, in, u, func(issued *clientcmdapi.Config) (kubectlTarget, error) {
		name := cmp.Or(issued.Contexts[issued.CurrentContext], &clientcmdapi.Context{}).Cluster
		entry := cmp.Or(issued.Clusters[name], clientcmdapi.NewCluster())
		return kubectlTarget{Cluster: entry, name: name, flags: []string{"--kubeconfig", "FILE"}}, nil
	})
}

// issue passes a new kubeconfig to store, and then tries the cluster that this returns.
func issue(ctx context.Context, in Input, u User, store func(*clientcmdapi.Config) (kubectlTarget, error)) (string, error) {
	f, err := fleet.Connect(ctx, in.Spec.Present(spec.ControlPlane), in.Access)
	if err != nil {
		return "", err
	}
	defer f.Close()
	if fault := in.unreachable(f, faults.CodeFailed); fault != nil {
		return "", fault
	}
	args := append([]string{"kubeconfig", "user", "--validity-period", u.Validity.String()}, u.Flags()...)
	problems := silence(f)
	for _, h := range f.Hosts {
		r, err := fleet.Ask[struct{ Kubeconfig string }](ctx, h, args...)
		if err != nil {
			problems.Add(h.Name, err)
			continue
		}
		issued, err := loadSelfContained(r.Kubeconfig)
		if err != nil {
			return "", failure.On(h.Name, err)
		}
		target, err := store(issued)
		if err != nil {
			return "", err
		}
		in.warnOfEndpoint(ctx, h, target)
		return u.withAlias(r.Kubeconfig)
	}
	return "", problems.Err()
}

// withAlias renames the user and the context, so that scripts find the same names on every machine.
func (u User) withAlias(kubeconfig string) (string, error) {
	if u.Alias == "" {
		return kubeconfig, nil
	}
	c, err := clientcmd.Load([]byte(kubeconfig))
	if err != nil {
		return "", err
	}
	current := c.Contexts[c.CurrentContext]
	if current == nil || c.AuthInfos[current.AuthInfo] == nil {
		return "", errNoContext
	}
	c.AuthInfos = map[string]*clientcmdapi.AuthInfo{u.Alias: c.AuthInfos[current.AuthInfo]}
	current.AuthInfo = u.Alias
	c.CurrentContext = u.Alias + "@" + current.Cluster
	c.Contexts = map[string]*clientcmdapi.Context{c.CurrentContext: current}
	data, err := clientcmd.Write(*c)
	return string(data), err
}

var errNoContext = errors.New("the control plane's kubeconfig has no current context")

// loadSelfContained refuses a kubeconfig with which a host could run programs or read files here.
func loadSelfContained(kubeconfig string) (*clientcmdapi.Config, error) {
	c, err := clientcmd.Load([]byte(kubeconfig))
	if err != nil || len(c.AuthInfos) == 0 {
		return nil, errors.New("its answer is not a kubeconfig")
	}
	for _, u := range c.AuthInfos {
		if u.Exec != nil || u.AuthProvider != nil || u.TokenFile+u.ClientKey+u.ClientCertificate != "" {
			return nil, errors.New("its kubeconfig refers to local programs or files")
		}
	}
	for _, cluster := range c.Clusters {
		if cluster.CertificateAuthority != "" {
			return nil, errors.New("its kubeconfig refers to local programs or files")
		}
	}
	return c, nil
}
