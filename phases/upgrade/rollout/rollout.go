package rollout

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates"
)

const (
	objectName = "hactl-rollout"
	objectKey  = "rollout"
	// annotation of a Node is the ID of the configuration that it has. Kubelets can write
	// it, so it is only shown.
	annotation = "hactl.io/configuration"
)

// Rollout is the latest change of the cluster's configuration.
type Rollout struct {
	// ID identifies the configuration, Earlier the one before; "" is that of a cluster
	// whose configuration has never changed.
	ID      string `json:"id"`
	Earlier string `json:"earlier,omitempty"`
	// Nodes are those that the cluster had when it got the current configuration.
	Nodes []string `json:"nodes"`
	// Behind are those of them that did not even have the earlier configuration then.
	Behind []string `json:"behind,omitempty"`
	// Server is the URL at which clients reached the cluster before it got another
	// endpoint, "" if it has none that must still work.
	Server string `json:"server,omitempty"`
	// Older are such URLs from before that: a node that has not followed can still use one.
	Older []string `json:"olderServers,omitempty"`
	// Before is the earlier configuration, as documents of kubeadm.
	Before string `json:"before"`
	// History has configurations from before that one, for nodes that missed several changes.
	History []string `json:"history,omitempty"`
	// Begun are the nodes on which the change began, until the cluster has the configuration.
	// They can have a part of it.
	Begun []string `json:"begun,omitempty"`
}

// Current returns the ID of the configuration that the cluster has.
func (r *Rollout) Current() string {
	if len(r.Begun) > 0 {
		return r.Earlier
	}
	return r.ID
}

// idOf returns what identifies a configuration.
func idOf(c *config.Cluster) (string, error) {
	list, err := settings(c)
	sum := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(list)) {
		fmt.Fprintf(sum, "%s=%q\n", name, list[name])
	}
	return hex.EncodeToString(sum.Sum(nil)[:8]), err
}

func object() *corev1.ConfigMap {
	return &corev1.ConfigMap{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"},
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: objectName},
	}
}

// Read returns the latest change, an empty one if there was none. A kubelet may read it.
func Read(ctx context.Context, api kube.API, limit time.Duration) (*Rollout, error) {
	cm := object()
	err := kube.Retry(ctx, api, limit, kube.Title(cm), func(ctx context.Context) error {
		err := api.Get(ctx, cm)
		if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) { // nobody may read it before it exists
			return nil
		}
		return err
	})
	r := &Rollout{}
	if err != nil {
		return nil, err
	}
	if err := yaml.Unmarshal([]byte(cm.Data[objectKey]), r); err != nil {
		return nil, faults.CodeFailed.Fault(kube.Title(cm)+" cannot be read", nil).With(
			faults.AnyControlPlane.Run("delete it; nodes that still have the earlier configuration are then not known",
				"kubectl -n kube-system delete configmap "+objectName))
	}
	return r, nil
}

// Servers returns all URLs at which nodes may still reach the cluster, but for the present one.
func (r *Rollout) Servers() []string {
	if r.Server == "" {
		return nil
	}
	return append([]string{r.Server}, r.Older...)
}

// Configuration returns the earlier configuration, nil if there was none.
func (r *Rollout) Configuration() (*config.Cluster, error) {
	if r.Before == "" {
		return nil, nil
	}
	return decode("ConfigMap kube-system/"+objectName, r.Before)
}

// Remaining returns those of the nodes that still have an earlier configuration, or a part of one
// that the cluster does not have.
func (r *Rollout) Remaining(nodes []metav1.PartialObjectMetadata) []string {
	var list []string
	for _, n := range nodes {
		if r.ID != "" && (slices.Contains(r.Begun, n.Name) || slices.Contains(r.Nodes, n.Name) && n.Annotations[annotation] != r.Current()) {
			list = append(list, n.Name)
		}
	}
	slices.Sort(list)
	return list
}

// Task is the input of the phases.
type Task struct {
	API   kube.API
	Limit time.Duration
	// Node is the name of this node, Config is what it gets.
	Node   string
	Files  host.Files
	Config *config.Cluster
	// ID was that of the cluster's configuration before Config was read, "" if it had never
	// changed.
	ID string
	// DryRun says that no run begins that could be interrupted.
	DryRun bool
	// From and To are the configurations of a change that begins on this node, and Server
	// is that of Rollout, "" for the present one. To is nil on a node that follows.
	From, To *config.Cluster
	Server   string
	// Forget forgets Rollout.Server.
	Forget bool
	// Unsigned skips SignPhase.
	Unsigned bool
	// Signed is the time up to which signed rollouts are outdated once this node has Config.
	Signed time.Time
}

// RecordPhase records a change before it begins: if it is interrupted, this node is known to have a
// part of it.
func RecordPhase() workflow.Phase[Task] {
	reader := templates.Reader{Name: "hactl:nodes-" + objectName, Namespace: metav1.NamespaceSystem, Resource: "configmaps", Object: objectName}
	return workflow.Phase[Task]{
		Name: "record", Title: "record the change of the configuration", Writes: []string{"ConfigMap kube-system/" + objectName, "Role and RoleBinding kube-system/" + reader.Name},
		Skip: func(t *Task) string {
			switch t.To {
			case nil:
				return "the change began on another node"
			case t.From:
				return "the configuration stays"
			}
			return ""
		},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			now, err := Read(ctx, t.API, t.Limit)
			if err != nil {
				return workflow.Missing, err
			}
			id, err := idOf(t.To)
			return workflow.DoneIf(now.ID == id && (!t.Forget || now.Server == ""), err)
		},
		Apply: func(ctx context.Context, t *Task) error {
			next, err := t.next(ctx)
			if err != nil {
				return err
			}
			cm, err := next.object()
			if err != nil {
				return err
			}
			role, binding := reader.Grant(templates.Group(templates.NodesGroup))
			return kube.PutAll(ctx, t.API, t.Limit, cm, role, binding)
		},
	}
}

// object returns the ConfigMap of a change.
func (r *Rollout) object() (*corev1.ConfigMap, error) {
	data, err := yaml.Marshal(r)
	cm := object()
	cm.Data = map[string]string{objectKey: string(data)}
	return cm, err
}

// StoredPhase comes when the cluster has the configuration that this node gets. From now on, all
// others have to follow, unless it is the one from before an interrupted change.
func StoredPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "stored", Title: "note that the cluster has the configuration", Hidden: true,
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			now, err := Read(ctx, t.API, t.Limit)
			if err != nil || len(now.Begun) == 0 || t.To == nil {
				return workflow.DoneIf(err == nil && !slices.Contains(now.Begun, t.Node), err)
			}
			id, err := idOf(t.To)
			return workflow.DoneIf(id != now.ID && !slices.Contains(now.Begun, t.Node), err)
		},
		Apply: func(ctx context.Context, t *Task) error {
			now, err := Read(ctx, t.API, t.Limit)
			if err != nil {
				return err
			}
			if err := t.store(ctx, now); err != nil {
				return err
			}
			t.ID = now.Current()
			cm, err := now.object()
			if err != nil {
				return err
			}
			return kube.PutAll(ctx, t.API, t.Limit, cm)
		},
	}
}

// store makes r that of a cluster which has the configuration of this node.
func (t *Task) store(ctx context.Context, r *Rollout) error {
	id, err := idOf(cmp.Or(t.To, t.Config))
	if err != nil {
		return err
	}
	before, err := r.Configuration()
	if err != nil {
		return err
	}
	if before != nil && id != r.ID {
		earlier, err := idOf(before)
		if err != nil {
			return err
		}
		if id == earlier {
			r.Begun = slices.DeleteFunc(r.Begun, func(n string) bool { return n == t.Node })
			if len(r.Begun) == 0 { // what came before that is not known any more
				r.ID, r.Before = r.Earlier, ""
			}
			return nil
		}
	}
	nodes := &kube.NodeMetaList{}
	if err := t.API.List(ctx, nodes, "", ""); err != nil {
		return err
	}
	had := r.Nodes
	r.ID, r.Begun, r.Nodes, r.Behind = id, nil, nil, nil
	for _, n := range nodes.Items {
		r.Nodes = append(r.Nodes, n.Name)
		if slices.Contains(had, n.Name) && n.Annotations[annotation] != r.Earlier {
			r.Behind = append(r.Behind, n.Name)
		}
	}
	slices.Sort(r.Nodes)
	slices.Sort(r.Behind)
	return nil
}

// next returns what RecordPhase records.
func (t *Task) next(ctx context.Context) (*Rollout, error) {
	now, err := Read(ctx, t.API, t.Limit)
	if err != nil {
		return nil, err
	}
	r := &Rollout{Earlier: now.Current(), Nodes: now.Nodes, Behind: now.Behind, Server: now.Server, Older: now.Older, Before: now.Before, Begun: now.Begun}
	r.History = now.History
	switch {
	case t.Forget:
		r.Server, r.Older = "", nil
	case t.Server != "" && t.Server != now.Server:
		r.Server, r.Older = t.Server, slices.DeleteFunc(now.Servers(), func(url string) bool { return url == t.Server })
	}
	if r.ID, err = idOf(t.To); err != nil {
		return nil, err
	}
	if len(now.Begun) == 0 { // otherwise the cluster can have a part of that change
		before, err := encode(t.From)
		if err != nil {
			return nil, err
		}
		r.Before, r.History = string(before), now.nextHistory()
	}
	if t.DryRun {
		return r, t.store(ctx, r)
	}
	if !slices.Contains(r.Begun, t.Node) {
		r.Begun = append(r.Begun, t.Node)
	}
	return r, nil
}

// UnchangedPhase refuses to go on if the cluster has had a change that this run does not know. It
// comes before the configuration of an init is stored.
func UnchangedPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "unchanged", Title: "check that the cluster has no later configuration", Hidden: true, Reads: []string{"ConfigMap kube-system/" + objectName},
		Apply: func(ctx context.Context, t *Task) error {
			now, err := Read(ctx, t.API, t.Limit)
			if err != nil || now.ID == t.ID {
				return err
			}
			return faults.CodeUnsafe.Fault("the configuration of the cluster has changed since its init", errors.New("this node's API server did not say so before: it did not answer"),
				"run the same command again: it keeps the changes")
		},
	}
}

// got returns the ID of the configuration that this node gets. That of the latest change may be
// another one by now.
func (t *Task) got() (string, error) {
	if t.To == nil || t.To == t.From {
		return t.ID, nil
	}
	return idOf(t.To)
}

// FollowedPhase notes on this node's Node object that it has the configuration.
func FollowedPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "followed", Title: "note that this node has the configuration", Worker: true, Writes: []string{"Node: annotation " + annotation},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			id, err := t.got()
			if err != nil || id == "" {
				return workflow.DoneIf(true, err)
			}
			n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: t.Node}}
			err = kube.Retry(ctx, t.API, t.Limit, kube.Title(n), func(ctx context.Context) error { return t.API.Get(ctx, n) })
			return workflow.DoneIf(n.Annotations[annotation] == id, err)
		},
		Apply: func(ctx context.Context, t *Task) error {
			id, err := t.got()
			if err != nil {
				return err
			}
			return t.annotate(ctx, id)
		},
	}
}

// annotate updates the Node. A put would remove what hactl has put there before: its identity.
func (t *Task) annotate(ctx context.Context, id string) error {
	return kube.Retry(ctx, t.API, t.Limit, "Node "+t.Node, func(ctx context.Context) error {
		n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: t.Node}}
		if err := t.API.Get(ctx, n); err != nil {
			return err
		}
		metav1.SetMetaDataAnnotation(&n.ObjectMeta, annotation, id)
		return t.API.Update(ctx, n)
	})
}

// Has reports whether a node has the configuration of the cluster, and whether it has the one in
// Before. If both are false, it has an older one. A node that joined later has noted nothing.
// The answer rests on an annotation that others can write, so it must not decide what is changed.
func (r *Rollout) Has(n *corev1.Node) (current, before bool) {
	noted := n.Annotations[annotation]
	current = r.ID == "" || noted == r.Current() || !slices.Contains(r.Nodes, n.Name)
	if len(r.Begun) > 0 {
		return current, current
	}
	return current, !current && (noted == r.Earlier || noted == "") && !slices.Contains(r.Behind, n.Name)
}

// Host returns the name or address in the URL of a server.
func Host(server string) string {
	at, _ := config.ParseHostPort(strings.TrimPrefix(server, "https://"))
	return at.Host
}
