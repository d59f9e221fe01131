package clustertest

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app/cluster/manifest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/addons/chart"
	"github.com/hactl/hactl/phases/health/check"
)

// Release is the revision of a release that is in effect.
type Release struct {
	Version string
	// Values are JSON. The values "fails: helm", "fails: rollout" and "fails: check" make a release
	// fail there, and "daemonSet: true" gives it one.
	Values string
}

func (r Release) fails(where string) bool { return strings.Contains(r.Values, `"fails":"`+where+`"`) }

// Object is an object of a manifest.
type Object struct {
	// Applied is its annotation, and EditedBy the manager who has changed its replicas since.
	Applied, EditedBy string
	// IsUnchanged says that EditedBy has given the replicas the value which they had.
	IsUnchanged bool `json:",omitempty"`
	// Release is the one in kube-system that has adopted it.
	Release string `json:",omitempty"`
}

// InstallRelease adds a release, or a revision of one, as another tool does.
func (w *World) InstallRelease(key string, r Release) {
	labels := maps.Clone(w.Releases[key])
	if labels == nil {
		labels = map[string]string{"name": path.Base(key), "owner": "helm"}
	}
	labels["status"], labels["version"] = chart.Deployed, fmt.Sprint(chart.Release{}.With(labels).Revision+1)
	w.objects[key], w.Releases[key], w.Deployed[key] = true, labels, r
	w.revisions[key+" "+labels["version"]] = revision{r, maps.Clone(labels)}
}

type revision struct {
	Release
	labels map[string]string
}

func (p *process) installChart() error {
	key := p.value("--namespace") + "/" + p.argv[3]
	if p.has("--rollback-to") {
		return p.rollBack(key, p.value("--rollback-to"))
	}
	version, err := chart.VersionOf([]byte(p.m.Disk[p.argv[4]]))
	if err != nil {
		return err
	}
	before, r := chart.Release{}.With(p.Releases[key]), Release{version, string(p.stdin)}
	p.deploy(key, r, chart.ID(p.value("--origin"), p.stdin))
	if !r.fails("helm") && p.awaitPods(p.argv[3]) {
		return nil
	}
	if before.Works {
		err = p.rollBack(key, fmt.Sprint(before.InEffect))
	} else {
		p.Releases[key]["status"] = "failed"
		delete(p.objects, key)
		delete(p.Deployed, key)
	}
	return faults.CodeFailed.Fault("helm cannot deploy the release "+p.argv[3], err)
}

// awaitPods reports whether the pods of a workload or a release run within five minutes.
func (p *process) awaitPods(name string) bool {
	isLate := func() bool { return p.Unscheduled[p.value("--namespace")+"/"+name+"-0"] != "" }
	for waited := time.Duration(0); isLate() && waited < 5*time.Minute; waited += time.Second {
		p.sleep(time.Second)
	}
	return !isLate()
}

// unscheduledPods is kubectl get pods, for those without a node.
func (p *process) unscheduledPods() (lines string) {
	for _, pod := range slices.Sorted(maps.Keys(p.Unscheduled)) {
		if path.Dir(pod) == p.value("--namespace") {
			lines += path.Base(pod) + " " + p.Unscheduled[pod] + "\n"
		}
	}
	return lines
}

// deploy adds a revision that is hactl's if it has an ID.
func (p *process) deploy(key string, r Release, id string) {
	p.InstallRelease(key, r)
	labels := p.Releases[key]
	labels[chart.IDLabel], labels[chart.RevisionLabel] = id, ""
	if id != "" {
		labels[chart.RevisionLabel] = labels["version"]
	}
	p.revisions[key+" "+labels["version"]] = revision{r, maps.Clone(labels)}
	for _, m := range p.Machines {
		if r.fails("check") {
			m.Breaks, p.brokenBy = check.Service, key
		} else if p.brokenBy == key {
			m.Breaks = ""
		}
	}
}

func (p *process) rollBack(key, number string) error {
	earlier, exists := p.revisions[key+" "+number]
	if !exists {
		return refusal("the release has no revision " + number)
	}
	id := ""
	if (chart.Release{}).With(earlier.labels).Own {
		id = earlier.labels[chart.IDLabel]
	}
	p.deploy(key, earlier.Release, id)
	return nil
}

// awaitNetwork is hactl check pod-network.
func (p *process) awaitNetwork() error {
	for _, r := range p.Deployed {
		if r.fails("rollout") {
			return faults.CodeTimeout.Fault("the pod network is not rolled out", nil)
		}
	}
	return nil
}

func (w *World) listReleases() (table string) {
	for key, labels := range w.Releases {
		var pairs []string
		for name, value := range labels {
			pairs = append(pairs, name+"="+value)
		}
		table += strings.Replace(key, "/", " sh.helm.release.v1.", 1) + " helm.sh/release.v1 1 5m " + strings.Join(pairs, ",") + "\n"
	}
	return table
}

// storedRevision is kubectl get secret, for the revision in effect.
func (p *process) storedRevision() string {
	name := strings.TrimPrefix(strings.TrimSuffix(p.argv[3], path.Ext(p.argv[3])), "sh.helm.release.v1.")
	r, objects := p.Deployed[p.value("--namespace")+"/"+name], ""
	if strings.Contains(r.Values, `"daemonSet":true`) {
		objects = "{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: agent}}"
	}
	var packed bytes.Buffer
	packer := gzip.NewWriter(&packed)
	fmt.Fprintf(packer, `{"chart": {"metadata": {"name": %q, "version": %q}}, "config": %s, "manifest": %q}`, name, r.Version, r.Values, "---\n"+objects)
	_ = packer.Close() // a buffer takes everything
	return base64.StdEncoding.EncodeToString([]byte(base64.StdEncoding.EncodeToString(packed.Bytes())))
}

// manifest is kubectl get and kubectl apply for the objects on standard input.
func (p *process) manifest() (out string, ok bool) {
	dryRun, changes := p.has("--dry-run=server"), p.has("apply") && !p.has("--dry-run=server")
	if changes {
		p.record()
	}
	for documents := json.NewDecoder(bytes.NewReader(p.stdin)); documents.More(); {
		var o metav1.PartialObjectMetadata
		if documents.Decode(&o) != nil {
			return "", false
		}
		if o.Kind == "Namespace" || strings.HasPrefix(o.Kind, "Cluster") {
			o.Namespace = ""
		}
		key := o.Kind + " " + path.Join(o.Namespace, o.Name)
		have, exists := p.Objects[key]
		switch {
		case changes && have.EditedBy != "" && !p.has("--force-conflicts"):
			return "", false
		case changes:
			p.objects[key], p.Objects[key] = true, Object{Applied: o.Annotations[manifest.Annotation]}
		case exists && p.has("json"):
			isEdited := have.EditedBy != "" && !have.IsUnchanged && !dryRun
			out += fmt.Sprintf(`{"apiVersion": %q, "kind": %q, "metadata": {"name": %q, "namespace": %q}, "spec": {"edited": %t}}`,
				o.APIVersion, o.Kind, o.Name, o.Namespace, isEdited)
		case exists:
			o.Labels, o.Annotations = nil, map[string]string{manifest.Annotation: have.Applied}
			if have.Release != "" {
				o.Annotations["meta.helm.sh/release-namespace"] = metav1.NamespaceSystem
				o.Annotations["meta.helm.sh/release-name"] = have.Release
			}
			if have.EditedBy != "" && !dryRun {
				o.ManagedFields = []metav1.ManagedFieldsEntry{{Manager: have.EditedBy, FieldsV1: metav1.NewFieldsV1(`{"f:spec": {"f:replicas": {}}}`)}}
			}
			out += fmt.Sprintf("%q %q [%s] ", o.APIVersion, o.Kind, encode(o.ObjectMeta))
		}
	}
	return out, p.serves(p.m)
}
