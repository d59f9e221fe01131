package identity

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/internal/port/kube"
)

const (
	// registryName is the ConfigMap in which the approver records the machine of each node.
	// The Node's annotation is no proof: the permission to patch nodes/status can set it.
	registryName = "hactl-node-identities"
	// unboundLimit is how long an entry waits for its Node to appear.
	unboundLimit = 10 * time.Minute
	// pruneInterval is how often the entries of deleted Nodes are removed.
	pruneInterval = time.Hour
)

// entry is the machine of one node.
type entry struct {
	Machine string `json:"machine"`
	// UID is that of the Node. Until that exists, Approved is when the name was assigned.
	UID      types.UID `json:"uid,omitempty"`
	Approved time.Time `json:"approved,omitzero"`
}

// registry has the entries by node name.
type registry struct {
	api     kube.API
	object  *corev1.ConfigMap
	entries map[string]entry
}

// openRegistry reads the registry. The first approver of a cluster creates it from the
// annotations, which are all that is known of the nodes that joined before.
func openRegistry(ctx context.Context, api kube.API) (*registry, error) {
	r := &registry{api: api, entries: map[string]entry{}, object: &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: registryName},
	}}
	err := api.Get(ctx, r.object)
	if apierrors.IsNotFound(err) {
		return r, r.create(ctx)
	}
	for name, text := range r.object.Data {
		var e entry
		if json.Unmarshal([]byte(text), &e) == nil { // a damaged entry proves nothing
			r.entries[name] = e
		}
	}
	return r, err
}

func (r *registry) create(ctx context.Context) error {
	nodes := &kube.NodeMetaList{}
	if err := r.api.List(ctx, nodes, "", ""); err != nil {
		return err
	}
	for _, n := range nodes.Items {
		if machine := n.Annotations[annotation]; len(machine) == 2*sha256.Size {
			r.entries[n.Name] = entry{Machine: machine, UID: n.UID}
		}
	}
	return r.save(ctx)
}

// save writes the entries if they have changed.
func (r *registry) save(ctx context.Context) error {
	next := r.object.DeepCopy()
	next.Data = map[string]string{}
	for name, e := range r.entries {
		text, err := json.Marshal(e)
		if err != nil {
			return err
		}
		next.Data[name] = string(text)
	}
	write := r.api.Update
	if next.ResourceVersion == "" {
		write = r.api.Create
	} else if maps.Equal(next.Data, r.object.Data) {
		return nil
	}
	if err := write(ctx, next); err != nil {
		return err
	}
	r.object = next
	return nil
}

// assign gives a new name to a machine; "" is one that has proved no identity.
func (r *registry) assign(ctx context.Context, name, machine string, now time.Time) error {
	delete(r.entries, name)
	if machine != "" {
		r.entries[name] = entry{Machine: machine, Approved: now.UTC()}
	}
	return r.save(ctx)
}

// owns reports whether a Node belongs to a machine.
func (r *registry) owns(machine string, n *corev1.Node) bool {
	e := r.entries[n.Name]
	return machine != "" && e.Machine == machine && (e.UID == "" || e.UID == n.UID)
}

// bind ties new entries to their Nodes, so that they do not count for a later Node of the
// same name.
func (r *registry) bind(ctx context.Context, now time.Time) error {
	for name, e := range r.entries {
		if e.UID != "" {
			continue
		}
		n, deadline := (&Task{Node: name}).node(), e.Approved.Add(unboundLimit)
		switch err := r.api.Get(ctx, n); {
		case err == nil && n.CreationTimestamp.Time.Before(deadline):
			r.entries[name] = entry{Machine: e.Machine, UID: n.UID}
		case err != nil && !apierrors.IsNotFound(err):
			return err
		case now.After(deadline):
			delete(r.entries, name)
		}
	}
	return r.save(ctx)
}

// prune forgets the Nodes that were deleted.
func (r *registry) prune(ctx context.Context) error {
	nodes := &kube.NodeMetaList{}
	if err := r.api.List(ctx, nodes, "", ""); err != nil {
		return err
	}
	exists := map[types.UID]bool{}
	for _, n := range nodes.Items {
		exists[n.UID] = true
	}
	maps.DeleteFunc(r.entries, func(_ string, e entry) bool { return e.UID != "" && !exists[e.UID] })
	return nil
}

// loadRegistry brings a.machines up to date.
func (a *Approver) loadRegistry(ctx context.Context) (err error) {
	if a.machines, err = openRegistry(ctx, a.API); err != nil {
		return err
	}
	if a.Now().Sub(a.pruned) > pruneInterval {
		if err := a.machines.prune(ctx); err != nil {
			return err
		}
		a.pruned = a.Now()
	}
	return a.machines.bind(ctx, a.Now())
}
