package publish

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/templates"
)

// read returns the ConfigMap. If it does not exist, the error is a *faults.Fault.
func (k kept) read(ctx context.Context, api kube.API) (*corev1.ConfigMap, error) {
	cm := k.configMap(nil)
	err := api.Get(ctx, cm)
	if apierrors.IsNotFound(err) {
		return nil, k.bad("is missing", nil)
	}
	return cm, err
}

func (k kept) bad(what string, why error) error {
	return (&faults.Fault{
		What: "ConfigMap kube-system/" + k.name + " " + what,
		Why:  why,
	}).With(
		faults.AnyControlPlane.Run("write it again from the configuration of the cluster",
			"hactl init phase upload-config "+k.phase+" --config FILE"))
}

// FetchCluster returns the configuration that upload-config stored, with defaults.
// Its version may be one that this hactl cannot install.
func FetchCluster(ctx context.Context, api kube.API) (*config.Cluster, error) {
	cluster, _, err := fetchCluster(ctx, api)
	return cluster, err
}

func fetchCluster(ctx context.Context, api kube.API) (*config.Cluster, []string, error) {
	cm, err := keptCluster.read(ctx, api)
	if err != nil {
		return nil, nil, err
	}
	docs, err := kubeadm.DecodeStored(cm.Name, []byte(cm.Data[keptCluster.key]))
	if err != nil {
		return nil, nil, keptCluster.bad("cannot be read", err)
	}
	if docs.Init == nil {
		return nil, nil, keptCluster.bad("holds no ClusterConfiguration", nil)
	}
	docs.Init.Cluster.Default()
	return &docs.Init.Cluster, docs.Warnings, nil
}

// FetchJoin returns the configuration for a joining node: that of the cluster and of
// its kubelets, as upload-config stored it, with defaults, and warnings about what is
// not used of it. The rights of a bootstrap token suffice. It retries until limit has passed (zero means no
// limit). The error is a *faults.Fault or that of the API.
func FetchJoin(ctx context.Context, api kube.API, limit time.Duration) (cluster *config.Cluster, warnings []string, err error) {
	err = keptCluster.insist(ctx, api, limit, func(ctx context.Context) (err error) {
		cluster, warnings, err = fetchCluster(ctx, api)
		return err
	})
	if err == nil {
		var more []string
		err = keptKubelet.insist(ctx, api, limit, func(ctx context.Context) (err error) {
			more, err = fetchKubelet(ctx, api, cluster)
			return err
		})
		warnings = append(warnings, more...)
	}
	if err != nil {
		return nil, nil, explainReader(err)
	}
	return cluster, warnings, nil
}

func (k kept) insist(ctx context.Context, api kube.API, limit time.Duration, call func(context.Context) error) error {
	return kube.Retry(ctx, api, limit, "ConfigMap kube-system/"+k.name, call)
}

// fetchKubelet fills in the configuration that all kubelets share.
func fetchKubelet(ctx context.Context, api kube.API, cluster *config.Cluster) (warnings []string, err error) {
	cm, err := keptKubelet.read(ctx, api)
	if err != nil {
		return nil, err
	}
	docs, err := kubeadm.DecodeComponent(cm.Name, []byte(cm.Data[keptKubelet.key]))
	if err != nil {
		return nil, keptKubelet.bad("cannot be read", err)
	}
	if docs.Init == nil || !docs.Init.Cluster.KubeletGiven {
		return nil, keptKubelet.bad("holds no KubeletConfiguration", nil)
	}
	cluster.Kubelet, cluster.KubeletGiven = docs.Init.Cluster.Kubelet, !templates.Signed(cm)
	cluster.KubeletKeys = docs.Init.Cluster.KubeletKeys
	cluster.Default()
	return docs.Warnings, nil
}

// FetchOwn reads into cluster what upload-config stored of hactl's own document, and
// changes nothing if it stored none, as in a cluster that kubeadm made. The rights of a
// bootstrap token suffice. It retries until limit has passed (zero means no limit).
func FetchOwn(ctx context.Context, api kube.API, limit time.Duration, cluster *config.Cluster) error {
	cm := keptOwn.configMap(nil)
	err := keptOwn.insist(ctx, api, limit, func(ctx context.Context) error {
		err := api.Get(ctx, cm)
		// Without the ConfigMap, the right to read it is missing too.
		if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
			cm.Data = nil
			return nil
		}
		return err
	})
	if err != nil || cm.Data[keptOwn.key] == "" {
		return explainReader(err)
	}
	docs, err := kubeadm.Load(cm.Name, []byte(cm.Data[keptOwn.key]))
	if err != nil {
		return keptOwn.bad("cannot be read", err)
	}
	cluster.HighAvailability = docs.HighAvailability
	return nil
}

// explainReader adds a fix if the API server does not let the joining node read.
func explainReader(err error) error {
	const newToken = "hactl token create --print-join-command (on a control-plane node)"
	switch {
	case apierrors.IsUnauthorized(err):
		return &faults.Fault{
			What:  "the API server does not accept the token of this node",
			Why:   err,
			Fixes: faults.Words("create a new one, with usage authentication, and use the whole command that this prints: " + newToken),
		}
	case apierrors.IsForbidden(err):
		return &faults.Fault{
			What: "the token of this node may not read the cluster's configuration",
			Why:  err,
			Fixes: faults.Words(
				"on a control-plane node: hactl init phase upload-config all",
				"or use a token of group "+config.NodeGroup+": "+newToken,
			),
		}
	}
	return err
}
