package manifest

import (
	"slices"
	"strings"
)

// mixedGroups are Kubernetes' own API groups with a dot in their names and with kinds in namespaces.
var mixedGroups = []string{
	"coordination.k8s.io/", "discovery.k8s.io/", "networking.k8s.io/", "rbac.authorization.k8s.io/", "resource.k8s.io/", "storage.k8s.io/",
}

// clusterKinds are the kinds without a namespace in those groups and in the groups without a dot; see
// kubectl api-resources --namespaced=false.
var clusterKinds = []string{
	"ComponentStatus", "Namespace", "Node", "PersistentVolume", "IPAddress", "IngressClass", "ServiceCIDR", "ClusterRole",
	"ClusterRoleBinding", "DeviceClass", "DeviceTaintRule", "ResourceSlice", "CSIDriver", "CSINode", "StorageClass",
	"VolumeAttachment", "VolumeAttributesClass",
}

// isNamespaced reports whether an object is known to be in a namespace. Only the cluster knows the kinds of
// other groups, so there it goes by whether the object names one.
func isNamespaced(head header) bool {
	if g := group(head.APIVersion); !strings.Contains(g, ".") || slices.Contains(mixedGroups, g) {
		return !slices.Contains(clusterKinds, head.Kind)
	}
	return head.Metadata.Namespace != ""
}

// Title returns the kind, the namespace if the object is known to have one, and the name.
func (o Object) Title() string {
	if o.namespaced {
		return o.Kind + " " + o.Namespace + "/" + o.Name
	}
	return o.Kind + " " + o.Name
}
