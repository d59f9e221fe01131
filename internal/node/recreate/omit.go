package recreate

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// transientKinds are records of what ran at the time. Nodes and controllers write new ones.
var transientKinds = []string{
	"events", "leases", "leasecandidates", nodes, "csinodes", "csistoragecapacities", "volumeattachments", "resourceslices",
	"ipaddresses", "certificatesigningrequests", "podcertificaterequests", "storageversions",
}

// isTransient reports whether an object's kind is left out unless the query names it.
func isTransient(at Location, asked precision) bool {
	return asked == byScope && slices.Contains(transientKinds, at.Directory)
}

// leavesOut reports whether an object is not printed, and notes it if its owner could miss it. An object that the query
// names is always printed.
func (x *extraction) leavesOut(ctx context.Context, o *object) bool {
	if o.asked == byName {
		return false
	}
	isDeleted := o.GetDeletionTimestamp() != nil
	switch {
	case isDeleted && o.at.Directory == namespaces && x.query.namespace != "":
		x.problems.add(terminating, o.at)
		x.missing = true
		return false // the rest needs it
	case o.at.Directory == jobs && isFinishedJob(o):
		x.notes.add(finishedJobs, o.at)
	case o.at.Directory == pods && isFinishedPod(o):
	case isControlled(o):
		x.noteControlled(o)
	case x.isAutomatic(ctx, o):
		if isChangedAccount(o) {
			x.notes.add(changedAccounts, o.at)
		}
	case isDeleted && o.at.Directory != namespaces:
		x.notes.add(beingDeleted, o.at)
	default:
		return false
	}
	return true
}

func isFinishedJob(o *object) bool {
	return slices.ContainsFunc(branches(o.Object, "status", "conditions"), func(c tree) bool {
		ends := []string{"Complete", "Failed", "SuccessCriteriaMet", "FailureTarget"}
		return slices.Contains(ends, text(c, "type")) && text(c, "status") == "True"
	})
}

func isFinishedPod(o *object) bool {
	phase := corev1.PodPhase(text(o.Object, "status", "phase"))
	return phase == corev1.PodSucceeded || phase == corev1.PodFailed
}

// isControlled reports whether a controller makes the object again. Data does not count: a controller would make
// another password, or an empty volume. Only a pod's own claim ends with it. Nor does a namespace count, which the rest needs.
func isControlled(o *object) bool {
	owner := metav1.GetControllerOf(o)
	switch {
	case owner == nil:
		return false
	case slices.Contains([]string{secrets, configMaps, claims, volumes, namespaces}, o.at.Directory):
		return o.at.Directory == claims && owner.Kind == "Pod"
	}
	return isOfOperator(o) || slices.Contains(builtInOwners[o.at.Directory], owner.Kind)
}

// builtInOwners are the kinds for which the controllers of Kubernetes make the objects in a directory.
var builtInOwners = map[string][]string{
	pods:                  {"ReplicaSet", "ReplicationController", "StatefulSet", "DaemonSet", "Job", "Node"},
	"replicasets":         {"Deployment"},
	"controllerrevisions": {"StatefulSet", "DaemonSet"},
	jobs:                  {"CronJob"},
	"resourceclaims":      {"Pod"},
	"workloads":           {"Job"},
	"podgroups":           {"Job"},
}

// isOfOperator reports whether an object with a controller, or that controller, is of a group outside Kubernetes' core.
func isOfOperator(o *object) bool {
	group, _, _ := strings.Cut(metav1.GetControllerOf(o).APIVersion, "/")
	return strings.Contains(group, ".") || o.at.isCustom()
}

// noteControlled names what does not come back by itself in every case.
func (x *extraction) noteControlled(o *object) {
	switch {
	case isOfOperator(o):
		x.notes.add(leftToOperators, o.at)
	case o.at.Directory == jobs:
		x.notes.add(scheduledJobs, o.at)
	}
}

// isAutomatic reports whether Kubernetes makes an object by itself, although it has no owner.
func (x *extraction) isAutomatic(ctx context.Context, o *object) bool {
	name := o.at.Name
	isOfAPI := o.at.Namespace == metav1.NamespaceDefault && name == "kubernetes"
	switch o.at.Directory {
	case namespaces:
		builtIn := []string{metav1.NamespaceDefault, metav1.NamespaceSystem, metav1.NamespacePublic, corev1.NamespaceNodeLease}
		return slices.Contains(builtIn, name)
	case "serviceaccounts":
		return name == "default"
	case configMaps:
		ofAPIServer := []string{"extension-apiserver-authentication", "kube-apiserver-legacy-service-account-token-tracking"}
		return name == "kube-root-ca.crt" || o.at.Namespace == metav1.NamespaceSystem && slices.Contains(ofAPIServer, name)
	case services:
		return isOfAPI
	case endpoints:
		service := x.related(ctx, Location{Directory: services, Namespace: o.at.Namespace, Name: name})
		isManaged := o.GetLabels()["endpoints.kubernetes.io/managed-by"] == "endpoint-controller"
		return isOfAPI || isManaged || len(branch(service, "spec", "selector")) > 0
	case "endpointslices":
		ofKubernetes := []string{"endpointslice-controller.k8s.io", "endpointslicemirroring-controller.k8s.io"}
		return isOfAPI || slices.Contains(ofKubernetes, o.GetLabels()[discoveryv1.LabelManagedBy])
	case pods:
		return o.GetAnnotations()[corev1.MirrorPodAnnotationKey] != ""
	case "priorityclasses":
		return strings.HasPrefix(name, "system-")
	case "servicecidrs":
		return name == "kubernetes"
	case "clustertrustbundles":
		return strings.HasPrefix(text(o.Object, "spec", "signerName"), "kubernetes.io/")
	case apiServices:
		return o.GetLabels()["kube-aggregator.kubernetes.io/automanaged"] != ""
	case "flowschemas", "prioritylevelconfigurations":
		return o.GetAnnotations()["apf.kubernetes.io/autoupdate-spec"] == "true"
	case "roles", "rolebindings", "clusterroles", "clusterrolebindings":
		return o.GetLabels()["kubernetes.io/bootstrapping"] == "rbac-defaults"
	}
	return false
}

// isChangedAccount reports whether a ServiceAccount has settings that a new one lacks.
func isChangedAccount(o *object) bool {
	hasSettings := o.Object["imagePullSecrets"] != nil || o.Object["automountServiceAccountToken"] != nil
	hasMetadata := len(o.GetAnnotations())+len(o.GetLabels()) > 0
	return o.at.Directory == "serviceaccounts" && (hasSettings || hasMetadata)
}
