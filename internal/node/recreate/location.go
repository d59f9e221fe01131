package recreate

import (
	"slices"
	"strconv"
	"strings"
)

// Location is where an API server stores an object. It is known even if the object cannot be decrypted.
type Location struct {
	// Directory is the same for all objects of a kind, such as "secrets" or "example.com/widgets".
	Directory       string
	Namespace, Name string
}

// The directories that several files name. Most are the plural of their kind; for the others, see
// SpecialDefaultResourcePrefixes in Kubernetes v1.37, pkg/kubeapiserver/default_storage_factory_builder.go.
const (
	apiServices = "apiregistration.k8s.io/apiservices"
	claims      = "persistentvolumeclaims"
	configMaps  = "configmaps"
	controllers = "controllers"
	definitions = "apiextensions.k8s.io/customresourcedefinitions"
	endpoints   = "services/endpoints"
	jobs        = "jobs"
	namespaces  = "namespaces"
	nodes       = "minions"
	pods        = "pods"
	secrets     = "secrets"
	services    = "services/specs"
	volumes     = "persistentvolumes"
)

// locate returns the location of a key without its prefix, and false if that is not the key of an object of the API.
func locate(key string) (Location, bool) {
	directory, rest, _ := strings.Cut(key, "/")
	if slices.Contains([]string{"masterleases", "peerserverleases", "ranges"}, directory) {
		return Location{}, false
	}
	if directory == "services" || strings.Contains(directory, ".") {
		var resource string
		resource, rest, _ = strings.Cut(rest, "/")
		directory += "/" + resource
	}
	namespace, name, isNamespaced := strings.Cut(rest, "/")
	if !isNamespaced {
		return Location{Directory: directory, Name: rest}, rest != ""
	}
	return Location{Directory: directory, Namespace: namespace, Name: name}, namespace != "" && name != ""
}

// Key returns the object's key without the cluster's prefix.
func (l Location) Key() string {
	if l.Namespace == "" {
		return l.Directory + "/" + l.Name
	}
	return l.Directory + "/" + l.Namespace + "/" + l.Name
}

// Resource returns the plural with which the API names the object's kind.
func (l Location) Resource() string {
	switch l.Directory {
	case controllers:
		return "replicationcontrollers"
	case nodes:
		return "nodes"
	case services:
		return "services"
	case "ingress":
		return "ingresses"
	}
	return l.Directory[strings.LastIndex(l.Directory, "/")+1:]
}

// group returns the API group if the directory has it, as it does for custom resources.
func (l Location) group() string {
	if group, _, _ := strings.Cut(l.Directory, "/"); strings.Contains(group, ".") {
		return group
	}
	return ""
}

func (l Location) isCustom() bool {
	return l.group() != "" && l.Directory != definitions && l.Directory != apiServices
}

// String names the object as a query does. The result is one line, and is safe to show.
func (l Location) String() string {
	text := l.Resource()
	if l.isCustom() {
		text += "." + l.group()
	}
	text += "/" + l.Name
	if l.Namespace != "" {
		text += " in " + l.Namespace
	}
	if quoted := strconv.Quote(text); quoted != `"`+text+`"` {
		return quoted
	}
	return text
}
