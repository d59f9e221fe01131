package kubeconfig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// Local is the input of LocalPhase.
type Local struct {
	Host host.Host
	// Endpoint is the URL of the control plane, Own that of this node's API server, ""
	// on a worker.
	Endpoint, Own string
	// Cluster, if it is set, limits LocalPhase to the versions whose kubeadm does the same.
	Cluster *config.Cluster
	// Earlier are the URLs of the control plane before it got another endpoint, none if it has
	// not. Reach returns why a URL does not lead to the cluster; Restart restarts the
	// kubelet. Only EndpointPhase uses them.
	Earlier []string
	Reach   func(ctx context.Context, url string) error
	Restart func(ctx context.Context) error
}

// person is the usual copy of admin.conf for the user root.
const person = "/root/.kube/config"

// EndpointPhase gives the files of this node that use an earlier endpoint the new one. It
// leaves other URLs alone, which users have chosen.
func EndpointPhase() workflow.Phase[Local] {
	return workflow.Phase[Local]{
		Name: "endpoint", Title: "use the new endpoint", Worker: true,
		Writes: []string{nodefiles.Conf("{admin,super-admin,kubelet,bootstrap-kubelet}.conf"), config.KubeletUnit},
		Skip: func(t *Local) string {
			if !slices.ContainsFunc(t.Earlier, func(url string) bool { return url != t.Endpoint }) {
				return "the endpoint is the same"
			}
			return ""
		},
		Observe: func(ctx context.Context, t *Local) (workflow.State, error) {
			restart, err := t.mustRestart(ctx)
			return workflow.DoneIf(len(t.outdated(ctx)) == 0 && !restart, err)
		},
		Apply: func(ctx context.Context, t *Local) error {
			if err := t.Reach(ctx, t.Endpoint); err != nil {
				return err
			}
			if c, err := nodefiles.ReadKubeconfig(ctx, t.Host, person); err == nil && c.Cluster != nil && c.Cluster.Server != t.Endpoint && slices.Contains(t.Earlier, c.Cluster.Server) {
				workflow.Warn(ctx, person+" still uses the earlier endpoint; change that server to "+t.Endpoint)
			}
			for file, server := range t.outdated(ctx) {
				if err := t.use(ctx, file, server); err != nil {
					return err
				}
			}
			if restart, err := t.mustRestart(ctx); err != nil || !restart {
				return err
			}
			return t.Restart(ctx)
		},
	}
}

// mustRestart reports whether the kubelet has started before its kubeconfig changed, which it reads
// only then. That may have been in a run that was interrupted.
func (t *Local) mustRestart(ctx context.Context) (bool, error) {
	info, err := t.Host.Stat(ctx, nodefiles.Conf("kubelet.conf"))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	kubelet, err := t.Host.Services().Status(ctx, config.KubeletUnit)
	return (kubelet.Active || kubelet.Failed) && info.Changed.After(kubelet.Started), err
}

// outdated returns the files that use an earlier endpoint, with the URL for each. The kubelet
// of a control plane uses the API server of its own node.
func (t *Local) outdated(ctx context.Context) map[string]string {
	list := map[string]string{}
	for name, server := range map[string]string{
		"admin.conf": t.Endpoint, "super-admin.conf": t.Endpoint,
		"kubelet.conf": cmp.Or(t.Own, t.Endpoint), "bootstrap-kubelet.conf": cmp.Or(t.Own, t.Endpoint),
	} {
		c, err := nodefiles.ReadKubeconfig(ctx, t.Host, nodefiles.Conf(name))
		if err == nil && c.Cluster != nil && slices.Contains(t.Earlier, c.Cluster.Server) && server != c.Cluster.Server {
			list[nodefiles.Conf(name)] = server
		}
	}
	return list
}

// use writes another URL into a file.
func (t *Local) use(ctx context.Context, file, server string) error {
	conf, err := nodefiles.ReadKubeconfig(ctx, t.Host, file)
	if err != nil {
		return err
	}
	conf.Cluster.Server = server
	data, err := clientcmd.Write(*conf.Config)
	if err != nil {
		return fmt.Errorf("encode %s: %w", path.Base(file), err)
	}
	return t.Host.WriteFile(ctx, file, data, perm)
}

// LocalPhase is hidden phase kubeconfig of an upgrade. It makes the kubelet of a control
// plane use the API server of its own node, as init and join do: kubeadm before v1.33 gave
// it the endpoint, through which it may reach a newer API server than itself.
func LocalPhase() workflow.Phase[Local] {
	file := nodefiles.Conf("kubelet.conf")
	return workflow.Phase[Local]{
		Name: "kubeconfig", Title: "let the kubelet use this node's API server", Hidden: true, Writes: []string{file},
		Skip: func(t *Local) string {
			if t.Own == "" {
				return "this node runs no API server"
			}
			if t.Cluster != nil && !t.Cluster.Enabled(release.LocalKubelet) {
				return "the feature gate " + release.LocalKubelet + " is off"
			}
			if t.Own == t.Endpoint {
				return "the endpoint is this node's API server"
			}
			return ""
		},
		Observe: func(ctx context.Context, t *Local) (workflow.State, error) {
			conf, err := nodefiles.ReadKubeconfig(ctx, t.Host, file)
			return workflow.DoneIf(err == nil && (conf.Cluster == nil || conf.Cluster.Server != t.Endpoint), err)
		},
		Apply: func(ctx context.Context, t *Local) error {
			if err := t.use(ctx, file, t.Own); err != nil {
				return err
			}
			return t.Host.Services().Restart(ctx, config.KubeletUnit)
		},
	}
}
