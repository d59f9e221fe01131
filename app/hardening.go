package app

import (
	"context"
	"errors"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/profile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/controlplane/hardening"
	"github.com/hactl/hactl/phases/etcd/member"
)

// HardeningTask returns the task of the hardened profile, which follows from the others.
func (t *NodeTasks) HardeningTask() *hardening.Task {
	return &hardening.Task{Host: t.Kubelet.Host, Cluster: t.Kubelet.Cluster, Accounts: t.ControlPlane.Accounts, DryRun: t.Identity.DryRun}
}

// signerChecks refuse a hardened control plane that could not sign the kubelets' certificates.
func (t *NodeTasks) signerChecks(c *config.Init, etcd *member.Task) []faults.Check {
	if cl := &c.Cluster; etcd == nil || !cl.Hardened() || !cl.Kubelet.ServerTLSBootstrap || !profile.VerifiesKubelets(cl) {
		return nil
	}
	return []faults.Check{{Name: "KubeletServingSigner", Run: func(ctx context.Context) error {
		_, own := config.LastArg(c.Cluster.ControllerManager.ExtraArgs, "cluster-signing-kubelet-serving-cert-file")
		if n, err := t.judge(ctx, c, etcd, false); err != nil || own || n.SigningFile() != "" {
			return nil // check Components reports the error
		}
		return faults.CodePreflight.Fault("the kubelets would get no serving certificates, so kubectl logs and exec would fail",
			errors.New("the hardened profile needs the key of the cluster's CA, and this control plane does not sign with it"),
			`to leave the kubelets unverified, add to apiServer.extraArgs: {name: kubelet-certificate-authority, value: ""}`)
	}}}
}

// HardenedCluster returns the configuration of the cluster, nil unless it has config.ProfileHardened.
func HardenedCluster(ctx context.Context, api kube.API) (*config.Cluster, error) {
	var own config.Cluster
	if err := publish.FetchOwn(ctx, api, wait.Busy, &own); err != nil || !own.Hardened() {
		return nil, err
	}
	c, err := publish.FetchCluster(ctx, api)
	if err != nil {
		return nil, err
	}
	c.HighAvailability = own.HighAvailability
	return c, nil
}
