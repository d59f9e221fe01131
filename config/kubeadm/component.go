package kubeadm

import (
	"reflect"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
)

// SameKubelet reports whether two KubeletConfigurations have the same settings. Each
// version of kubeadm writes other fields that are not set, such as "crashLoopBackOff: {}".
func SameKubelet(a, b []byte) bool {
	unset, err := EncodeKubelet(&config.Cluster{})
	return err == nil && sameSettings(a, b, unset)
}

// SameKubeProxy is SameKubelet for kube-proxy, whose empty mode means iptables.
func SameKubeProxy(a, b []byte) bool {
	unset, err := EncodeKubeProxy(&config.Cluster{})
	return err == nil && sameSettings(a, b, unset, []byte("mode: iptables"))
}

// sameSettings compares two documents without the values that one of defaults has.
func sameSettings(a, b []byte, defaults ...[]byte) bool {
	var x, y map[string]any
	if yaml.Unmarshal(a, &x) != nil || yaml.Unmarshal(b, &y) != nil || x["kind"] != y["kind"] || x["apiVersion"] != y["apiVersion"] {
		return false
	}
	for _, text := range defaults {
		var values map[string]any
		if yaml.Unmarshal(text, &values) != nil {
			return false
		}
		subtract(x, values)
		subtract(y, values)
	}
	return reflect.DeepEqual(x, y)
}

func subtract(doc, values map[string]any) {
	for name, value := range values {
		inner, isMap := doc[name].(map[string]any)
		if nested, ok := value.(map[string]any); ok && isMap {
			if subtract(inner, nested); len(inner) == 0 {
				delete(doc, name)
			}
		} else if reflect.DeepEqual(doc[name], value) {
			delete(doc, name)
		}
	}
}
