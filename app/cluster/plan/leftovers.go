package plan

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/manifest"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/shell"
)

// ifCurrent begins the advice to delete something: a colleague may have added it to a newer file.
const ifCurrent = "if your file is up to date, and nothing needs it: "

// collateral says what else goes with an object of a kind.
var collateral = map[string]string{
	"Namespace":                "deleting it deletes all objects in it",
	"CustomResourceDefinition": "deleting it deletes all objects of its kind",
	"PersistentVolumeClaim":    "deleting it may delete the data of its volume",
	"PersistentVolume":         "deleting it may delete its data",
}

// nameLeftovers names what has left the file. No plan deletes it.
func (p *addonPlanner) nameLeftovers() {
	left := p.Now().Leftovers
	p.Settled = left.Settled
	for _, r := range left.Settled.Releases {
		if p.Now().Releases[r.Key()].ID != "" {
			p.Left = append(p.Left, p.leftRelease(r))
		}
	}
	for _, l := range left.Objects {
		p.Left = append(p.Left, p.leftObject(l))
	}
	for _, path := range left.Settled.Unitemized {
		p.Left = append(p.Left, faults.Finding{
			What: "the manifest " + textfile.Foreign(path) + " is not in the file any more, and its objects stay",
			Why:  "the hactl that applied it has recorded neither their names, nor whether they were handed over",
			Fix:  faults.Words("look them up in its last version, and delete the objects that nothing needs"),
		})
	}
}

func (p *addonPlanner) leftRelease(r spec.InstalledRelease) faults.Finding {
	key := textfile.Foreign(r.Key())
	f := faults.Finding{
		What:  "the release " + key + " is not in the file any more, and stays",
		Fix:   faults.Words(ifCurrent + uninstallAdvice(r.Name, r.Namespace)),
		Thing: "release " + key,
	}
	switch release := p.Now().Releases[r.Key()]; {
	case !release.Works:
		f.What = "the release " + key + " has never worked, and is not in the file any more; what it has installed stays"
	case r.IsNetwork:
		f.Why = "it has been the pod network or a part of that, without which pods cannot start or connect"
	case !release.InEffectOwn:
		f.Why = "its revision in effect is a rollback, or that of another tool, which may need it"
	}
	for _, m := range p.Spec.AllManifests() {
		if slices.Contains(p.Now().Manifests[m.ID()].Releases, r.Key()) {
			forget := shell.Quote("kubectl", "delete", "secret", "--namespace", r.Namespace, "--selector", "owner=helm,name="+r.Name)
			f.Why = "to uninstall it would delete objects that the manifest " + m.ID() + " has now"
			f.Fix = faults.Words("to let helm forget it, and keep all of its objects: " + advice.On(advice.AnyControlPlane, forget))
		}
	}
	return f
}

func (p *addonPlanner) leftObject(l manifest.Live) faults.Finding {
	title := textfile.Foreign(l.Title())
	f := faults.Finding{What: title + " is not in the manifests any more, and stays", Thing: title}
	if dependent := p.dependentOn(l); dependent != "" {
		f.Why = "deleting it would delete " + dependent + ", which the file still has"
		f.Fix = faults.Words("keep it; put it back into the manifests unless something else provides it for a new cluster")
		return f
	}
	command := shell.Quote(append([]string{"kubectl", "delete"}, l.Arguments()...)...)
	f.Why = collateral[l.Kind]
	f.Fix = faults.Words(ifCurrent + advice.On(advice.AnyControlPlane, command))
	if others := l.OtherManagers(FieldManager); f.Why == "" && len(others) > 0 {
		f.Why = "others have set fields of it too, and may need it: " + textfile.Foreign(report.Names(others, report.Most))
	}
	return f
}

// dependentOn names something of the file that the deletion of an object would take along, or returns "".
func (p *addonPlanner) dependentOn(l manifest.Live) string {
	for _, m := range p.Spec.AllManifests() {
		if i := slices.IndexFunc(m.Objects, l.Holds); i >= 0 {
			return textfile.Foreign(m.Objects[i].Title())
		}
	}
	for _, c := range p.Spec.Charts {
		if l.IsNamespace() && l.Name == c.Namespace {
			return string(chartAddon(&c))
		}
	}
	return ""
}
