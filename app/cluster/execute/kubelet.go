package execute

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// lend gives a worker a bootstrap kubeconfig. The kubelet copies its server into kubelet.conf, so
// it gets the one that the worker uses now, which may be a local balancer.
func (x *executor) lend(ctx context.Context, s step.Step, worker *fleet.Host) error {
	facts, err := fleet.Ask[nodeinfo.Facts](ctx, worker, "node", "facts")
	if err != nil {
		return err
	}
	x.lending.Lock()
	out, err := x.command(ctx, s)
	x.lending.Unlock()
	if err != nil {
		return err
	}
	var issued struct{ Kubeconfig string }
	undecodable := json.Unmarshal(out, &issued)
	conf, err := clientcmd.Load([]byte(issued.Kubeconfig))
	if undecodable != nil || err != nil || len(conf.Clusters) == 0 {
		return errors.New("its answer is not a kubeconfig") // the cause could quote the key
	}
	for _, c := range conf.Clusters {
		c.Server = cmp.Or(facts.Kubelet.Server, c.Server)
	}
	nameLocalServers(conf)
	content, err := clientcmd.Write(*conf)
	if err != nil {
		return err
	}
	return write(ctx, worker, s.Path, content)
}

func (x *executor) awaitKubelet(ctx context.Context, h *fleet.Host) error {
	return fleet.Retry(ctx, settleTimeout, func() (bool, error) {
		facts, err := fleet.Ask[nodeinfo.Facts](ctx, h, "node", "facts")
		if err == nil && !facts.Kubelet.Expired && facts.Kubelet.Running != "" {
			return false, restoreServerName(ctx, h, facts.Kubelet.Server)
		}
		return true, faults.CodeTimeout.Fault(fmt.Sprintf("the kubelet has no valid certificate after %s", settleTimeout), err).With(
			faults.Here.Run("see why", "journalctl -u kubelet"),
			faults.AnyControlPlane.Run("look for a pending request", "kubectl get csr"))
	})
}

// localServer begins the URL of a local balancer. No API server's certificate has that address.
const localServer = "https://127.0.0.1:"

func nameLocalServers(conf *api.Config) {
	for _, c := range conf.Clusters {
		if strings.HasPrefix(c.Server, localServer) {
			c.TLSServerName = cmp.Or(c.TLSServerName, config.ServerName)
		}
	}
}

// restoreServerName completes the kubeconfig that a kubelet has written from a loan. It leaves the name out
// (Kubernetes v1.37, writeKubeconfigFromBootstrapping), and would miss it at its next start.
func restoreServerName(ctx context.Context, h *fleet.Host, server string) error {
	const file = config.KubernetesDir + "/kubelet.conf"
	if !strings.HasPrefix(server, localServer) {
		return nil
	}
	content, err := h.Query(ctx, fleet.Call{Argv: []string{"cat", file}})
	if err != nil {
		return err
	}
	conf, err := clientcmd.Load(content)
	if err != nil {
		return errors.New(file + " is not a kubeconfig") // the cause could quote a key
	}
	nameLocalServers(conf)
	if content, err = clientcmd.Write(*conf); err != nil {
		return err
	}
	return write(ctx, h, file, content)
}
