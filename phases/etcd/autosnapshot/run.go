package autosnapshot

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// recordName is the ConfigMap in kube-system with an Entry for each node.
	recordName = "hactl-snapshots"
	// answerLimit is how long an API server may take to answer before a node goes on
	// without the record.
	answerLimit = 5 * time.Second
	// shares is into how many parts a period is divided: the node whose snapshot is the
	// oldest saves in the first, the others follow if it does not.
	shares = 4
	// Skew is how far the clocks of nodes may differ.
	Skew = 5 * time.Minute
	// forgotten is after how many periods without a snapshot a node counts as removed.
	forgotten = 10
)

// Entry is a node with its latest snapshot. Time is zero if there is none yet.
type Entry struct {
	// Since is when the node first took part.
	Since time.Time `json:"since"`
	Time  time.Time `json:"time"`
	Name  string    `json:"name"`
	// Every is the time between two snapshots of the cluster.
	Every time.Duration `json:"every"`
	// Verified is when the node last rehearsed a restore, and Problem what was wrong, "" if
	// nothing was.
	Verified time.Time `json:"verified,omitzero"`
	Problem  string    `json:"problem,omitempty"`
	// Proven is the file of the node's latest snapshot that a rehearsal has restored.
	Proven string `json:"proven,omitempty"`
	// Keyless says that the node saves keyless snapshots, of which it keeps Keep. Hindrance is why it has not saved the last
	// one that was due.
	Keyless   bool   `json:"keyless,omitempty"`
	Keep      int    `json:"keep,omitempty"`
	Hindrance string `json:"hindrance,omitempty"`
}

// Hindrance is why a run saves no snapshot, although nothing has failed.
type Hindrance struct {
	Reason string
	// IsBrief says that it ends by itself, so that it is not recorded.
	IsBrief bool
}

func (h *Hindrance) Error() string { return "no snapshot is saved, because " + h.Reason }

// Record has the latest snapshot of each node, by its name.
type Record map[string]Entry

// OfKind returns the keyless entries, or the others. Each kind takes turns among itself, so that a keyless snapshot
// never stands in for one that the user has scheduled.
func (r Record) OfKind(keyless bool) Record {
	same := Record{}
	for node, e := range r {
		if e.Keyless == keyless {
			same[node] = e
		}
	}
	return same
}

func (r Record) forget(nodes []string) {
	maps.DeleteFunc(r, func(node string, _ Entry) bool { return slices.Contains(nodes, node) })
}

// ReadRecord returns the record of the cluster. It is empty if there is none.
func ReadRecord(ctx context.Context, api kube.API) (Record, error) {
	_, r, err := read(ctx, api)
	return r, err
}

func read(ctx context.Context, api kube.API) (*corev1.ConfigMap, Record, error) {
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	cm := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: recordName}}
	if err := api.Get(ctx, cm); err != nil && !apierrors.IsNotFound(err) {
		return nil, Record{}, fmt.Errorf("read ConfigMap %s: %w", recordName, err)
	}
	return cm, decodeRecord(cm), nil
}

func decodeRecord(cm *corev1.ConfigMap) Record {
	r := Record{}
	for node, text := range cm.Data {
		var e Entry
		if json.Unmarshal([]byte(text), &e) == nil {
			r[node] = e
		}
	}
	return r
}

// Latest returns the latest snapshot and its node, "" if there is none. It ignores those of
// a node whose clock was wrong.
func (r Record) Latest(now time.Time) (node string, e Entry) {
	return r.latest(now, func(e Entry) time.Time { return e.Time })
}

// LatestVerified is Latest for the rehearsals of a restore.
func (r Record) LatestVerified(now time.Time) (node string, e Entry) {
	return r.latest(now, func(e Entry) time.Time { return e.Verified })
}

func (r Record) latest(now time.Time, at func(Entry) time.Time) (node string, e Entry) {
	for name, other := range r {
		if at(other).After(at(e)) && at(other).Before(now.Add(Skew)) {
			node, e = name, other
		}
	}
	return node, e
}

// unproven reports whether the node has to verify the snapshot that it saves now: if the
// latest rehearsal, or its own, has failed or is so many periods old.
func (r Record) unproven(node string, now time.Time, every time.Duration, periods int) bool {
	_, latest := r.LatestVerified(now)
	return r[node].Problem != "" || latest.Problem != "" ||
		now.Truncate(every).Sub(latest.Verified.Truncate(every)) >= time.Duration(periods)*every
}

// Due reports whether a node has to save a snapshot now: if no node has done so in this
// period, and those whose turn is earlier have had time for it.
func (r Record) Due(node string, now time.Time, every time.Duration) bool {
	period, earlier := now.Truncate(every), 0
	if _, latest := r.Latest(now); !latest.Time.Before(period) {
		return false
	}
	for _, e := range r {
		if e.Time.Before(r[node].Time) {
			earlier++
		}
	}
	return now.Sub(period) >= every/shares*time.Duration(min(earlier, shares-1))
}

// Run is the input of RunPhases.
type Run struct {
	// API has the record; nil on a host without Kubernetes.
	API  kube.API
	Node string
	// Own is the latest snapshot on this node. Its Every is set.
	Own Entry
	// IsUrgent says that the node saves and verifies a snapshot even if it is not its turn.
	IsUrgent bool
	// Save saves a snapshot. The run goes on after a *Hindrance.
	Save func(context.Context) (at time.Time, name string, err error)
	// Verify rehearses a restore of that snapshot, and returns what is wrong with it, "" if
	// nothing is. It is called for every so many snapshots of the cluster; nil means never.
	// Its error says why there was no rehearsal, which is no fault of the snapshot.
	Verify      func(context.Context) (problem string, err error)
	VerifyEvery int
	Now         func() time.Time

	// Saved says that this run has saved a snapshot.
	Saved    bool
	recorded Entry
	gone     []string // nodes in the record
	due      bool
	unproven bool
}

// RunPhases saves a snapshot if it is this node's turn. Without an API server, each node
// saves one in each period.
func RunPhases() []workflow.Phase[Run] {
	return []workflow.Phase[Run]{
		{Name: "turn", Title: "find out whether this node has to save a snapshot", Apply: func(ctx context.Context, r *Run) (err error) {
			record, now := Record{}, r.Now()
			if r.API != nil {
				if record, err = ReadRecord(ctx, r.API); err != nil {
					workflow.Warn(ctx, "this node does not wait for others: "+textfile.Foreign(err.Error()))
				}
			}
			r.gone = removedNodes(ctx, r.API, r.Node, record)
			record.forget(r.gone)
			record = record.OfKind(r.Own.Keyless)
			r.recorded = record[r.Node]
			if r.Own.Since = r.recorded.Since; r.Own.Since.IsZero() {
				r.Own.Since = now.UTC()
			}
			r.Own.Verified, r.Own.Problem, r.Own.Proven = r.recorded.Verified, r.recorded.Problem, r.recorded.Proven
			record[r.Node] = r.Own
			r.due = r.IsUrgent || record.Due(r.Node, now, r.Own.Every)
			r.Own.Hindrance = r.recorded.Hindrance
			if r.unproven = record.unproven(r.Node, now, r.Own.Every, r.VerifyEvery); r.API == nil || err != nil {
				// Nothing says when the latest rehearsal was.
				periods := r.Own.Every * time.Duration(max(r.VerifyEvery, 1))
				r.unproven = r.Own.Time.IsZero() || now.Truncate(periods).Equal(now.Truncate(r.Own.Every))
			}
			return nil
		}},
		{
			Name: "save", Title: "save a snapshot",
			Skip: func(r *Run) string {
				if r.due {
					return ""
				}
				return "another one is recent enough, or it is another node's turn"
			},
			Apply: func(ctx context.Context, r *Run) error {
				at, name, err := r.Save(ctx)
				r.Own.Hindrance = ""
				if hindrance, isHindered := errors.AsType[*Hindrance](err); isHindered {
					if !hindrance.IsBrief {
						r.Own.Hindrance = hindrance.Reason
					}
					workflow.Warn(ctx, hindrance.Error())
					return nil
				}
				r.Own.Time = at
				r.Own.Name = name
				r.Saved = err == nil
				return err
			},
		},
		{
			Name: "verify", Title: "rehearse a restore of it",
			Skip: func(r *Run) string {
				if r.Saved && (r.unproven || r.IsUrgent) && r.Verify != nil {
					return ""
				}
				return "there is no snapshot to verify now"
			},
			Apply: func(ctx context.Context, r *Run) error {
				problem, err := r.Verify(ctx)
				if ctx.Err() != nil {
					return context.Cause(ctx)
				}
				if err != nil {
					workflow.Warn(ctx, "no restore is rehearsed: "+textfile.Foreign(err.Error()))
					return nil
				}
				r.Own.Verified, r.Own.Problem = r.Now().UTC(), textfile.Foreign(problem)
				if problem == "" {
					r.Own.Proven = path.Base(r.Own.Name)
				}
				return nil
			},
		},
		{
			Name: "record", Title: "record the snapshot in the cluster", Writes: []string{"ConfigMap kube-system/" + recordName},
			Skip: func(r *Run) string {
				if r.API == nil || r.isRecorded() {
					return "nothing to record"
				}
				return ""
			},
			Apply: func(ctx context.Context, r *Run) error {
				if err := change(ctx, r.API, r.Now(), func(all Record) {
					all.forget(r.gone)
					all[r.Node] = r.Own
				}); err != nil {
					workflow.Warn(ctx, "the next run records the snapshot: "+textfile.Foreign(err.Error()))
				}
				return nil
			},
		},
	}
}

func (r *Run) isRecorded() bool {
	own, recorded := r.Own, r.recorded
	hasSameTimes := own.Time.Equal(recorded.Time) && own.Since.Equal(recorded.Since)
	hasSameSchedule := own.Every == recorded.Every && own.Keep == recorded.Keep
	return hasSameTimes && hasSameSchedule && own.Hindrance == recorded.Hindrance
}

// removedNodes returns the nodes of a record that have left the cluster, maybe with its only snapshots.
// It returns none if that is not known.
func removedNodes(ctx context.Context, api kube.API, own string, record Record) []string {
	if len(record) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	var planes corev1.NodeList
	exists := func(name string) bool {
		return slices.ContainsFunc(planes.Items, func(n corev1.Node) bool { return n.Name == name })
	}
	if err := api.List(ctx, &planes, "", config.ControlPlaneRole); err != nil || !exists(own) {
		return nil
	}
	return slices.DeleteFunc(slices.Collect(maps.Keys(record)), exists)
}

// change edits the record, which other nodes may do at the same time, and removes the
// nodes that save no snapshots any more.
func change(ctx context.Context, api kube.API, now time.Time, edit func(Record)) error {
	for {
		cm, r, err := read(ctx, api)
		if err != nil {
			return err
		}
		maps.DeleteFunc(r, func(_ string, e Entry) bool {
			return now.Sub(e.Time) > forgotten*e.Every && now.Sub(e.Since) > forgotten*e.Every
		})
		edit(r)
		cm.Data = map[string]string{}
		for name, e := range r {
			data, err := json.Marshal(e)
			if err != nil {
				return err
			}
			cm.Data[name] = string(data)
		}
		if cm.ResourceVersion == "" {
			err = api.Put(ctx, cm)
		} else {
			err = api.Update(ctx, cm)
		}
		if !apierrors.IsConflict(err) {
			return err
		}
	}
}
