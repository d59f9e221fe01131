package app

import (
	"context"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/machine/preflight"
)

// PreferNewEtcd gives a configuration whose etcd has yet to start the newest patch release in place of kubeadm's,
// where the rule for defaults allows that. It returns the way back, and false if nothing has changed.
func (p Ports) PreferNewEtcd(c *config.Cluster) (preflight.Fallback, bool) {
	isAllowed := p.Decide(defaults.FixedPatches, defaults.Situation{Origin: defaults.New, IsChosen: c.ChoosesEtcd()}) == defaults.Apply
	if !isAllowed || c.Etcd.Local == nil || c.Running.Etcd != "" || c.NewestEtcdTag() == c.EtcdTag() {
		return preflight.Fallback{}, false
	}
	back := preflight.Fallback{Image: c.EtcdImage(), Take: func() { c.Running.Etcd = "" }}
	c.Running.Etcd = c.NewestEtcdTag()
	return back, true
}

// NewestEtcdInstead returns the newest patch release as a stand-in for a configuration's etcd, because a registry that
// was filled from config images list has no other. It returns false if there is none, or the configuration names a tag.
func (p Ports) NewestEtcdInstead(c *config.Cluster) (preflight.Fallback, bool) {
	newest := *c
	newest.Running.Etcd = c.NewestEtcdTag()
	if p.Program == "kubeadm" || c.Etcd.Local == nil || newest.EtcdTag() == c.EtcdTag() {
		return preflight.Fallback{}, false
	}
	return preflight.Fallback{Image: newest.EtcdImage(), Take: func() { c.Running.Etcd = newest.Running.Etcd }}, true
}

// PresentEtcdInstead returns another patch release of a configuration's etcd that this machine has, as from an older
// bundle. It returns false if the machine has the right one or none, or the configuration names a tag.
func (m *Machine) PresentEtcdInstead(ctx context.Context, c *config.Cluster) (preflight.Fallback, bool) {
	isChosen := c.Etcd.Local == nil || c.Etcd.Local.ImageTag != ""
	if m.Program == "kubeadm" || isChosen || m.HasImage(ctx, c.EtcdImage()) {
		return preflight.Fallback{}, false
	}
	other := *c
	for _, tag := range release.Etcd(c.EtcdTag()).PatchTags() {
		other.Running.Etcd = tag
		if m.HasImage(ctx, other.EtcdImage()) {
			return preflight.Fallback{Image: other.EtcdImage(), Take: func() { c.Running.Etcd = tag }}, true
		}
	}
	return preflight.Fallback{}, false
}

// HasImage reports whether the open runtime says that it has an image.
func (m *Machine) HasImage(ctx context.Context, image string) bool {
	if m.Runtime == nil {
		return false
	}
	found, _ := m.Runtime.ImageExists(ctx, image) // whoever needs the runtime reports that it does not answer
	return found
}

// ObtainImage reports whether the open runtime has an image afterwards or, in a dry run, would try to pull it.
// A failed pull is a warning.
func (m *Machine) ObtainImage(ctx context.Context, image string, policy corev1.PullPolicy, notify func(workflow.Event)) bool {
	switch {
	case m.HasImage(ctx, image):
		return true
	case policy == corev1.PullNever:
		return false
	case m.Files != nil:
		return true
	}
	onlyProgress := func(e workflow.Event) {
		if e.Kind == workflow.Progress {
			notify(e)
		}
	}
	list := []workflow.Phase[preflight.Task]{preflight.ImagesPhase()}
	task := &preflight.Task{Runtime: m.Runtime, Images: []string{image}}
	err := workflow.Run(ctx, list, task, workflow.Options{Notify: onlyProgress, Now: m.Now})
	if err != nil {
		notify(m.Warning("this run goes on without " + image + ": " + textfile.Foreign(WithoutPhase(err).Error())))
	}
	return err == nil
}
