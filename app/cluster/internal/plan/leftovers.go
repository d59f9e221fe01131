package plan

import (
	"github.com/hactl/hactl/app/cluster/internal/advice"
	"github.com/hactl/hactl/app/cluster/internal/manifest"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/report"
	"github.com/hactl/hactl/phases/shared/shell"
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
		p.Left = append(p.Left, leftObject(l))
	}
	for _, path := range left.Settled.Unitemized {
		p.Left = append(p.Left, phases.Finding{
			What: "the manifest " + phases.Foreign(path) + " is not in the file any more, and its objects stay",
			Why:  "the hactl that applied it has recorded neither their names, nor whether they were handed over",
			Fix:  []string{"look them up in its last version, and delete the objects that nothing needs"},
		})
	}
}

func (p *addonPlanner) leftRelease(r spec.InstalledRelease) phases.Finding {
	key := phases.Foreign(r.Key())
	f := phases.Finding{
		What:  "the release " + key + " is not in the file any more, and stays",
		Fix:   []string{ifCurrent + uninstallAdvice(r.Name, r.Namespace)},
		Thing: "release " + key,
	}
	if !p.Now().Releases[r.Key()].Works {
		f.What = "the release " + key + " has never worked, and is not in the file any more; what it has installed stays"
	} else if r.IsNetwork {
		f.Why = "it has been the pod network, without which pods cannot start or connect"
	}
	return f
}

func leftObject(l manifest.Live) phases.Finding {
	title := phases.Foreign(l.Title())
	command := shell.Quote(append([]string{"kubectl", "delete"}, l.Arguments()...)...)
	f := phases.Finding{
		What:  title + " is not in the manifests any more, and stays",
		Why:   collateral[l.Kind],
		Fix:   []string{ifCurrent + advice.On(advice.AnyControlPlane, command)},
		Thing: title,
	}
	if others := l.OtherManagers(FieldManager); f.Why == "" && len(others) > 0 {
		f.Why = "others have set fields of it too, and may need it: " + phases.Foreign(report.Names(others, report.Most))
	}
	return f
}
