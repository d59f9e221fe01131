package kubeadm

import (
	"cmp"
	"fmt"
	"maps"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
)

// EncodeStored writes the ClusterConfiguration for ConfigMap kube-system/kubeadm-config so
// that the kubeadm of the cluster's version reads it. It returns a *config.InvalidError
// if that would lose a setting.
func EncodeStored(c *config.Cluster) ([]byte, error) {
	if problems := c.StoreProblems(); len(problems) > 0 {
		return nil, &config.InvalidError{Problems: problems}
	}
	r, stored := release.Nearest(c.Version), *c
	if x := c.Etcd.External; x != nil && r.Traits.Has(release.NoHTTPEndpoints) {
		external := *x
		external.HTTPEndpoints, stored.Etcd.External = nil, &external
	}
	if r.StoredAPI == release.V1beta3 {
		return encodeV1beta3(stored)
	}
	return EncodeCluster(&stored)
}

// encodeV1beta3 is the reverse of raise. An addon that is disabled leaves no trace:
// upgrades skip an addon that the cluster does not have.
func encodeV1beta3(c config.Cluster) ([]byte, error) {
	if c.EncryptionAlgorithm == "ECDSA-P256" {
		gates := map[string]bool{}
		maps.Copy(gates, c.FeatureGates)
		gates[release.ECDSA], c.FeatureGates = true, gates
	}
	c.EncryptionAlgorithm, c.CertificateValidity, c.CAValidity, c.DNS.Disabled = "", 0, 0, false
	data, err := EncodeCluster(&c)
	if err != nil {
		return nil, err
	}
	var doc map[string]any
	if err := yaml.Unmarshal(data, &doc); err != nil {
		return nil, fmt.Errorf("write %s: %w", KindCluster, err)
	}
	doc["apiVersion"] = group + "/" + release.V1beta3
	delete(doc, "proxy")
	timeout := cmp.Or(c.TimeoutForControlPlane, config.DefaultControlPlaneTimeout)
	err = unstructured.SetNestedField(doc, timeout.String(), "apiServer", "timeoutForControlPlane")
	for at, args := range map[string][]config.Arg{
		"apiServer":         c.APIServer.ExtraArgs,
		"controllerManager": c.ControllerManager.ExtraArgs,
		"scheduler":         c.Scheduler.ExtraArgs,
		"etcd.local":        cmp.Or(c.Etcd.Local, &config.LocalEtcd{}).ExtraArgs,
	} {
		values := map[string]string{}
		for _, a := range args {
			values[a.Name] = a.Value
		}
		if len(values) > 0 && err == nil {
			err = unstructured.SetNestedStringMap(doc, values, strings.Split(at+".extraArgs", ".")...)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("write %s: %w", KindCluster, err)
	}
	return yaml.Marshal(doc)
}
