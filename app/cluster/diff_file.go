package cluster

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/manifest"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

// Deviation is a copied file, or an object of a manifest, that is not as the cluster's file has it. It has no content
// and no values, which may be secret.
type Deviation struct {
	// Name is the path on the hosts, or the kind and the name of the object.
	Name string `json:"name"`
	// What says how it differs.
	What string `json:"what"`
	// Source is the local path in the cluster's file.
	Source string `json:"source"`
	// Hosts are set for a file.
	Hosts []string `json:"hosts,omitempty"`
	// Fields are those that Manager has set. Without a manager, someone has removed them.
	Fields  []string `json:"fields,omitempty"`
	Manager string   `json:"manager,omitempty"`
}

func (o DiffOptions) selects(names ...string) bool {
	return len(o.Names) == 0 || slices.ContainsFunc(names, func(name string) bool { return slices.Contains(o.Names, name) })
}

// compareFiles adds the entries of files that differ on the hosts, also on those that are not nodes.
func (r *DiffResult) compareFiles(ctx context.Context, f *fleet.Fleet, s *Spec, o DiffOptions) {
	type answer struct {
		host  spec.Host
		files []spec.File
		facts *nodeinfo.Facts
		err   error
	}
	var answers []*answer
	for _, h := range s.Hosts {
		files := slices.DeleteFunc(s.FilesOf(h), func(file spec.File) bool { return !o.selects(file.To) })
		isSelected := len(o.Hosts) == 0 || slices.Contains(o.Hosts, h.Name)
		isReported := h.Role.IsNode() && f.Silent[h.Name] != nil
		if len(files) > 0 && isSelected && !isReported {
			answers = append(answers, &answer{host: h, files: files, err: f.Silent[h.Name]})
		}
	}
	fleet.Each(answers, func(a *answer) {
		if a.err == nil {
			a.facts, a.err = observe.Copies(ctx, s, f.Host(a.host.Name), a.files)
		}
	})
	for _, a := range answers {
		if a.err != nil {
			r.addUncompared("the files of "+a.host.Name, a.err)
			continue
		}
		for _, file := range a.files {
			if what := deviationOf(file, a.facts); what != "" {
				r.addCopy(a.host.Name, Deviation{Name: file.To, What: what, Source: file.From})
			}
		}
	}
}

// deviationOf returns "" for a copy that is as it should be.
func deviationOf(file spec.File, facts *nodeinfo.Facts) string {
	switch mode := fmt.Sprintf("%04o", file.Mode); {
	case facts.Files[file.To] == "":
		return "it is missing, or cannot be read"
	case facts.Files[file.To] != file.SHA256:
		return "its content differs"
	case file.Mode != 0 && facts.Modes[file.To] != mode:
		return "its mode is " + textfile.Foreign(facts.Modes[file.To]) + ", not " + mode
	}
	return ""
}

func (r *DiffResult) addCopy(host string, d Deviation) {
	i := slices.IndexFunc(r.FromFile, func(other Deviation) bool {
		return other.Name == d.Name && other.What == d.What && other.Source == d.Source
	})
	if i < 0 {
		i = len(r.FromFile)
		r.FromFile = append(r.FromFile, d)
	}
	r.FromFile[i].Hosts = append(r.FromFile[i].Hosts, host)
}

func (r *DiffResult) addUncompared(what string, err error) {
	r.Problems = append(r.Problems, faults.Finding{What: "not compared: " + what, Why: textfile.Foreign(failure.AsFault(err).Error())})
}

// compareManifests adds what others have changed of the objects that are not handed over. They belong to no host.
func (r *DiffResult) compareManifests(ctx context.Context, f *fleet.Fleet, s *Spec, o DiffOptions) {
	if len(o.Hosts) > 0 {
		return
	}
	var via *fleet.Host
	for _, m := range s.AllManifests() {
		if m.Problem != nil && !m.HandOver && len(o.Names) == 0 {
			r.Problems = append(r.Problems,
				faults.Finding{What: "not compared: the manifest " + m.ID(), Why: m.Problem.What, Fix: faults.Words(m.Problem.Fix)})
		}
		objects := slices.DeleteFunc(slices.Clone(m.Objects), func(object manifest.Object) bool {
			return !o.selects(object.Kind+" "+object.Name, object.Kind+" "+path.Join(object.Namespace, object.Name))
		})
		if m.HandOver || len(objects) == 0 {
			continue
		}
		if via == nil {
			var err error
			if via, err = observe.Serving(ctx, f, s); err != nil {
				r.addUncompared("the manifests", err)
				return
			}
		}
		changed, err := observe.ChangedObjects(ctx, s, via, objects)
		if err != nil {
			r.addUncompared("some objects of the manifest "+m.ID(), err)
		}
		r.addObjects(m, changed)
	}
}

func (r *DiffResult) addObjects(m *spec.Manifest, changed observe.Changed) {
	for _, object := range changed.Missing {
		r.FromFile = append(r.FromFile, Deviation{Name: textfile.Foreign(object.Title()), What: "it is missing", Source: m.From})
	}
	for _, c := range changed.Fields {
		did := "someone has removed "
		if c.Manager != "" {
			did = c.Manager + " has set "
		}
		r.FromFile = append(r.FromFile, Deviation{
			Name: textfile.Foreign(c.Object), What: textfile.Foreign(did + report.Names(c.Fields, mostNamed)), Source: m.From,
			Fields: c.Fields, Manager: c.Manager,
		})
	}
}

func (r *DiffResult) printDeviations(p *report.Printer) {
	if len(r.FromFile) == 0 {
		return
	}
	p.Line("These differ from your file; --adopt and --drop leave them alone:")
	for _, d := range r.FromFile {
		where := ""
		if len(d.Hosts) > 0 {
			where = " on " + report.Names(d.Hosts, report.Most)
		}
		p.Line("  %s%s, from %s: %s", d.Name, where, d.Source, d.What)
	}
	if slices.ContainsFunc(r.FromFile, func(d Deviation) bool { return len(d.Fields) == 0 }) {
		p.Line("To restore the files and the missing objects, if your file is up to date: hactl cluster apply")
	}
	if slices.ContainsFunc(r.FromFile, func(d Deviation) bool { return len(d.Fields) > 0 }) {
		p.Line("A changed field stays until you edit its object in the manifest, if only by an annotation, and apply that.")
	}
}
