// Package running compares the pods that a node's runtime runs with those that some data of the cluster has. It does no
// I/O, and leaves static pods out.
package running

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/nodeinfo"
)

// daemonLabel is on each pod of a DaemonSet; see DaemonSetTemplateGenerationKey in k8s.io/api/extensions/v1beta1.
const daemonLabel = "pod-template-generation"

// Command prints what Parse reads. It needs neither hactl nor an API.
func Command() []string { return []string{"crictl", "pods", "--state", "ready", "--output", "json"} }

// Pod is a pod as a runtime knows it.
type Pod struct {
	// ID identifies its sandbox.
	ID          string
	Metadata    struct{ Name, Namespace, UID string }
	Labels      map[string]string
	Annotations map[string]string
}

var sandboxID = regexp.MustCompile(`^[0-9A-Za-z][0-9A-Za-z_.-]*$`)

// Parse returns the pods in the output of Command that have come from an API server.
func Parse(output []byte) ([]Pod, error) {
	var list struct{ Items []Pod }
	if err := json.Unmarshal(output, &list); err != nil {
		return nil, fmt.Errorf("read the runtime's list of pods: %w", err)
	}
	pods := slices.DeleteFunc(list.Items, func(p Pod) bool { return p.Annotations["kubernetes.io/config.source"] != "api" })
	for _, p := range pods {
		if !sandboxID.MatchString(p.ID) {
			return nil, fmt.Errorf("the runtime lists a pod with the ID %.80q", p.ID)
		}
	}
	return pods, nil
}

// ServesOthers reports whether applications need a pod in order to end or to go on, and a second copy of it does no harm.
// That holds for the cluster's DNS, and for the DaemonSets of kube-system, whose pods no other node can get.
func (p Pod) ServesOthers() bool {
	return p.Metadata.Namespace == metav1.NamespaceSystem && (p.hasLabel(daemonLabel) || p.Labels["k8s-app"] == "kube-dns")
}

func (p Pod) hasLabel(key string) bool {
	_, has := p.Labels[key]
	return has
}

// hasUniqueName reports whether a controller has drawn the name of a pod, so that no successor gets it.
func (p Pod) hasUniqueName() bool {
	isGenerated := slices.ContainsFunc([]string{appsv1.DefaultDeploymentUniqueLabelKey, daemonLabel, batchv1.JobNameLabel}, p.hasLabel)
	return isGenerated && !p.hasLabel(appsv1.StatefulSetPodNameLabel)
}

// Data is what one or more inventories say. The zero value has no Node.
type Data struct {
	// pods has the UIDs on each Node, and unreadable the names of the pods whose Node is not known.
	pods       map[string]map[string]bool
	unreadable map[string]bool
}

// Add makes the Nodes and pods of an inventory count, too.
func (d *Data) Add(inventory nodeinfo.Inventory) {
	if d.pods == nil {
		d.pods = map[string]map[string]bool{}
		d.unreadable = map[string]bool{}
	}
	for node, uids := range inventory.Nodes {
		if d.pods[node] == nil {
			d.pods[node] = map[string]bool{}
		}
		for _, uid := range uids {
			d.pods[node][uid] = true
		}
	}
	for _, name := range inventory.Unreadable {
		d.unreadable[name] = true
	}
}

// HasNode reports whether the data has a Node.
func (d *Data) HasNode(name string) bool { return d.pods[name] != nil }

// Strays returns those pods of a node that the data does not have there. Of a pod that cannot be read, the data shows
// only the name, so that pod is a stray unless its name is unique.
func (d *Data) Strays(node string, pods []Pod) []Pod {
	return slices.DeleteFunc(slices.Clone(pods), func(p Pod) bool {
		isNamed := d.unreadable[p.Metadata.Namespace+"/"+p.Metadata.Name] && p.hasUniqueName()
		return d.pods[node][p.Metadata.UID] || d.HasNode(node) && isNamed
	})
}
