package app

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases/certs/rotateca"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// Change is a change of the cluster that takes several commands, or can be left half done.
type Change string

// The changes, as messages name them.
const (
	Upgrade Change = "an upgrade"
	// Reconfiguration is apply, endpoint set, node refresh, and diff with --adopt or --drop.
	Reconfiguration  Change = "a change of the configuration"
	CARotation       Change = "a CA rotation"
	EncryptionChange Change = "a change of encryption at rest"
	Migration        Change = "a migration to etcd"
	AddressChange    Change = "a change of address"
)

// sign returns a fault if it finds a change in progress.
type sign func(*inspection, context.Context) error

// op returns the change as the table of state names it.
func (c Change) op() state.Op {
	return map[Change]state.Op{
		Upgrade: state.Upgrade, Reconfiguration: state.Reconfiguration, CARotation: state.CARotation,
		EncryptionChange: state.Encryption, Migration: state.Migration, AddressChange: state.AddressChange,
	}[c]
}

// waitsFor lists what a change looks for. The marks on this node come first, because they may be why the API is
// down. The other signs are questions to the cluster.
func (c Change) waitsFor() []sign {
	type i = inspection
	var (
		marks, keys, lostRotation           sign = (*i).marks, (*i).keys, (*i).lostRotation
		versions, planesBehind, nodesBehind sign = (*i).versions, (*i).planesBehind, (*i).nodesBehind
	)
	return map[Change][]sign{
		Upgrade:         {marks, keys, lostRotation},
		Reconfiguration: {marks, keys, lostRotation},
		// Workers count, because the old CA vouches for the change that they have yet to follow.
		CARotation:       {marks, keys, versions, nodesBehind},
		EncryptionChange: {marks, keys, lostRotation, versions, planesBehind},
		Migration:        {marks, keys, lostRotation, planesBehind},
		// Without its address, a node can finish nothing else. This row needs no API.
		AddressChange: {marks},
	}[c]
}

// MayBegin returns a fault if c has to wait for a change that is in progress. A run that continues
// or rolls back a rotation, a change of encryption or a migration does not ask. For AddressChange,
// api may be nil.
func (m *Machine) MayBegin(ctx context.Context, c Change, api kube.API) error {
	var limits config.Timeouts
	limits.Default()
	i := &inspection{m: m, change: c, store: rotation.Store{API: api, Limit: limits.KubernetesAPI}}
	i.certDir = config.DefaultCertsDir
	if own, _ := nodefiles.Cluster(ctx, m.Host, ""); own != nil { // a damaged manifest must stay repairable
		i.certDir = own.CertificatesDir
	}
	i.blocking = slices.DeleteFunc(state.Unfinished(ctx, m.Host, i.certDir), func(p state.Pending) bool {
		return !slices.Contains(p.Blocks, c.op())
	})
	for _, find := range c.waitsFor() {
		// A user who may not read this node's files cannot change them either.
		if err := find(i, ctx); err != nil && !errors.Is(err, fs.ErrPermission) {
			return err
		}
	}
	return nil
}

// inspection is one run of MayBegin.
type inspection struct {
	m      *Machine
	change Change
	store  rotation.Store

	certDir string
	// blocking are the operations on this node that the change waits for.
	blocking state.List
}

func (i *inspection) refuse(other, why string, fixes ...string) error {
	return faults.CodeUnsafe.Fault(string(i.change)+" must wait until "+other+" is finished", errors.New(why), fixes...)
}

// marks leaves a CA rotation to keys, because the cluster knows better how it continues.
func (i *inspection) marks(ctx context.Context) error {
	for _, p := range i.blocking {
		switch {
		case p.Op == state.ManifestSwap && p.Finish != "": // its own command does without the copy, too
			return faults.CodeUnsafe.Fault(string(i.change)+" must wait until "+p.Title+" is finished", errors.New(p.Mark+" is left of it"),
				"run that command again").With(p.Action().Under("or"))
		case p.Unreadable != "":
			return faults.CodeUnsafe.Fault(string(i.change)+" cannot tell whether "+p.Title+" is finished", errors.New(p.What())).With(p.Action())
		case p.Op == state.KeySwitch:
			own, err := rotateca.ReadLocal(ctx, i.m.Host, i.certDir)
			return cmp.Or(err, i.refuse(p.Title, "it was interrupted while it replaced the keys of this node",
				"run: "+own.Command, "that completes the files even if it then reaches no API server"))
		case p.Op != state.CARotation:
			why := errors.New("it was interrupted on this node, and has left " + p.Mark)
			return faults.CodeUnsafe.Fault(string(i.change)+" must wait until "+p.Title+" is finished", why).With(p.Action())
		}
	}
	return nil
}

// lostRotation follows keys, so the cluster has no record.
func (i *inspection) lostRotation(context.Context) error {
	if i.blocking.Of(state.CARotation) == nil {
		return nil
	}
	return i.refuse("the CA rotation", "this node is in the middle of one, and the cluster has lost its record",
		"see how to continue: hactl certs rotate-ca --status")
}

// keys finds a CA rotation and a change of encryption, which share one record.
func (i *inspection) keys(ctx context.Context) error { return i.store.Refuse(ctx, string(i.change)) }

func (i *inspection) patient() kube.API { return kube.Patient(i.store.API, i.store.Limit) }

func (i *inspection) versions(ctx context.Context) error {
	pods, err := roster.Pods(ctx, i.patient(), roster.APIServer)
	var tags, list []string
	for _, p := range pods {
		if c := p.Spec.Containers; len(c) > 0 && roster.Tag(c[0].Image) != "" {
			tag := textfile.Foreign(roster.Tag(c[0].Image))
			tags, list = append(tags, tag), append(list, p.Spec.NodeName+" runs "+tag)
		}
	}
	if err != nil || len(slices.Compact(tags)) <= 1 {
		return err
	}
	return i.refuse("the upgrade", strings.Join(list, ", "), "finish it on the control planes that are behind: hactl upgrade node")
}

func (i *inspection) planesBehind(ctx context.Context) error {
	return i.behind(ctx, config.ControlPlaneRole)
}

func (i *inspection) nodesBehind(ctx context.Context) error { return i.behind(ctx, "") }

// behind finds a change of the configuration or of the endpoint that has not reached the selected nodes.
func (i *inspection) behind(ctx context.Context, selector string) error {
	latest, err := rollout.Read(ctx, i.store.API, i.store.Limit)
	if err != nil {
		return err
	}
	nodes := &kube.NodeMetaList{}
	if err := i.patient().List(ctx, nodes, metav1.NamespaceNone, selector); err != nil {
		return err
	}
	names := latest.Remaining(nodes.Items)
	if len(names) == 0 {
		return nil
	}
	return i.refuse("the change of the configuration", "it has not reached "+report.Names(names, report.Most), "run there: hactl node refresh")
}

// UnfinishedHints returns further fixes for a command that has ended with an exit code: how to end the operations
// that may be the cause.
func UnfinishedHints(ctx context.Context, files host.Files, command string, code faults.Code, began time.Time) []faults.Action {
	refused := slices.Contains([]faults.Code{faults.CodeUsage, faults.CodePreflight, faults.CodeUnsafe}, code)
	if !refused && code != faults.CodeFailed && code != faults.CodeTimeout {
		return nil
	}
	return state.Hints(ctx, files, state.Failure{Command: command, Began: began, Refused: refused})
}
