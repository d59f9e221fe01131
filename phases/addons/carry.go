package addons

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/templates"
	"github.com/hactl/hactl/templates/patch"
)

// objects returns those of all addons that the configuration has.
func (t *Task) objects(ctx context.Context) ([]kube.Object, error) {
	quiet := *t
	quiet.corefileTold = true
	var all []kube.Object
	for _, name := range t.enabled() {
		build := quiet.kubeProxy
		if name == CoreDNS {
			build = quiet.coreDNS
		}
		objs, err := build(ctx)
		if err != nil {
			return nil, err
		}
		all = append(all, objs...)
	}
	return all, nil
}

// Workloads returns the Deployment and the DaemonSet that the task would write, for Task.Bases.
func Workloads(ctx context.Context, t *Task) (map[string][]byte, error) {
	base := *t
	base.asFound = true
	objs, err := base.objects(ctx)
	found := map[string][]byte{}
	for _, o := range objs {
		if isWorkload(o) && err == nil {
			found[kube.Title(o)], err = editable(o)
		}
	}
	return found, err
}

// Edits returns the manual changes of the addons, by the titles of their objects.
func Edits(ctx context.Context, t *Task) (map[string][]patch.Edit, error) {
	objs, err := t.objects(ctx)
	if err != nil {
		return nil, err
	}
	c, err := t.carry(ctx, objs)
	return c.edits, err
}

func isWorkload(o kube.Object) bool {
	switch o.(type) {
	case *appsv1.Deployment, *appsv1.DaemonSet:
		return true
	}
	return false
}

// editable returns what users can change of a workload, in JSON.
func editable(o kube.Object) ([]byte, error) {
	var part struct {
		Metadata metav1.ObjectMeta `json:"metadata"`
		Spec     json.RawMessage   `json:"spec"`
	}
	data, err := json.Marshal(o)
	if err == nil {
		err = json.Unmarshal(data, &part)
	}
	if err != nil {
		return nil, err
	}
	part.Metadata = metav1.ObjectMeta{Labels: o.GetLabels(), Annotations: o.GetAnnotations()}
	return json.Marshal(part)
}

// carried is how to write objects without losing manual changes.
type carried struct {
	// put have no such changes.
	put []kube.Object
	// update are workloads with them. To put these would make hactl the owner of the users'
	// fields, and its next put would remove them.
	update []kube.Object
	edits  map[string][]patch.Edit
}

func (t *Task) carry(ctx context.Context, objs []kube.Object) (carried, error) {
	if t.Bases == nil {
		return carried{put: objs}, nil
	}
	c := carried{edits: map[string][]patch.Edit{}}
	for _, want := range objs {
		live := want.DeepCopyObject().(kube.Object)
		err := kube.Patient(t.API, t.Limit).Get(ctx, live)
		missing := apierrors.IsNotFound(err)
		if err != nil && !missing {
			return c, err
		}
		var edits []patch.Edit
		switch cm, isConfig := live.(*corev1.ConfigMap); {
		case isConfig && (missing || templates.Signed(cm) || t.NewSettings): // no pod starts without it; nobody has edited it
			err = nil
		case isWorkload(want) && !missing:
			edits, err = c.merge(t.Bases[kube.Title(want)], live, want)
		default: // it does not depend on the version, so it stays as a whole
			var same bool
			if same, err = kube.MatchAll(ctx, t.API, t.Limit, want); !same {
				edits = []patch.Edit{{Field: "the whole object"}}
			}
		}
		if err != nil {
			return c, fmt.Errorf("compare %s: %w", kube.Title(want), err)
		}
		if c.edits[kube.Title(want)] = edits; len(edits) == 0 {
			c.put = append(c.put, want)
		}
	}
	return c, nil
}

// merge returns the manual changes of a workload, and notes its update if it needs one.
func (c *carried) merge(bases [][]byte, live, want kube.Object) ([]patch.Edit, error) {
	now, nowErr := editable(live)
	next, err := editable(want)
	if err := errors.Join(nowErr, err); err != nil {
		return nil, err
	}
	if len(bases) == 0 { // the previous configuration did not have the addon
		bases = [][]byte{next}
	}
	merged, edits, err := patch.Merge(bases, now, next)
	if err != nil || len(edits) == 0 {
		return nil, err
	}
	updated := live.DeepCopyObject().(kube.Object)
	updated.SetLabels(nil)
	updated.SetAnnotations(nil)
	switch o := updated.(type) {
	case *appsv1.Deployment:
		o.Spec = appsv1.DeploymentSpec{}
	case *appsv1.DaemonSet:
		o.Spec = appsv1.DaemonSetSpec{}
	}
	if err := json.Unmarshal(merged, updated); err != nil {
		return nil, err
	}
	if !equality.Semantic.DeepEqual(live, updated) {
		c.update = append(c.update, updated)
	}
	return edits, nil
}

// write writes the objects of an addon.
func (t *Task) write(ctx context.Context, objs []kube.Object) error {
	var c carried
	err := kube.Retry(ctx, t.API, t.Limit, "the addon", func(ctx context.Context) (err error) {
		if c, err = t.carry(ctx, objs); err == nil && t.Overwrite {
			c.update, err = t.overwritten(ctx, objs)
		}
		if err == nil {
			err = t.followVersion(ctx, c)
		}
		for _, o := range c.update {
			if err == nil {
				err = t.API.Update(ctx, o)
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	return t.put(ctx, c.put)
}

// overwritten returns the workloads as a dry run shows them. A server's put would keep the
// elements that others have added to lists, such as mounts and ports.
func (t *Task) overwritten(ctx context.Context, objs []kube.Object) (list []kube.Object, err error) {
	dry := kube.NewOverlay(t.API)
	for _, o := range objs {
		if isWorkload(o) {
			err = errors.Join(err, dry.Put(ctx, o.DeepCopyObject().(kube.Object)))
		}
	}
	for _, c := range dry.Changes() {
		if c.Old != nil {
			c.Object.SetResourceVersion(c.Old.GetResourceVersion())
			c.Object.SetManagedFields(c.Old.GetManagedFields())
			list = append(list, c.Object)
		}
	}
	return list, err
}
