package bundle

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/faults"
)

const (
	// hostDir is the hosts' mirror while a plan runs.
	hostDir = "/var/lib/hactl/bundle"
	// imageList has the images that a node got last. The planner compares it like any file, and
	// so notices a new image even if nothing else changes.
	imageList = "/var/lib/hactl/images.txt"
)

// Redirect makes the plans for a description take their software from where Supply puts it.
func (b *Bundle) Redirect(s *spec.Spec) error {
	s.Software.Mirror, s.FromBundle = hostDir, true
	s.BundleLacksPolicies = b.lacksController(s)
	s.BundledVersions = b.otherDefaults()
	s.Bundled = b.releases(s)
	for _, c := range s.Charts {
		stored, has := b.Charts[c.Origin()]
		if !has {
			return faults.CodePreflight.Fault(s.Place(&c)+": the bundle lacks this chart", nil, "make a new one from this file: hactl cluster bundle FILE")
		}
		s.Software.Images = append(s.Software.Images, stored.Images...)
	}
	for _, role := range []spec.Role{spec.ControlPlane, spec.Worker} {
		n, err := b.needs(s, Demand{Role: role, From: s.Cluster.Version})
		if err != nil {
			return err
		}
		list := []byte(strings.Join(n.images, "\n") + "\n")
		s.Files = append(s.Files, spec.File{To: imageList, Role: role, Content: list, SHA256: fmt.Sprintf("%x", sha256.Sum256(list))})
	}
	return nil
}

// Supply adds the stages that bring each host what the plan needs there, and that remove the files
// at the end. It returns what the bundle lacks for all hosts together.
func (b *Bundle) Supply(p *step.Plan, s *spec.Spec, state *view.State) error {
	load := step.Stage{Name: "load", Pace: step.Parallel}
	clean := step.Stage{Name: "clean up", Pace: step.Parallel, OnFailure: step.CleanUp}
	users, from := softwareUsers(p), presentVersion(s, state)
	fixed := fixesOf(p)
	shared := map[Demand][]step.Part{}
	var problems failure.List
	for _, h := range s.Present(spec.ControlPlane, spec.Worker, spec.Etcd) {
		d, uses := users[h.Name]
		if !uses {
			continue
		}
		d.Role, d.Arch, d.From = h.Role, state.Hosts[h.Name].Arch, from
		d.fixes = fixed[h.Name]
		if shared[d] == nil {
			parts, err := b.parts(s, d)
			problems.Add(h.Name, err)
			shared[d] = parts
		}
		steps := []step.Step{plan.NewLoad(h, hostDir, shared[d])}
		remove := plan.NewCommand(h, step.WritesFiles, "rm", "-rf", hostDir)
		if d.fixes.etcd != "" { // it gets nothing else, and a fix fails no run
			steps[0].Optional, remove.Optional = true, true
		}
		if h.Role.IsNode() && !d.New && !d.OnlyHelm { // otherwise that is part of node prepare
			steps = append(steps, plan.NewCommand(h, step.PullsImages, "hactl", "node", "prepare", "phase", "images",
				"--kubernetes-version", s.Cluster.Version, "--mirror", hostDir))
		}
		load.Tasks = append(load.Tasks, step.Task{Host: h.Name, Role: h.Role, Reason: "it needs software", Steps: steps})
		clean.Tasks = append(clean.Tasks, step.Task{
			Host: h.Name, Role: h.Role, Reason: "it has files of the bundle",
			Steps: []step.Step{remove},
		})
	}
	if len(load.Tasks) > 0 {
		if first := &p.Stages[p.Preliminary]; first.Prepares { // a worker that fails does not stop other joins
			first.OnFailure = step.SpareWorkers
		}
		p.Stages = slices.Concat(p.Stages[:p.Preliminary], []step.Stage{load}, p.Stages[p.Preliminary:], []step.Stage{clean})
	}
	return problems.Err()
}

// softwareUsers returns the hosts that need something, each with New, OnlyHelm and OnlyImages.
func softwareUsers(p *step.Plan) map[string]Demand {
	users := map[string]Demand{}
	for _, stage := range p.Stages {
		for _, t := range stage.Tasks {
			for _, s := range t.Steps {
				d, known := users[s.Host]
				switch {
				case s.Has(step.InstallsSoftware):
					users[s.Host] = Demand{New: true}
				case s.Path == imageList && (!known || d.OnlyImages):
					users[s.Host] = Demand{OnlyImages: true}
				case s.Has(step.NeedsRelease), s.Path == imageList, s.Has(step.NeedsHelm) && d.OnlyImages:
					users[s.Host] = Demand{New: d.New}
				case s.Has(step.NeedsHelm) && !known:
					users[s.Host] = Demand{OnlyHelm: true}
				}
			}
		}
	}
	return users
}

func presentVersion(s *spec.Spec, state *view.State) (version string) {
	if c := state.Cluster; c != nil && c.Config != nil {
		return c.Config.Version
	}
	for _, h := range s.Hosts { // the survivors of a recovery
		if f := state.Hosts[h.Name]; h.Role == spec.ControlPlane && f.Joined() {
			version = cmp.Or(version, f.APIServerVersion)
		}
	}
	return cmp.Or(version, s.Cluster.Version)
}
