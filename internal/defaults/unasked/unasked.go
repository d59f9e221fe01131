// Package unasked installs the timers that a host gets by default, under the rule of internal/defaults.
package unasked

import (
	"context"
	"errors"
	"path"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// Origin asks who has created the cluster. The rights of a bootstrap token or a kubelet suffice.
func Origin(ctx context.Context, api kube.API) defaults.Origin {
	stored := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: "kubeadm-config"}}
	if api.Get(ctx, stored) != nil {
		return ""
	}
	return defaults.OriginOf(stored.ManagedFields)
}

// State returns what a host has of a default with a timer.
func State(ctx context.Context, h host.Host, d defaults.Default) nodeinfo.DefaultState {
	switch {
	case nodefiles.Any(ctx, h, d.FailedFile()):
		return nodeinfo.DefaultFailed
	case nodefiles.Any(ctx, h, units.Dir+d.Timer):
		if status, err := h.Services().Status(ctx, d.Timer); err == nil && status.Active && status.Enabled {
			return nodeinfo.DefaultPresent
		}
		return nodeinfo.DefaultStopped
	case nodefiles.Any(ctx, h, d.DeclinedFile()):
		return nodeinfo.DefaultDeclined
	}
	return nodeinfo.DefaultMissing
}

// Offer is what Install needs to know of one run. A phase's input embeds it.
type Offer struct {
	// IsDefault says that nobody has asked for the timer, so that its failure is only a warning.
	IsDefault bool
	hasFailed bool
}

// Install completes the phase that installs the timer of a default. The host records a failure for status and for
// the next apply, and forgets that the timer was declined.
func Install[S any](d defaults.Default, p workflow.Phase[S], view func(*S) (host.Host, *Offer)) workflow.Phase[S] {
	install := p
	p.Observe = func(ctx context.Context, s *S) (workflow.State, error) {
		h, offer := view(s)
		if offer.hasFailed {
			return workflow.Done, nil
		}
		state, err := install.Observe(ctx, s)
		if nodefiles.Any(ctx, h, d.FailedFile()) || err != nil && offer.IsDefault {
			return workflow.Missing, nil
		}
		return state, err
	}
	p.Apply = func(ctx context.Context, s *S) error {
		h, offer := view(s)
		err := recorded(ctx, h, d, func() error { return install.Apply(ctx, s) })
		if err == nil || !offer.IsDefault || ctx.Err() != nil {
			return err
		}
		offer.hasFailed = true
		err = errors.Join(err, units.RemoveScheduled(ctx, h, strings.TrimSuffix(d.Timer, ".timer")))
		workflow.Warn(ctx, "this host goes on without "+d.Timer+", as hactl status will say: "+err.Error())
		return nil
	}
	return p
}

func recorded(ctx context.Context, h host.Host, d defaults.Default, install func() error) error {
	if State(ctx, h, d) != nodeinfo.DefaultPresent { // a timer that runs outlasts a change that fails
		if err := mark(ctx, h, d.FailedFile()); err != nil {
			return err
		}
	}
	if err := install(); err != nil {
		return err
	}
	return errors.Join(h.Remove(ctx, d.DeclinedFile()), h.Remove(ctx, d.FailedFile()))
}

func mark(ctx context.Context, h host.Host, file string) error {
	if err := h.Mkdir(ctx, path.Dir(file), 0o755); err != nil {
		return err
	}
	return h.WriteFile(ctx, file, nil, 0o644)
}

// Decline completes the phase with which a user removes the timer of a default, so that it stays off.
func Decline[S any](d defaults.Default, p workflow.Phase[S], view func(*S) host.Host) workflow.Phase[S] {
	remove := p
	p.Observe = func(ctx context.Context, s *S) (workflow.State, error) {
		if h := view(s); !nodefiles.Any(ctx, h, d.DeclinedFile()) || nodefiles.Any(ctx, h, d.FailedFile()) {
			return workflow.Missing, nil
		}
		return remove.Observe(ctx, s)
	}
	p.Apply = func(ctx context.Context, s *S) error {
		h := view(s)
		// The units go first, because that may make the room for the record.
		if err := errors.Join(remove.Apply(ctx, s), h.Remove(ctx, d.FailedFile())); err != nil {
			return err
		}
		return NoteDeclined(ctx, h, d)
	}
	return p
}

// NoteDeclined records that someone has turned a default off on this host.
func NoteDeclined(ctx context.Context, h host.Host, d defaults.Default) error {
	return mark(ctx, h, d.DeclinedFile())
}
