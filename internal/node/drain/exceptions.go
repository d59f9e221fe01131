package drain

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/shell"
)

// Annotation has the exceptions of a workload, of its pods, or of all workloads of a namespace.
const Annotation = "hactl.io/drain"

// exceptions finds those of workloads, and reads each object once.
type exceptions struct {
	api   kube.API
	given []nodeinfo.DrainException
	// metadata has that of owners and namespaces, by path.
	metadata map[string]*metav1.ObjectMeta
}

func newExceptions(api kube.API, c Consent) (*exceptions, error) {
	given, err := nodeinfo.ParseExceptions(c.Exceptions)
	if err != nil {
		return nil, faults.CodeUsage.Fault("--except is not understood", err, "write one such as db/postgres=ignore-budget")
	}
	return &exceptions{api: api, given: given, metadata: map[string]*metav1.ObjectMeta{}}, nil
}

// read returns empty metadata for an object that the API does not show: anyone can name any owner.
func (x *exceptions) read(ctx context.Context, at string) *metav1.ObjectMeta {
	if x.metadata[at] == nil {
		x.metadata[at] = &metav1.ObjectMeta{}
		object, err := get[metav1.PartialObjectMetadata](ctx, x.api, at, nil)
		if err == nil {
			x.metadata[at] = &object.ObjectMeta
		}
	}
	return x.metadata[at]
}

// workloadOf returns what users know a pod by: its Deployment, its CronJob, any other controller, or itself.
func (x *exceptions) workloadOf(ctx context.Context, p *corev1.Pod) nodeinfo.Workload {
	ref := metav1.GetControllerOf(p)
	if ref == nil {
		return nodeinfo.Workload{APIVersion: "v1", Kind: "Pod", Namespace: p.Namespace, Name: p.Name}
	}
	w := workloadAt(p.Namespace, ref)
	above := map[string]string{"ReplicaSet": "Deployment", "Job": "CronJob"}[w.Kind]
	if above == "" {
		return w
	}
	metadata := x.read(ctx, pathOf(w))
	ref = metav1.GetControllerOf(metadata)
	deployment, hashed := strings.CutSuffix(w.Name, "-"+p.Labels[appsv1.DefaultDeploymentUniqueLabelKey])
	switch {
	case ref != nil && ref.Kind == above:
		return workloadAt(p.Namespace, ref)
	case metadata.Name == "" && hashed: // a kubelet may not read the ReplicaSet
		w.Kind, w.Name = above, deployment
	}
	return w
}

// grant adds the exceptions of a workload to it. An annotation that is misspelled allows nothing, and is
// a mistake unless the operator has decided for that workload.
func (x *exceptions) grant(ctx context.Context, w *nodeinfo.Workload, ofPod map[string]string) {
	for _, source := range []struct {
		name        string
		annotations map[string]string
	}{
		{"its namespace", x.read(ctx, inNamespace(w.Namespace)).Annotations},
		{"it", x.read(ctx, pathOf(*w)).Annotations},
		{"its pod", ofPod},
	} {
		allows, err := nodeinfo.ParseAllowance(source.annotations[Annotation])
		if err != nil {
			w.Mistake = cmp.Or(w.Mistake, fmt.Sprintf("%s has the annotation %s, in which %v", source.name, Annotation, err))
		}
		w.Allows = w.Allows.And(allows)
	}
	for _, e := range x.given {
		if e.Matches(*w) {
			w.Allows, w.Mistake = w.Allows.And(e.Allows), ""
		}
	}
}

// unmatched returns the targets of the given exceptions that no pod of the cluster belongs to.
func (x *exceptions) unmatched(ctx context.Context, drains []nodeinfo.Drain) (targets []string, _ error) {
	for _, e := range x.given {
		found := slices.ContainsFunc(drains, func(d nodeinfo.Drain) bool { return slices.ContainsFunc(d.All(), e.Matches) })
		if found {
			continue
		}
		err := each(ctx, x.api, inNamespace(e.Namespace, "pods"), "", func(p *corev1.Pod) bool {
			found = e.Matches(x.workloadOf(ctx, p))
			return !found
		})
		switch {
		case apierrors.IsForbidden(err):
		case err != nil:
			return nil, err
		case !found:
			targets = append(targets, e.Target())
		}
	}
	return targets, nil
}

// Unmatched returns the warning for a target in DrainForecast.Unmatched.
func Unmatched(target string) string {
	return "the exception for " + textfile.Foreign(target) + " matches no pod"
}

// except returns the fix that gives one workload an exception.
func except(w nodeinfo.Workload, more nodeinfo.Allowance) faults.Action {
	resource := strings.ToLower(w.Kind)
	group, _, grouped := strings.Cut(w.APIVersion, "/")
	if grouped && w.Custom {
		resource += "." + group
	}
	// The owner's kind and name are a tenant's text, so they come after the last flag.
	command := shell.Quote("kubectl", "annotate", "--overwrite", "-n", textfile.Foreign(w.Namespace), "--",
		textfile.Foreign(resource+"/"+w.Name), Annotation+"="+string(w.Allows.And(more)))
	return faults.AnyControlPlane.Run("to make an exception for it", command)
}

// exceptFor is except for the drain of a node, whose kubelet would not see an annotation.
func exceptFor(d nodeinfo.Drain, w nodeinfo.Workload, more nodeinfo.Allowance) faults.Action {
	if !d.Partial {
		return except(w, more)
	}
	e := nodeinfo.DrainException{Namespace: w.Namespace, Name: w.Name, Allows: more}
	return faults.Say("to make an exception for it: --except " + shell.Quote(textfile.Foreign(e.String())))
}
