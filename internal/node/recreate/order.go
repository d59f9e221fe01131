package recreate

import "slices"

// Ranks of the kinds that creationOrder does not list.
const (
	otherBuiltIn = "*"
	custom       = "*.*"
)

// creationOrder has what others need first, and last what could refuse others.
var creationOrder = []string{
	definitions, // the API server needs a moment until it serves them
	namespaces,
	"priorityclasses", "runtimeclasses", "storageclasses", "volumeattributesclasses", "ingressclasses",
	"serviceaccounts", "clusterroles", "roles", "clusterrolebindings", "rolebindings",
	"networkpolicies", // no pod starts unprotected
	configMaps,
	volumes, claims,
	services, // pods get their addresses as variables
	secrets,  // a token is deleted if its account does not exist yet
	otherBuiltIn,
	pods,
	"limitranges", // after the objects that may be older than it, and before the pods that need its defaults
	controllers, "replicasets", "deployments", "statefulsets", "daemonsets", jobs, "cronjobs",
	"horizontalpodautoscalers",
	custom,
	"resourcequotas", // it refuses what it counts until its controller has given it a status
	apiServices, "mutatingadmissionpolicybindings", "validatingadmissionpolicybindings",
	"mutatingwebhookconfigurations", "validatingwebhookconfigurations", // their servers do not answer yet
}

func rank(at Location) int {
	if at.isCustom() {
		return slices.Index(creationOrder, custom)
	}
	if i := slices.Index(creationOrder, at.Directory); i >= 0 {
		return i
	}
	return slices.Index(creationOrder, otherBuiltIn)
}
