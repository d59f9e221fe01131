package upgrade

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/etcdupgrade"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/report"
)

const (
	nodeCommand    = "hactl upgrade node"
	kubeletCommand = nodeCommand + " --kubelet --drain"
)

// Hop is the upgrade to one version on the way to the target.
type Hop struct {
	Version string `json:"version"`
	// Etcd and CoreDNS are the tags afterwards, "" for what the upgrade leaves to others.
	Etcd    string `json:"etcd,omitempty"`
	CoreDNS string `json:"coreDNS,omitempty"`
	// Migrations are what hactl changes besides images and manifests.
	Migrations []string `json:"migrations,omitempty"`
	Steps      []Step   `json:"steps"`
	// EtcdRounds is how often the steps upgrade the member of etcd that is furthest behind.
	EtcdRounds int `json:"etcdRounds,omitempty"`
	// Problems must be solved before this hop; Warnings do not stop it.
	Problems []string `json:"problems,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// Report adds findings to the plan, and to the hop with that index if it exists. Each one
// appears once.
func (p *Plan) Report(hop int, findings error) {
	h := &Hop{}
	if hop < len(p.Path) {
		h = &p.Path[hop]
	}
	for _, err := range faults.Findings(findings) {
		text, all, own := err.Error(), &p.Problems, &h.Problems
		if _, warning := errors.AsType[faults.WarningError](err); warning {
			all, own = &p.Warnings, &h.Warnings
		}
		if fault, ok := errors.AsType[*faults.Fault](err); ok {
			text = strings.Join(append([]string{text}, fault.Fix()...), "; ")
		}
		if !slices.Contains(*all, text) {
			*all, *own = append(*all, text), append(*own, text)
		}
	}
}

// walk is a cluster as it will be after the hops that are planned so far.
type walk struct {
	Versions
	plan    *Plan
	cluster *config.Cluster
	etcd    map[string]string // tags by node
	dns     string
	// fixes says that etcd takes later patch releases than kubeadm's.
	fixes bool
}

// chart plans the way from the components that run to the target, and sets the versions that
// etcd and CoreDNS end with.
func (p *Plan) chart(v Versions, c *config.Cluster, start Start, all []Component) {
	w := walk{Versions{slices.Clone(v.Servers), slices.Clone(v.Kubelets)}, p, c, map[string]string{}, "", start.FixesEtcd}
	if i := slices.IndexFunc(w.Servers, func(s Program) bool { return s.Node == start.Node }); i > 0 {
		w.Servers = slices.Concat(v.Servers[i:i+1], v.Servers[:i], v.Servers[i+1:])
	}
	for _, one := range all {
		switch one.Name {
		case roster.Etcd:
			w.etcd[one.Node] = one.Current
		case "CoreDNS":
			w.dns = one.Current
		}
	}
	stops := w.stops()
	for i, version := range stops {
		w.hop(version, stops[min(i+1, len(stops)-1)])
	}
	for i, one := range all {
		switch one.Name {
		case roster.Etcd:
			all[i].New = w.etcd[one.Node]
		case "CoreDNS":
			all[i].New = w.dns
		}
	}
}

// Newest returns the latest version among the API servers, "" if none answers.
func (v Versions) Newest() string {
	newest := ""
	for _, s := range v.Servers {
		if newest == "" || release.Older(newest, s.Version) {
			newest = s.Version
		}
	}
	return newest
}

func earlierMinor(a, b string) bool { return release.Older(config.Minor(a), config.Minor(b)) }

// stops returns the versions on the way. Before a new minor version, the current one is among
// them, because nodes may have to catch up with it.
func (w *walk) stops() []string {
	now, target := w.Newest(), w.cluster.Version
	var list []string
	if earlierMinor(now, target) && !release.TooOld(now) {
		list = append(list, now)
	}
	for _, r := range release.All() {
		if earlierMinor(now, r.Version) && earlierMinor(r.Version, target) {
			list = append(list, r.Version)
		}
	}
	return append(list, target)
}

// hop plans the upgrade to a version, and the kubelets that the next one needs.
func (w *walk) hop(version, next string) {
	h := Hop{Version: version, Steps: []Step{}}
	last := version == next
	findings := w.Judge(version)
	if !last { // the kubelets that it warns of get their steps
		findings = errors.Join(slices.DeleteFunc(faults.Findings(findings), func(err error) bool {
			_, warning := errors.AsType[faults.WarningError](err)
			return warning
		})...)
	}
	emulates := slices.ContainsFunc(w.Servers, func(s Program) bool { return s.Emulated != "" && s.Emulated != config.Minor(s.Version) })
	rises := slices.ContainsFunc(w.Servers, func(s Program) bool { return earlierMinor(s.Version, version) })
	resumes := w.Newest() == canonical(version)
	switch {
	case emulates && !last:
		h.Steps, rises = w.round("hactl upgrade finish", ""), true
	case rises || last:
		h.Steps = w.round("hactl upgrade apply "+version, version)
	}
	if stays := emulates && last; !stays && (rises || resumes) {
		if rises {
			w.raise(&h)
		}
		w.addEtcdRounds(&h, release.Nearest(version))
	}
	w.fixEtcd(version)
	w.arrive(&h, next)
	if len(h.Steps) > 0 || last || findings != nil {
		w.plan.Path = append(w.plan.Path, h)
		w.plan.Steps = append(w.plan.Steps, h.Steps...)
		w.plan.Report(len(w.plan.Path)-1, findings)
	}
}

// round returns the commands for all nodes but those control planes that have a version.
func (w *walk) round(begin, done string) []Step {
	list, planes := []Step{}, map[string]bool{}
	for i, s := range w.Servers {
		if planes[s.Node] = true; i == 0 {
			list = append(list, Step{s.Node, begin})
		} else if s.Version != canonical(done) {
			list = append(list, Step{s.Node, nodeCommand})
		}
	}
	for _, k := range w.Kubelets {
		if !planes[k.Node] {
			list = append(list, Step{k.Node, nodeCommand})
		}
	}
	return list
}

// raise does what a minor upgrade does to etcd and CoreDNS.
func (w *walk) raise(h *Hop) {
	r := release.Nearest(h.Version)
	for _, s := range r.Steps {
		h.Migrations = append(h.Migrations, string(s))
	}
	for _, s := range w.Servers {
		if release.Older(cmp.Or(s.Emulated, s.Version), r.Minor()) {
			w.stepEtcd(s.Node, r)
		}
	}
	if release.Older(w.dns, r.CoreDNS) {
		w.dns = r.CoreDNS
	}
}

// stepEtcd reports whether the member of a node has moved.
func (w *walk) stepEtcd(node string, r release.Release) bool {
	own, exists := w.etcd[node]
	if !exists || w.cluster.Etcd.Local.ImageTag != "" {
		return false
	}
	w.etcd[node] = etcdupgrade.Next(own, etcdupgrade.Goal(r), slices.Collect(maps.Values(w.etcd)))
	if w.fixes && w.etcd[node] != own {
		w.etcd[node] = etcdupgrade.Fixed(own, w.etcd[node])
	}
	return w.etcd[node] != own
}

// fixEtcd gives the members their fixes on the control planes that get a later release.
func (w *walk) fixEtcd(version string) {
	if !w.fixes || !etcdupgrade.RestartsFreely(len(w.etcd)) {
		return
	}
	for _, s := range w.Servers {
		if own, exists := w.etcd[s.Node]; exists && release.Older(s.Version, version) {
			w.etcd[s.Node] = etcdupgrade.Fixed(own, own)
		}
	}
}

// addEtcdRounds adds the commands that give all members the minor version of a release's etcd.
func (w *walk) addEtcdRounds(h *Hop, r release.Release) {
	rounds := map[string]int{}
	for before := -1; before < len(h.Steps); {
		before = len(h.Steps)
		for _, s := range w.Servers {
			if etcdupgrade.Minors(w.etcd[s.Node], r.Etcd) > 0 && w.stepEtcd(s.Node, r) {
				h.Steps = append(h.Steps, Step{s.Node, etcdupgrade.Command})
				rounds[s.Node]++
				h.EtcdRounds = max(h.EtcdRounds, rounds[s.Node])
			}
		}
	}
}

// arrive ends a hop.
func (w *walk) arrive(h *Hop, next string) {
	for i, s := range w.Servers {
		w.Servers[i] = Program{Node: s.Node, Version: h.Version}
		if tag, exists := w.etcd[s.Node]; exists {
			w.etcd[s.Node] = cmp.Or(w.cluster.Etcd.Local.ImageTag, tag)
			h.Etcd = cmp.Or(h.Etcd, w.etcd[s.Node])
		}
	}
	if w.dns != "" {
		w.dns = cmp.Or(w.cluster.DNS.ImageTag, w.dns)
	}
	h.CoreDNS = w.dns
	for i, k := range w.Kubelets {
		if next != h.Version && earlierMinor(k.Version, next) && !kubeletunit.Fits(k.Version, next) {
			h.Steps = append(h.Steps, Step{k.Node, kubeletCommand})
			w.Kubelets[i].Version = h.Version
		}
	}
}

func (h Hop) print(out *report.Printer, number, count int) {
	title := h.Version
	if h.Etcd != "" {
		title += ", etcd " + h.Etcd
	}
	if h.CoreDNS != "" {
		title += ", CoreDNS " + h.CoreDNS
	}
	out.Line("Step %d of %d: Kubernetes %s", number, count, title)
	for _, text := range h.Problems {
		out.Line("  in the way: %s", text)
	}
	for _, text := range h.Warnings {
		out.Line("  note: %s", text)
	}
	for _, text := range h.Migrations {
		out.Line("  hactl will %s", text)
	}
	printSteps(out, h.Steps, h.Version)
	out.Line("")
}

func printSteps(out *report.Printer, steps []Step, version string) {
	for _, s := range merged(steps, func(s *Step) *string { return &s.Node }) {
		if s.Command == kubeletCommand {
			s.Node += ", with kubelet " + version + " installed"
		}
		out.Line("  on %s: %s", s.Node, s.Command)
	}
}

// CameFromEarlierMinor reports whether this control plane got a version by a minor upgrade.
func CameFromEarlierMinor(ctx context.Context, files host.Files, version string) bool {
	var last lastUpgrade
	data, err := files.ReadFile(ctx, lastUpgradeFile)
	return err == nil && yaml.Unmarshal(data, &last) == nil && last.To == version && earlierMinor(last.From, version)
}
