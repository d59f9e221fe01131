package rollout

import (
	"context"
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/port/kube"
)

// The ConfigMaps that hold the configuration of the nodes.
const (
	ClusterConfigMap = "kubeadm-config"
	KubeletConfigMap = "kubelet-config"
	ownConfigMap     = "hactl-config"
)

// Published is one reading of the latest rollout and of the cluster's configuration.
type Published struct {
	Rollout *Rollout
	// API serves the ConfigMaps as they were read. A node takes its configuration from
	// here, so that nobody can replace it after Verify.
	API kube.API

	content   content
	signature string
}

// content is the text of the ConfigMaps that a signature covers.
type content struct{ rollout, cluster, kubelet, own string }

func configMap(name string) *corev1.ConfigMap {
	cm := object()
	cm.Name = name
	return cm
}

// ReadPublished reads the rollout first, so that it is never newer than the configuration.
// A kubelet's permissions suffice. The API server may take limit for each answer.
func ReadPublished(ctx context.Context, api kube.API, limit time.Duration) (*Published, error) {
	copied, data := kube.NewMemory(), map[string]map[string]string{}
	for _, name := range []string{objectName, ClusterConfigMap, KubeletConfigMap, ownConfigMap} {
		cm := configMap(name)
		optional := name == objectName || name == ownConfigMap // their Roles come with them
		err := kube.Retry(ctx, api, limit, kube.Title(cm), func(ctx context.Context) error {
			switch err := api.Get(ctx, cm); {
			case apierrors.IsNotFound(err), optional && apierrors.IsForbidden(err):
				return nil
			case err != nil:
				return err
			}
			return copied.Set(cm)
		})
		if err != nil {
			return nil, err
		}
		data[name] = cm.Data
	}
	latest, err := Read(ctx, copied, limit)
	if err != nil {
		return nil, err
	}
	return &Published{
		Rollout: latest, API: copied, signature: data[objectName][signatureKey],
		content: content{
			rollout: data[objectName][objectKey],
			cluster: data[ClusterConfigMap]["ClusterConfiguration"],
			kubelet: data[KubeletConfigMap]["kubelet"],
			own:     data[ownConfigMap]["HighAvailability"],
		},
	}, nil
}

// holds reports whether the content is what phase upload-config writes for a configuration.
func (c content) holds(want *config.Cluster) (bool, error) {
	cluster, clusterErr := kubeadm.EncodeStored(want)
	kubelet, kubeletErr := kubeadm.EncodeKubelet(want)
	own, ownErr := kubeadm.EncodeOwn(&want.HighAvailability)
	noOwn := c.own == "" && want.HighAvailability == (config.HighAvailability{})
	same := c.cluster == string(cluster) && c.kubelet == string(kubelet) && (noOwn || c.own == string(own))
	return same, errors.Join(clusterErr, kubeletErr, ownErr)
}
