// Package rotation is what changes of the cluster's keys share: the record of their stage,
// and the handover of new keys to the other control planes. Only one runs at a time.
//
// The record orders the stages and never replaces observing: a node checks its own files
// even if it has acknowledged a stage, because a restore may have brought other ones.
package rotation

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/templates"
)

// ConfigMap holds the record, in kube-system. Kubelets and joining nodes can only read it.
const ConfigMap = "hactl-rotation"

const recordKey = "rotation"

// Kind says which keys change.
type Kind string

// The kinds.
const (
	Encryption Kind = "encryption"
	CA         Kind = "ca"
)

// Record is a rotation that has begun and not ended.
type Record struct {
	Kind Kind `json:"kind"`
	// ID is new after Begin and Redirect.
	ID     string   `json:"id"`
	Stages []string `json:"stages"`
	Stage  string   `json:"stage"`
	// Command holds the arguments of hactl that continue the rotation.
	Command []string `json:"command"`
	// Done has the control planes that have acknowledged Stage, with the UIDs of their Nodes.
	Done map[string]types.UID `json:"done,omitempty"`
	// Others are the workers and etcd hosts that a control plane last found short of Stage.
	Others []string `json:"others,omitempty"`
	// Paused says that only the user may decide to run Command.
	Paused bool `json:"paused,omitempty"`
	// Data holds the kind's own facts. Every node can read them.
	Data map[string]string `json:"data,omitempty"`
	Keys *Envelope         `json:"keys,omitempty"`
}

// errMoved is the cause of a fault if another node has changed the stage or ended the rotation.
var errMoved = errors.New("another control plane has changed its stage")

// Store reads and changes the record. Each change refreshes the Record that it is given.
type Store struct {
	API kube.API
	// Limit is how long a request is retried; zero means no limit.
	Limit time.Duration
}

func object() *corev1.ConfigMap {
	return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: ConfigMap}}
}

// Read returns nil if no rotation is under way.
func (s Store) Read(ctx context.Context) (*Record, error) {
	cm := object()
	err := kube.Retry(ctx, s.API, s.Limit, kube.Title(cm), func(ctx context.Context) error {
		err := s.API.Get(ctx, cm)
		if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) { // nodes get the right with the first record
			return nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return decode(cm)
}

func decode(cm *corev1.ConfigMap) (*Record, error) {
	if cm.Data[recordKey] == "" {
		return nil, nil
	}
	r := &Record{}
	if err := json.Unmarshal([]byte(cm.Data[recordKey]), r); err != nil || !slices.Contains(r.Stages, r.Stage) {
		return nil, faults.CodeFailed.Fault(kube.Title(cm)+" does not hold a valid rotation", err,
			"if it was edited, undo that", "if a newer hactl wrote it, use that one")
	}
	return r, nil
}

// swap replaces the record by what next returns, unless it has changed meanwhile: then it
// calls next again. A nil record stands for none.
func (s Store) swap(ctx context.Context, next func(*Record) (*Record, error)) error {
	return kube.Retry(ctx, s.API, s.Limit, kube.Title(object()), func(ctx context.Context) error {
		for {
			if err := s.swapOnce(ctx, next); !apierrors.IsConflict(err) && !apierrors.IsAlreadyExists(err) {
				return err
			}
		}
	})
}

func (s Store) swapOnce(ctx context.Context, next func(*Record) (*Record, error)) error {
	cm, write := object(), s.API.Update
	if err := s.API.Get(ctx, cm); apierrors.IsNotFound(err) {
		write = s.API.Create
	} else if err != nil {
		return err
	}
	r, err := decode(cm)
	if err != nil {
		return err
	}
	if r, err = next(r); err != nil {
		return err
	}
	cm.Data = nil
	if r != nil {
		data, err := json.Marshal(r)
		if err != nil {
			return err
		}
		cm.Data = map[string]string{recordKey: string(data)}
	}
	return write(ctx, cm)
}

// Begin records r in its first stage. It refuses if a rotation is under way.
func (s Store) Begin(ctx context.Context, r *Record) error {
	role, binding := templates.Reader{
		Name: "hactl:nodes-" + ConfigMap, Namespace: metav1.NamespaceSystem, Resource: "configmaps", Object: ConfigMap,
	}.Grant(templates.Group(config.NodeGroup), templates.Group(templates.NodesGroup))
	if err := kube.PutAll(ctx, s.API, s.Limit, role, binding); err != nil {
		return err
	}
	r.ID, r.Stage = rand.Text(), r.Stages[0]
	return s.swap(ctx, func(stored *Record) (*Record, error) {
		if stored == nil {
			return r, nil
		}
		if stored.ID != r.ID {
			return nil, stored.Refusal("another rotation")
		}
		return stored, nil // the answer to an earlier attempt was lost
	})
}

// Update applies change, possibly several times, to the stored record. It returns errMoved if
// that is no longer in the stage of r.
func (s Store) Update(ctx context.Context, r *Record, change func(*Record)) error {
	var changed *Record
	err := s.swap(ctx, func(stored *Record) (*Record, error) {
		switch {
		case r.sameStage(stored):
			change(stored)
		case changed == nil || !changed.sameStage(stored): // otherwise only an answer was lost
			return nil, moved()
		}
		changed = stored
		return stored, nil
	})
	if err == nil {
		*r = *changed
	}
	return err
}

func (r *Record) sameStage(other *Record) bool {
	return other != nil && other.ID == r.ID && other.Stage == r.Stage
}

func moved() error {
	return faults.CodeFailed.Fault("the rotation has moved on while this command ran", errMoved, "see what is next: hactl status")
}
