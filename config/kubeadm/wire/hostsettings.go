package wire

import (
	"encoding/json"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The parts of the document Hosts that say what hosts and the cluster have besides Kubernetes.
type (
	Machine struct {
		Sysctls  map[string]SysctlValue `json:"sysctls,omitempty"`
		Modules  []string               `json:"modules,omitempty"`
		Packages []string               `json:"packages,omitempty"`
	}

	HostSettings struct {
		Machine `json:",inline"`
		Labels  map[string]string `json:"labels,omitempty"`
		Taints  []Taint           `json:"taints,omitempty"`
	}

	Taint struct {
		Key    string             `json:"key"`
		Value  string             `json:"value,omitempty"`
		Effect corev1.TaintEffect `json:"effect"`
	}

	Roles struct {
		ControlPlane HostSettings `json:"control-plane,omitzero"`
		Worker       HostSettings `json:"worker,omitzero"`
		Etcd         Machine      `json:"etcd,omitzero"`
		LoadBalancer Machine      `json:"load-balancer,omitzero"`
	}

	Chart struct {
		Name        string           `json:"name"`
		Namespace   string           `json:"namespace"`
		Chart       string           `json:"chart" secret:"true"`
		Repository  string           `json:"repository,omitempty" secret:"true"`
		Version     string           `json:"version,omitempty"`
		Digest      string           `json:"digest,omitempty"`
		ValuesFiles []string         `json:"valuesFiles,omitempty"`
		Values      map[string]any   `json:"values,omitempty" secret:"true" text:"yaml"`
		Manifests   []string         `json:"manifests,omitempty" long:"ManifestEntries"`
		Timeout     *metav1.Duration `json:"timeout,omitempty"`
		HandOver    bool             `json:"handOver,omitempty"`
		Wait        *bool            `json:"wait,omitempty"`
		Rollback    bool             `json:"rollback,omitempty"`
		// ManifestEntries are as in Hosts.
		ManifestEntries []Manifest `json:"-"`
	}

	// Manifest is an entry of manifests, which may also be just its path.
	Manifest struct {
		Path      string `json:"path"`
		Namespace string `json:"namespace,omitempty"`
		HandOver  bool   `json:"handOver,omitempty"`
	}

	Registry struct {
		Name      string   `json:"name"`
		Mirrors   []string `json:"mirrors,omitempty" secret:"true"`
		CAFile    string   `json:"caFile,omitempty"`
		LoginFile string   `json:"loginFile,omitempty"`
	}

	HTTPProxy struct {
		URL       string   `json:"url" secret:"true"`
		LoginFile string   `json:"loginFile,omitempty"`
		NoProxy   []string `json:"noProxy,omitempty" text:"entry"`
	}

	Snapshots struct {
		Disabled    bool             `json:"disabled,omitempty"`
		Every       *metav1.Duration `json:"every,omitempty"`
		Keep        *int32           `json:"keep,omitempty"`
		VerifyEvery *int32           `json:"verifyEvery,omitempty"`
		Recipients  []string         `json:"recipients,omitempty" text:"entry"`
		Directory   string           `json:"directory,omitempty"`
		S3          S3               `json:"s3,omitzero"`
	}

	S3 struct {
		Endpoint        string `json:"endpoint,omitempty" secret:"true"`
		Region          string `json:"region,omitempty"`
		CAFile          string `json:"caFile,omitempty"`
		CredentialsFile string `json:"credentialsFile,omitempty"`
	}
)

// SysctlValue is the value of a kernel setting.
type SysctlValue string

// UnmarshalJSON accepts a string or a whole number.
func (v *SysctlValue) UnmarshalJSON(data []byte) error {
	if _, err := strconv.ParseInt(string(data), 10, 64); err == nil {
		*v = SysctlValue(data)
		return nil
	}
	return json.Unmarshal(data, (*string)(v))
}
