package rotateca

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

// The fields of the record's Data.
const (
	planField = "plan"
	keysField = "keys"
	// switchedField is when all control planes had changed their signer.
	switchedField = "switched"
	// beganField is when the rotation began.
	beganField = "began"
	// delegatedField is when aggregated API servers could read the new front-proxy-ca.
	delegatedField = "delegated"
	// uploadField is the version of the uploaded certificates before the rotation.
	uploadField = "upload"
)

const (
	// annotation of a Node says which stage it has reached. It only tells when to probe.
	annotation = "hactl.io/ca-rotation"
	// mirrorKey holds the record in an external etcd, whose hosts have no kubeconfig. They report
	// their stages in the keys below it.
	mirrorKey = "/hactl/ca-rotation"
)

func (t *Task) timestamp() string { return t.Now().UTC().Format(time.RFC3339) }

// timeOf returns the time in a field of the record, zero if it has none.
func (t *Task) timeOf(field string) time.Time {
	at, _ := time.Parse(time.RFC3339, t.record.Data[field])
	return at
}

// retry calls try until it succeeds.
func retry(ctx context.Context, limit time.Duration, what string, try func(context.Context) error) error {
	succeeds := wait.Succeeds(what, try, nil)
	succeeds.Remote = true
	return wait.For(ctx, limit, succeeds)
}

// connect opens the API with the host's current credentials.
func (t *Task) connect(ctx context.Context) error {
	if t.Member != nil {
		return nil
	}
	return retry(ctx, startLimit, "an API server is ready", func(ctx context.Context) error {
		api := t.Connect(ctx)
		t.api = kube.Patient(api, wait.Outage)
		return kube.Probe(ctx, api, wait.Busy).Err
	})
}

func (t *Task) withEtcd(ctx context.Context, do func(context.Context, etcd.Store) error) error {
	store, hangUp, err := t.ExternalEtcd(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = hangUp() }()
	return retry(ctx, wait.Outage, "etcd answers for "+mirrorKey, func(ctx context.Context) error { return do(ctx, store) })
}

func (t *Task) readEtcd(ctx context.Context, key string) (value []byte, err error) {
	err = t.withEtcd(ctx, func(ctx context.Context, s etcd.Store) (err error) {
		value, _, err = s.Read(ctx, key)
		return err
	})
	return value, err
}

func (t *Task) writeEtcd(ctx context.Context, key string, value []byte) error {
	return t.withEtcd(ctx, func(ctx context.Context, s etcd.Store) error {
		_, err := s.Write(ctx, key, value)
		return err
	})
}

func (t *Task) readRecord(ctx context.Context) (err error) {
	if t.Member != nil {
		var data []byte
		if data, err = t.readEtcd(ctx, mirrorKey); len(data) > 0 {
			err = json.Unmarshal(data, &t.record)
		}
	} else if err = t.connect(ctx); err == nil {
		t.record, err = t.store().Read(ctx)
	}
	if err != nil || t.record == nil {
		return err
	}
	if t.record.Kind != rotation.CA {
		return t.record.Refusal("a CA rotation")
	}
	if t.plan, err = parsePlan(t.record.Data[planField]); err != nil || t.stage().onward() == nil {
		return faults.CodeFailed.Fault("the record of the rotation is not valid", err,
			"delete ConfigMap kube-system/"+rotation.ConfigMap+", and run the same command on the control plane that is furthest")
	}
	if t.Member == nil {
		return nil
	}
	return t.fetchBridge(ctx)
}

// hasEtcdHosts reports whether this control plane leads etcd hosts through the rotation.
func (t *Task) hasEtcdHosts() bool {
	return t.Plane != nil && t.ExternalEtcd != nil && t.plan.has(EtcdCA)
}

func (t *Task) mirror(ctx context.Context) error {
	if !t.hasEtcdHosts() {
		return nil
	}
	data, err := json.Marshal(t.record)
	if err != nil {
		return err
	}
	return t.writeEtcd(ctx, mirrorKey, data)
}

func (t *Task) receipt() string { return t.plan.id + "/" + t.record.Stage }

func (t *Task) node() *corev1.Node { return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: t.Name}} }

func acknowledge(ctx context.Context, t *Task) error {
	if err := t.settleSecrets(ctx); err != nil {
		return err
	}
	switch {
	case t.Plane != nil:
		if err := t.updateClusterInfo(ctx); err != nil {
			return err
		}
		if err := t.annotate(ctx, t.receipt()); err != nil { // it outlasts a lost record
			return err
		}
		return t.store().Acknowledge(ctx, t.record, t.Name)
	case t.Member != nil:
		if err := t.publishBridge(ctx); err != nil {
			return err
		}
		return t.writeEtcd(ctx, mirrorKey+"/"+t.Name, []byte(t.receipt()))
	}
	return t.annotate(ctx, t.receipt())
}

func (t *Task) annotate(ctx context.Context, receipt string) error {
	return edit(ctx, t.api, t.node, func(n *corev1.Node) error {
		metav1.SetMetaDataAnnotation(&n.ObjectMeta, annotation, receipt)
		return nil
	})
}

// settleSecrets removes the keys that the host no longer needs.
func (t *Task) settleSecrets(ctx context.Context) error {
	if t.stage() == trust && t.Plane != nil {
		return nil // other hosts may still need the key file
	}
	if err := t.Host.Remove(ctx, t.file(nodefiles.RotationKey)); err != nil || !t.stage().final() {
		return err
	}
	if err := t.Host.Remove(ctx, t.file(nodefiles.SignerCert)); err != nil {
		return err
	}
	t.state.Secrets = nil
	return t.saveState(ctx)
}

// pending returns the control planes, and the etcd hosts and workers, that have not reported the stage.
func (t *Task) pending(ctx context.Context) (planes, others []string, err error) {
	if planes, err = t.store().Pending(ctx, t.record); err != nil {
		return nil, nil, err
	}
	if others, err = t.pendingEtcdHosts(ctx); err != nil || !t.plan.affectsPods() {
		return planes, others, err
	}
	nodes := &kube.NodeMetaList{}
	err = t.api.List(ctx, nodes, "", "!"+config.ControlPlaneRole)
	for _, n := range nodes.Items {
		joined := !t.timeOf(beganField).IsZero() && n.CreationTimestamp.After(t.timeOf(beganField)) // it was given both CAs
		if receipt := n.Annotations[annotation]; receipt != t.receipt() && (joined || !t.untouched(receipt)) {
			others = append(others, n.Name)
		}
	}
	return planes, others, err
}

// untouched reports whether a host has nothing to roll back. One on which hactl cannot run must
// not block the way back.
func (t *Task) untouched(receipt string) bool {
	return t.stage() == withdraw && !strings.HasPrefix(receipt, t.plan.id)
}

func (t *Task) pendingEtcdHosts(ctx context.Context) (names []string, err error) {
	if !t.hasEtcdHosts() {
		return nil, nil
	}
	members, err := t.members(ctx)
	for _, m := range members {
		receipt, err := t.readEtcd(ctx, mirrorKey+"/"+m.Name)
		if err != nil {
			return nil, err
		}
		if string(receipt) != t.receipt() && !t.untouched(string(receipt)) {
			names = append(names, textfile.Foreign(m.Title()))
		}
	}
	slices.Sort(names)
	return names, err
}

func (t *Task) members(ctx context.Context) (list []etcd.Member, err error) {
	err = retry(ctx, wait.Outage, "etcd lists its members", func(ctx context.Context) (err error) {
		list, err = t.Plane.Members(ctx)
		return err
	})
	return list, err
}
