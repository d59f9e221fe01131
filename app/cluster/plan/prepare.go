package plan

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/addons/podnetwork"
)

// preparer adds the stages that come before any change to the cluster. It refuses new hosts that cannot work.
type preparer struct {
	*builder
	// cluster is the configuration that the new hosts get their software for.
	cluster  *config.Cluster
	newNodes []spec.Host
}

// prepare gives all hosts hactl and their files, and new hosts the software for the cluster.
func (b *builder) prepare(cluster *config.Cluster, newNodes []spec.Host) {
	p := &preparer{builder: b, cluster: cluster, newNodes: newNodes}
	p.checkJoinable()
	p.checkFitness()
	p.checkRanges()
	p.checkPodRanges()
	p.checkCNIFiles()
	p.checkFamilies()
	p.warnOfPublicNodes()
	p.checkVirtualNetwork()
	p.tryNetwork()
	p.Preliminary = len(p.Stages)
	var list []step.Task
	for _, h := range p.Present(view.AllRoles...) {
		list = append(list, p.prepareHost(h))
	}
	p.add(step.Stage{Name: "prepare", Pace: step.Parallel, Prepares: true}, list...)
}

// isNew reports whether a host has yet to get the software for its role.
func (p *preparer) isNew(h spec.Host) bool {
	switch {
	case slices.ContainsFunc(p.newNodes, func(node spec.Host) bool { return node.Name == h.Name }):
		return true
	case h.Role == spec.Etcd:
		return p.Facts(h).Role == nodeinfo.None
	case h.Role == spec.LoadBalancer:
		return !p.Facts(h).LoadBalancer.Installed
	}
	return false
}

// newHosts returns the new nodes, etcd hosts and load balancers.
func (p *preparer) newHosts() []spec.Host { return where(p.Present(view.AllRoles...), p.isNew) }

func (p *preparer) prepareHost(h spec.Host) step.Task {
	steps := append(p.install(h), p.writeFiles(h)...)
	if p.isNew(h) {
		steps = slices.Concat(steps, p.setUp(h, p.cluster), p.pullPodNetwork(h))
		return task(h, "new host", p.aheadOfCreation(h, steps)...)
	}
	if changes := p.harmlessSettings(h); changes != "" {
		configure := p.configureHost(h, p.Spec.Settings(h)).Changing(p.changesOfHost(h)...)
		return task(h, "the file changes "+changes, append(steps, configure)...)
	}
	return task(h, "hactl or a file is outdated", steps...)
}

// aheadOfCreation completes the preparation of a control plane that joins a new cluster, which runs while
// the first control plane is created. Only the host's checks must have passed before that.
func (p *preparer) aheadOfCreation(h spec.Host, steps []step.Step) []step.Step {
	createsCluster := p.Intent == view.Converge && p.State.Cluster == nil
	isFurtherPlane := h.Role == spec.ControlPlane && h.Name != p.lead.Name
	if !createsCluster || !isFurtherPlane || p.Spec.FromBundle {
		return steps
	}
	at := slices.IndexFunc(steps, func(s step.Step) bool { return s.Has(step.InstallsSoftware) })
	checks := command(h, steps[at].Command...).does(step.Reads).With("--dry-run").Reading(steps[at].Input).Titled("check the host")
	checks.Gate = true
	steps = slices.Insert(steps, at, checks)
	c := p.Spec.Init(h)
	if c.Node.PullPolicy == corev1.PullNever {
		return steps
	}
	pull := hactl(h, "config", "images", "pull", "--config", "-").does(step.PullsImages).As(step.Pull)
	return append(steps, pull.Reading(p.encoded(kubeadm.EncodeInit(c))))
}

// pullPodNetwork gives a new node the pod network's images, together. If its kubelet pulled them, a slow or refused pull
// would only show as a node that is not Ready.
func (p *preparer) pullPodNetwork(h spec.Host) []step.Step {
	node := p.Spec.Registration(h)
	isWaived := node.PullPolicy == corev1.PullNever || slices.ContainsFunc(node.IgnorePreflight, func(check string) bool {
		return strings.EqualFold(check, "ImagePull") || strings.EqualFold(check, "all")
	})
	if h.Role.IsNode() && p.Spec.PodNetwork != "" && p.Spec.FromBundle {
		p.noteUnbundledFlannel(h)
		p.noteUnbundledController(h)
	}
	parts := p.networkParts()
	if !h.Role.IsNode() || p.Spec.FromBundle || isWaived || len(parts) == 0 {
		return nil
	}
	pull := hactl(h, "config", "images", "pull").does(step.PullsImages).Titled("pull the pod network")
	for i, part := range parts {
		running, _ := p.Now().PartOfNetwork(part)
		version := p.Spec.Versions[part.Name()]
		pull = pull.With("--image=" + cmp.Or(running, podnetwork.ImageOf(part, p.cluster, version)))
		// The command takes a fallback for its first image, which is flannel's.
		if fallback := part.Software.Fallback(); i == 0 && running == "" && version == "" && fallback != "" {
			pull = pull.With("--fallback=" + podnetwork.ImageOf(part, p.cluster, fallback))
		}
	}
	if node.CRISocket != "" {
		pull = pull.With("--cri-socket", node.CRISocket)
	}
	return []step.Step{pull}
}

// noteUnbundledFlannel warns of a new node whose bundle has another flannel than the cluster.
func (p *preparer) noteUnbundledFlannel(h spec.Host) {
	image, bundled := p.Now().Flannel, p.Spec.Bundled[release.Flannel]
	isBundled := slices.Contains(bundled, podnetwork.VersionOf(image)) || slices.Contains(p.Spec.Software.Images, image)
	if image != "" && len(bundled) > 0 && !isBundled {
		p.note("%s must pull %s, which the bundle lacks; if it is offline, make a new bundle, or set software: {flannel: %s}",
			h.Name, textfile.Foreign(image), bundled[len(bundled)-1])
	}
}

// harmlessSettings names the changes of a host in service, if none of them can affect its pods. It
// also reports what cannot change.
func (p *preparer) harmlessSettings(h spec.Host) string {
	f := p.Facts(h)
	switch fault := f.SettingsFault; {
	case fault != nil && slices.Contains([]faults.Code{faults.CodeUsage, faults.CodePreflight, faults.CodeUnsafe}, fault.Code()):
		p.refusals.Add(h.Name, fault)
	case fault != nil:
		p.skip("the settings of "+h.Name+" are not known", fault.Error(), fault.Fixes.Texts()...)
	case f.Settings != nil:
		for _, note := range f.Settings.Notes[:min(len(f.Settings.Notes), report.Most)] {
			p.note("%s: %s", h.Name, textfile.Foreign(note))
		}
		if dir := p.Spec.Settings(h).PatchesDir; f.Settings.OldPatches {
			p.skip(h.Name+" has other patches than those in "+dir, "a joined node keeps its patches",
				"on one node after the other: "+advice.On(h.Name, "hactl upgrade node --patches "+dir))
		}
		if !f.Settings.Disruptive {
			return changesOf(f)
		}
	}
	return ""
}
