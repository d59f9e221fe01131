package app

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/kube"
	"github.com/hactl/hactl/phases/readdress"
	"github.com/hactl/hactl/phases/rollout"
	"github.com/hactl/hactl/phases/rotateca"
	"github.com/hactl/hactl/phases/shared/nodefiles"
	"github.com/hactl/hactl/phases/shared/report"
	"github.com/hactl/hactl/phases/shared/restart"
	"github.com/hactl/hactl/phases/shared/roster"
	"github.com/hactl/hactl/phases/shared/rotation"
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

// waitsFor is the table of what excludes what. No change waits for itself, so each can be
// continued and rolled back. Signs on this node come first, because they may be why the API is down.
func (c Change) waitsFor() []sign {
	type i = inspection
	var (
		address, migration, tornKeys, manifests sign = (*i).address, (*i).migration, (*i).tornKeys, (*i).manifests
		keys, lostRotation, versions            sign = (*i).keys, (*i).lostRotation, (*i).versions
		planesBehind, nodesBehind               sign = (*i).planesBehind, (*i).nodesBehind
	)
	return map[Change][]sign{
		// These two repair each other: a new version may need another setting, and both bring a
		// node to the latest configuration.
		Upgrade:         {address, migration, tornKeys, keys, lostRotation},
		Reconfiguration: {address, migration, tornKeys, keys, lostRotation},
		// Workers count, because the old CA vouches for the change that they have yet to follow.
		CARotation:       {address, migration, manifests, keys, versions, nodesBehind},
		EncryptionChange: {address, migration, manifests, keys, lostRotation, versions, planesBehind},
		Migration:        {address, manifests, keys, lostRotation, planesBehind},
		// Without its address, a node can finish nothing else. This row needs no API.
		AddressChange: {tornKeys},
	}[c]
}

// MayBegin returns a fault if c has to wait for a change that is in progress. A run that continues
// or rolls back a rotation, a change of encryption or a migration does not ask. For AddressChange,
// api may be nil.
func (m *Machine) MayBegin(ctx context.Context, c Change, api kube.API) error {
	var limits config.Timeouts
	limits.Default()
	i := &inspection{m: m, change: c, store: rotation.Store{API: api, Limit: limits.KubernetesAPI}}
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
}

func (i *inspection) refuse(other, why string, fixes ...string) error {
	return phases.CodeUnsafe.Fault(string(i.change)+" must wait until "+other+" is finished", errors.New(why), fixes...)
}

func (i *inspection) address(ctx context.Context) error {
	c, err := readdress.Unfinished(ctx, i.m.Host)
	if err != nil || !c.New.IsValid() {
		return err
	}
	return i.refuse("the change of address", "it was interrupted on this node", "finish it: hactl node set-address "+c.New.String())
}

func (i *inspection) migration(ctx context.Context) error {
	if !nodefiles.Migrating(ctx, i.m.Host) {
		return nil
	}
	return i.refuse("the migration to etcd", "the data is copied, and the configuration may still name the old datastore",
		"finish it: hactl datastore migrate --to etcd")
}

// ownRotation returns what this node's files say of a CA rotation.
func (i *inspection) ownRotation(ctx context.Context) (rotateca.Local, error) {
	dir := config.DefaultCertsDir
	if c, _ := nodefiles.Cluster(ctx, i.m.Host, ""); c != nil { // a damaged manifest must stay repairable
		dir = c.CertificatesDir
	}
	return rotateca.ReadLocal(ctx, i.m.Host, dir)
}

func (i *inspection) tornKeys(ctx context.Context) error {
	own, err := i.ownRotation(ctx)
	if err != nil || !own.Torn {
		return err
	}
	return i.refuse("this stage of the CA rotation", "it was interrupted while it replaced the keys of this node",
		"run: "+own.Command, "that completes the files even if it then reaches no API server")
}

// lostRotation follows keys, so the cluster has no record.
func (i *inspection) lostRotation(ctx context.Context) error {
	own, err := i.ownRotation(ctx)
	if err != nil || own.Command == "" {
		return err
	}
	return i.refuse("the CA rotation", "this node is in the middle of one, and the cluster has lost its record",
		"see how to continue: hactl certs rotate-ca --status")
}

func (i *inspection) manifests(ctx context.Context) error {
	for _, component := range nodefiles.StaticPods() {
		if restart.Interrupted(ctx, i.m.Host, component) {
			return i.refuse("the upgrade or the change of the configuration", "it was interrupted on this node while it replaced "+component,
				"run that command again")
		}
	}
	return nil
}

// keys finds a CA rotation and a change of encryption, which share one record.
func (i *inspection) keys(ctx context.Context) error { return i.store.Refuse(ctx, string(i.change)) }

func (i *inspection) patient() kube.API { return kube.Patient(i.store.API, i.store.Limit) }

func (i *inspection) versions(ctx context.Context) error {
	pods, err := roster.Pods(ctx, i.patient(), roster.APIServer)
	var tags, list []string
	for _, p := range pods {
		if c := p.Spec.Containers; len(c) > 0 && roster.Tag(c[0].Image) != "" {
			tag := phases.Foreign(roster.Tag(c[0].Image))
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
