package kube

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hactl/hactl/internal/port/wait"
)

// Verb is a kind of request to an API.
type Verb string

// The verbs.
const (
	Put    Verb = "put"
	Update Verb = "update"
	Delete Verb = "delete"
)

// Change is one change that was not made to the cluster. Objects may be Secrets:
// check the kind before printing them.
type Change struct {
	Verb   Verb   // Put, Update or Delete
	Object Object // after the change; the deleted object for Delete
	Old    Object // before it; nil for a new object
}

// key identifies an object or, in a watch, all objects that have the same values
// in the fields that are set. The names of kinds are unique in the table.
type key struct {
	kind, namespace, name string
}

func keyOf(k kind, obj Object) key {
	return key{k.Kind, obj.GetNamespace(), obj.GetName()}
}

func (k key) includes(object key) bool {
	return k.kind == object.kind && (k.namespace == "" || k.namespace == object.namespace) &&
		(k.name == "" || k.name == object.name)
}

// Overlay is a view of a cluster that keeps changes in memory: later reads see
// them, all other reads go to the base, and the base never changes. If there is
// not a kubeconfig or no server answers, the base counts as empty, so a dry run
// works on a new node.
type Overlay struct {
	base     API
	watchers wait.Hub[key]
	mu       sync.Mutex
	objects  map[key]tree // nil means deleted
	version  int
	changes  []Change
}

// NewOverlay returns an Overlay over base.
func NewOverlay(base API) *Overlay {
	return &Overlay{base: base, objects: map[key]tree{}}
}

// Changes returns the changes in order. A Put or an Update that changes no field
// is not a change.
func (o *Overlay) Changes() []Change {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.changes)
}

// live returns the current object with obj's name, nil if it does not exist. The
// caller holds mu.
func (o *Overlay) live(ctx context.Context, k kind, obj Object) (tree, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if t, ok := o.objects[keyOf(k, obj)]; ok {
		return t, nil
	}
	below := k.empty(obj)
	err := o.base.Get(ctx, below)
	switch {
	case ctx.Err() != nil && err != nil:
		return nil, err
	case apierrors.IsNotFound(err) || noCluster(err):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return encode(k, below)
}

// Set stores the objects exactly as given, including their status. It replaces
// objects with the same names, and is not recorded as a change.
func (o *Overlay) Set(objects ...Object) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, obj := range objects {
		k, err := kindOfNamed(obj)
		if err != nil {
			return err
		}
		t, err := encode(k, obj)
		if err != nil {
			return err
		}
		o.store(keyOf(k, obj), t)
	}
	return nil
}

// store keeps t, which is nil for a deleted object, and sets the metadata that a
// server sets. The caller holds mu.
func (o *Overlay) store(at key, t tree) {
	o.version++
	if t != nil {
		version := fmt.Sprintf("hactl-%d", o.version)
		setMeta(t, "resourceVersion", version)
		if text(t, "uid") == "" {
			setMeta(t, "uid", version)
		}
	}
	o.objects[at] = t
	o.watchers.Notify(func(k key) bool { return k.includes(at) })
}

// Get implements API.
func (o *Overlay) Get(ctx context.Context, obj Object) error {
	return o.withLive(ctx, obj, func(k kind, t tree) error {
		if t == nil {
			return apierrors.NewNotFound(k.groupResource(), obj.GetName())
		}
		return fill(t, obj)
	})
}

// withLive calls f with obj's kind and the current object with its name, nil if
// it does not exist, while it holds mu.
func (o *Overlay) withLive(ctx context.Context, obj Object, f func(kind, tree) error) error {
	k, err := kindOfNamed(obj)
	if err != nil {
		return err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	t, err := o.live(ctx, k, obj)
	if err != nil {
		return err
	}
	return f(k, t)
}

// List implements API.
func (o *Overlay) List(ctx context.Context, list runtime.Object, namespace, selector string) error {
	k, err := kindOfList(list)
	if err != nil {
		return err
	}
	matching, err := labels.Parse(selector)
	if err != nil {
		return apierrors.NewBadRequest("label selector: " + err.Error())
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	// An object whose labels have changed here is in o.objects.
	err = o.base.List(ctx, list, namespace, selector)
	if err != nil && (ctx.Err() != nil || !noCluster(err)) {
		return err
	}
	var items []runtime.Object
	if err == nil {
		if items, err = meta.ExtractList(list); err != nil {
			return err
		}
	}
	items = slices.DeleteFunc(items, func(item runtime.Object) bool {
		_, here := o.objects[keyOf(k, item.(Object))]
		return here
	})
	element := reflect.ValueOf(list).Elem().FieldByName("Items").Type().Elem()
	for at, t := range o.objects {
		if t == nil || at.kind != k.Kind || namespace != "" && at.namespace != namespace || !matching.Matches(labelsOf(t)) {
			continue
		}
		item := reflect.New(element).Interface().(runtime.Object)
		if err := fill(t, item); err != nil {
			return err
		}
		item.GetObjectKind().SetGroupVersionKind(schema.GroupVersionKind{}) // as a server does
		items = append(items, item)
	}
	slices.SortFunc(items, func(a, b runtime.Object) int { return compareKeys(keyOf(k, a.(Object)), keyOf(k, b.(Object))) })
	if err := meta.SetList(list, items); err != nil {
		return err
	}
	list.(metav1.ListInterface).SetResourceVersion(fmt.Sprintf("hactl-%d", o.version))
	return slim(list)
}

// record stores after as the object and records the change. The caller holds mu.
func (o *Overlay) record(verb Verb, k kind, obj Object, old, after tree) error {
	before, err := object(k, old)
	if err != nil {
		return err
	}
	o.store(keyOf(k, obj), after)
	c := Change{Verb: verb, Object: before, Old: before}
	if after != nil {
		if c.Object, err = object(k, after); err != nil {
			return err
		}
	}
	o.changes = append(o.changes, c)
	return nil
}

// Put implements API.
func (o *Overlay) Put(ctx context.Context, obj Object) error {
	return o.write(ctx, Put, obj, func(k kind, old tree) (tree, bool, error) {
		want, err := desired(k, obj)
		if err != nil {
			return nil, false, err
		}
		after, changed := apply(old, want)
		if changed && old != nil && matches(old, want) {
			return old, false, nil // only the owners of fields would change
		}
		return after, changed, nil
	})
}

// Create implements API.
func (o *Overlay) Create(ctx context.Context, obj Object) error {
	return o.write(ctx, Put, obj, func(k kind, old tree) (tree, bool, error) {
		if old != nil {
			return nil, false, apierrors.NewAlreadyExists(k.groupResource(), obj.GetName())
		}
		want, err := desired(k, obj)
		return want, true, err
	})
}

// Update implements API.
func (o *Overlay) Update(ctx context.Context, obj Object) error {
	return o.write(ctx, Update, obj, func(k kind, old tree) (tree, bool, error) { return update(k, old, obj) })
}

// write calls f with the current object, nil if it does not exist, and stores and
// records the result if f reports a change. It fills obj with the result.
func (o *Overlay) write(ctx context.Context, v Verb, obj Object, f func(kind, tree) (tree, bool, error)) error {
	return o.withLive(ctx, obj, func(k kind, old tree) error {
		after, changed, err := f(k, old)
		if err != nil {
			return err
		}
		if changed {
			if err := o.record(v, k, obj, old, after); err != nil {
				return err
			}
		}
		return fill(after, obj)
	})
}

// Delete implements API.
func (o *Overlay) Delete(ctx context.Context, obj Object) error {
	return o.withLive(ctx, obj, func(k kind, old tree) error {
		if old == nil {
			return apierrors.NewNotFound(k.groupResource(), obj.GetName())
		}
		return o.record(Delete, k, obj, old, nil)
	})
}

// Evict implements API. It knows no budgets.
func (o *Overlay) Evict(ctx context.Context, pod *corev1.Pod) error { return o.Delete(ctx, pod) }

// Watch implements API. It sends after changes here and in the base.
func (o *Overlay) Watch(ctx context.Context, obj Object) (<-chan struct{}, error) {
	k, err := kindOf(obj)
	if err != nil {
		return nil, err
	}
	below, err := o.base.Watch(ctx, obj)
	if err != nil {
		return nil, err
	}
	at := keyOf(k, obj)
	changes := o.watchers.Subscribe(ctx, at)
	go func() {
		for range below {
			o.watchers.Notify(func(k key) bool { return k == at })
		}
	}()
	return changes, nil
}

// Raw implements API. It asks the base.
func (o *Overlay) Raw(ctx context.Context, path string) ([]byte, error) {
	return o.base.Raw(ctx, path)
}

func compareKeys(a, b key) int {
	return cmp.Or(cmp.Compare(a.namespace, b.namespace), cmp.Compare(a.name, b.name))
}

func labelsOf(t tree) labels.Set {
	set := labels.Set{}
	for name, value := range child(child(t, "metadata"), "labels") {
		set[name], _ = value.(string)
	}
	return set
}

// update returns live after an Update with obj, and whether Update changed it.
func update(k kind, live tree, obj Object) (tree, bool, error) {
	switch {
	case live == nil:
		return nil, false, apierrors.NewNotFound(k.groupResource(), obj.GetName())
	case obj.GetResourceVersion() == "":
		return nil, false, noVersion(k, obj.GetName())
	case obj.GetResourceVersion() != text(live, "resourceVersion"):
		return nil, false, apierrors.NewConflict(k.groupResource(), obj.GetName(),
			fmt.Errorf("the object has changed since it was read"))
	}
	after, err := desired(k, obj)
	if err != nil {
		return nil, false, err
	}
	if status, ok := live["status"]; ok {
		after["status"] = clone(status)
	}
	for _, name := range []string{"uid", "creationTimestamp", "managedFields", "resourceVersion"} {
		if value, ok := child(live, "metadata")[name]; ok {
			setMeta(after, name, clone(value))
		}
	}
	if approvalOf(obj) == "" {
		return after, !sameSpec(live, after), nil
	}
	given, err := encode(k, obj)
	status, _ := after["status"].(tree)
	if status == nil {
		status = tree{}
	}
	status["conditions"] = child(given, "status")["conditions"]
	after["spec"], after["status"] = clone(live["spec"]), status
	return after, true, err
}
