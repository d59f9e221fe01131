package recreate

import (
	"context"
	"fmt"
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
)

// serverFinalizers are added by Kubernetes itself.
var serverFinalizers = []string{
	"orphan", "foregroundDeletion", "kubernetes.io/pvc-protection", "kubernetes.io/pv-protection", batchv1.JobTrackingFinalizer,
	"service.kubernetes.io/load-balancer-cleanup", "customresourcecleanup.apiextensions.k8s.io", "resource.kubernetes.io/delete-protection",
}

// clean removes what servers have set. That includes the owners: their UIDs will be new, so the garbage collector
// would delete the object.
func (x *extraction) clean(ctx context.Context, o *object) {
	x.cleanKind(ctx, o)
	metadata := branch(o.Object, "metadata")
	drop(metadata, "uid", "resourceVersion", "generation", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds",
		"managedFields", "ownerReferences", "selfLink")
	dropItems(metadata, "finalizers", func(name string) bool { return slices.Contains(serverFinalizers, name) })
	dropEmpty(metadata, "labels", "annotations")
	if !o.at.isCustom() {
		drop(o.Object, "status")
	}
}

func (x *extraction) cleanKind(ctx context.Context, o *object) {
	spec := branch(o.Object, "spec")
	annotations := branch(o.Object, "metadata", "annotations")
	switch o.at.Directory {
	case namespaces:
		drop(branch(o.Object, "metadata", "labels"), corev1.LabelMetadataName)
		dropItems(spec, "finalizers", func(name string) bool { return name == string(corev1.FinalizerKubernetes) })
		dropEmpty(o.Object, "spec")
	case services:
		x.cleanService(o)
	case pods:
		cleanPod(o)
	case jobs:
		cleanJob(o)
		x.notes.add(startedJobs, o.at)
	case secrets:
		x.cleanToken(o)
	case claims:
		x.cleanClaim(ctx, o)
	case volumes:
		drop(annotations, boundByController)
		drop(branch(spec, "claimRef"), "uid", "resourceVersion") // it stays reserved for a claim of that name
	case "deployments", "replicasets":
		drop(annotations, "deployment.kubernetes.io/revision")
	case "daemonsets":
		drop(annotations, "deprecated.daemonset.template.generation")
	case "statefulsets":
		for _, claim := range branches(spec, "volumeClaimTemplates") {
			drop(claim, "status")
		}
	case "clusterroles":
		if o.Object["aggregationRule"] != nil {
			drop(o.Object, "rules")
		}
	}
}

// isChosen reports whether a client has set the field at a path of managedFields. What the API server allocates, and
// what the scheduler binds, has no manager.
func (o *object) isChosen(path ...string) bool {
	return slices.ContainsFunc(branches(o.Object, "metadata", "managedFields"), func(entry tree) bool {
		return branch(branch(entry, "fieldsV1"), path...) != nil
	})
}

// cleanService removes the addresses and ports that were allocated, which another Service may have by now.
func (x *extraction) cleanService(o *object) {
	spec := branch(o.Object, "spec")
	hasOwnAddress := o.isChosen("f:spec", "f:clusterIP") || o.isChosen("f:spec", "f:clusterIPs")
	if text(spec, "clusterIP") != corev1.ClusterIPNone && !hasOwnAddress {
		drop(spec, "clusterIP", "clusterIPs")
	}
	if !o.isChosen("f:spec", "f:healthCheckNodePort") {
		drop(spec, "healthCheckNodePort")
	}
	hasNewPort := false
	for _, port := range branches(spec, "ports") {
		key := fmt.Sprintf(`k:{"port":%d,"protocol":%q}`, field[int64](port, "port"), text(port, "protocol"))
		if port["nodePort"] != nil && !o.isChosen("f:spec", "f:ports", key, "f:nodePort") {
			drop(port, "nodePort")
			hasNewPort = true
		}
	}
	if hasNewPort {
		x.notes.add(newNodePorts, o.at)
	}
}

// cleanPod removes what admission and the scheduler have added, and what cannot be set at creation.
func cleanPod(o *object) {
	spec := branch(o.Object, "spec")
	drop(spec, "ephemeralContainers", "priority", "preemptionPolicy", "overhead")
	if !o.isChosen("f:spec", "f:nodeName") {
		drop(spec, "nodeName")
	}
	isToken := func(volume tree) bool { return strings.HasPrefix(text(volume, "name"), "kube-api-access-") }
	dropItems(spec, "volumes", isToken)
	for _, container := range append(branches(spec, "initContainers"), branches(spec, "containers")...) {
		dropItems(container, "volumeMounts", isToken)
	}
}

// cleanJob removes the selector and the labels that were made of the Job's UID and name.
func cleanJob(o *object) {
	spec := branch(o.Object, "spec")
	if field[bool](spec, "manualSelector") {
		return
	}
	drop(spec, "selector")
	for _, metadata := range []tree{branch(o.Object, "metadata"), branch(spec, "template", "metadata")} {
		drop(branch(metadata, "labels"), batchv1.ControllerUidLabel, batchv1.JobNameLabel, "controller-uid", "job-name")
		dropEmpty(metadata, "labels")
	}
}

// cleanToken empties the token of a ServiceAccount, which is valid only for the UIDs of the account and the Secret.
func (x *extraction) cleanToken(o *object) {
	if text(o.Object, "type") != string(corev1.SecretTypeServiceAccountToken) {
		return
	}
	drop(branch(o.Object, "metadata", "annotations"), corev1.ServiceAccountUIDKey)
	drop(branch(o.Object, "metadata", "labels"), "kubernetes.io/legacy-token-last-used", "kubernetes.io/legacy-token-invalid-since")
	drop(branch(o.Object, "data"), corev1.ServiceAccountTokenKey, corev1.ServiceAccountRootCAKey, corev1.ServiceAccountNamespaceKey)
	dropEmpty(o.Object, "data")
	x.notes.add(newTokens, o.at)
}

const boundByController = "pv.kubernetes.io/bound-by-controller"

// cleanClaim unbinds a claim. It keeps the name of a volume that outlasts its claim, so that the application waits for
// its data instead of starting without it.
func (x *extraction) cleanClaim(ctx context.Context, o *object) {
	spec := branch(o.Object, "spec")
	drop(branch(o.Object, "metadata", "annotations"), "pv.kubernetes.io/bind-completed", boundByController,
		"volume.kubernetes.io/selected-node", "volume.kubernetes.io/storage-provisioner", "volume.beta.kubernetes.io/storage-provisioner")
	at := Location{Directory: volumes, Name: text(spec, "volumeName")}
	if at.Name == "" {
		return
	}
	volume := x.related(ctx, at)
	isProvisioned := text(volume, "metadata", "annotations", "pv.kubernetes.io/provisioned-by") != ""
	endsWithClaim := text(volume, "spec", "persistentVolumeReclaimPolicy") == string(corev1.PersistentVolumeReclaimDelete)
	if isProvisioned && endsWithClaim && x.selected[at] == 0 {
		drop(spec, "volumeName")
		x.notes.add(newVolumes, o.at)
		return
	}
	x.notes.add(keptVolumes, o.at)
}
