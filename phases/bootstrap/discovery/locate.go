package discovery

import (
	"context"
	"errors"
	"fmt"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// Locate finds the cluster by what the user says or, on a node that has joined
// already, by what an earlier run left: tokens expire, and the same command run
// again must succeed. FromFiles says that only the latter was possible. Find is
// package function Find.
func Locate(ctx context.Context, t *Task, find func(context.Context, *Task) (*Found, error)) (found *Found, fromFiles bool, err error) {
	d := t.Discovery
	known, knownErr := clusterOnNode(ctx, t.Files)
	if d.Token == nil && d.File == nil {
		if known == nil {
			return nil, false, faults.CodeUsage.Fault("how to find the cluster is not specified", knownErr,
				"give the endpoint, --token and --discovery-token-ca-cert-hash as this prints them, on a control-plane node: hactl token create --print-join-command")
		}
		return known, true, nil
	}
	found, err = find(ctx, t)
	if err == nil || ctx.Err() != nil {
		return found, false, err
	}
	var unsafe *faults.Fault
	if errors.As(err, &unsafe) && unsafe.Exit == faults.CodeUnsafe || known == nil || !named(known.CA, d) {
		return nil, false, err
	}
	workflow.Warn(ctx, fmt.Sprintf("the cluster could not be found, so what an earlier run left on this node is used: %v", err))
	return known, true, nil
}

// clusterOnNode is the cluster that a kubeconfig on this node leads to. One whose
// certificate does not exist yet leads nowhere: the kubelet writes its file
// first.
func clusterOnNode(ctx context.Context, files host.Files) (*Found, error) {
	for _, name := range []string{"admin.conf", "kubelet.conf"} {
		conf, err := nodefiles.TrustedKubeconfig(ctx, files, name)
		if err != nil {
			return nil, err
		}
		if conf == nil || !conf.CanLogIn(ctx, files) {
			continue
		}
		server := conf.Cluster.Server
		return &Found{Server: server, Endpoint: server, CA: conf.Cluster.CertificateAuthorityData, Kubeconfig: conf.Config}, nil
	}
	return nil, errors.New("in " + config.KubernetesDir + ", neither admin.conf nor kubelet.conf leads to a cluster")
}

// NeedToken returns why the kubelet cannot bootstrap with what an earlier run
// left on this node: that lets others in. It returns nil once the kubelet is
// in.
func NeedToken(ctx context.Context, files host.Files) error {
	conf, err := nodefiles.TrustedKubeconfig(ctx, files, "kubelet.conf")
	if err != nil || conf != nil && conf.CanLogIn(ctx, files) {
		return err
	}
	return faults.CodeFailed.Fault("the kubelet is not in the cluster yet, and no valid token lets it in",
		errors.New("what an earlier run left on this node is for administrators only"),
		"run the same command with a new token; on a control-plane node: hactl token create --print-join-command")
}

// named says whether a CA is one that the user named, if the user named any.
func named(ca []byte, d config.Discovery) bool {
	if d.Token == nil {
		return true
	}
	list, err := certs.ParseCerts(ca)
	return err == nil && len(pinned(ca, list, d.Token)) > 0
}
