package recreate

import (
	"slices"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/report"
)

// Remark says one thing about some objects.
type Remark struct {
	What    string   `json:"what"`
	Objects []string `json:"objects,omitempty"`
	Why     string   `json:"why,omitempty"`
	Fix     []string `json:"fix,omitempty"`
}

type remarks []Remark

// add adds objects to a remark, which is listed once.
func (list *remarks) add(r Remark, objects ...Location) {
	i := slices.IndexFunc(*list, func(other Remark) bool { return other.What == r.What && other.Why == r.Why })
	if i < 0 {
		i = len(*list)
		*list = append(*list, r)
	}
	for _, at := range objects {
		(*list)[i].Objects = append((*list)[i].Objects, at.String())
	}
}

const askByName = "to get one all the same, name it as KIND/NAME"

// The notes.
var (
	finishedJobs    = Remark{What: "these Jobs had finished, and are left out so that they do not run again", Fix: []string{askByName}}
	scheduledJobs   = Remark{What: "these Jobs had not finished, and are left to their CronJobs", Fix: []string{askByName}}
	startedJobs     = Remark{What: "these Jobs will run from their beginning"}
	leftToOperators = Remark{What: "these objects are left out, because their owners' controllers make them again", Fix: []string{askByName}}
	beingDeleted    = Remark{What: "these objects were being deleted, and are left out", Fix: []string{askByName}}
	changedAccounts = Remark{
		What: "Kubernetes makes these accounts again, but without their settings",
		Fix:  []string{"afterwards, get serviceaccount/default, and pass it to: kubectl apply -f -"},
	}
	newNodePorts = Remark{What: "these Services get new node ports"}
	newTokens    = Remark{What: "these Secrets get new tokens, because the old ones are not valid for new objects"}
	newVolumes   = Remark{
		What: "these claims get new volumes without their data, because their volumes are deleted with them",
		Fix:  []string{"restore the data from your backup of the volumes"},
	}
	keptVolumes = Remark{
		What: "these claims wait for their old volumes",
		Fix: []string{
			`if a volume is Released: kubectl patch pv NAME -p '{"spec":{"claimRef":{"uid":null,"resourceVersion":null}}}'`,
			"if its object is gone but its disk is not, get persistentvolume/NAME",
		},
	}
	neededDefinitions = Remark{
		What: "the custom resources need these definitions, which outlast a namespace",
		Fix:  []string{"if one was deleted, get it first, as KIND/NAME"},
	}
	newDefinitions = Remark{
		What: "kubectl may not know these definitions yet when it reaches their resources",
		Fix:  []string{"if it finds no match for a kind, get that kind again"},
	}
)

// The problems.
var (
	nothingLeft = Remark{
		What: "all objects that match are left out, because they had ended or Kubernetes makes them again",
		Fix:  []string{askByName},
	}
	terminating = Remark{What: "the namespace was already being deleted, so the snapshot may lack some of its objects"}
	unreadable  = Remark{
		What: "these objects are missing, because they are not in a format of Kubernetes",
		Fix:  []string{"use another snapshot"},
	}
	undefined = Remark{What: "these custom resources are missing, because the snapshot has no readable definition of them"}
	unserved  = Remark{
		What: "these custom resources are missing, because their stored version is not served, and only a webhook can convert it",
		Fix:  []string{"restore the snapshot in a separate network, and copy them with kubectl"},
	}
)

func undecryptable(why error) Remark {
	return Remark{
		What: "these objects are missing, because they cannot be decrypted", Why: textfile.Foreign(why.Error()),
		Fix: []string{"use a snapshot of a control plane, on a control plane that has the key or the KMS plugin"},
	}
}

// incomplete takes the error of Source.Convert, which may be nil.
func incomplete(why error) Remark {
	r := Remark{
		What: "these objects are missing, because they have kinds, versions or fields that this hactl cannot decode completely",
		Fix:  []string{"use a later hactl, or a control plane with free memory whose API server is as new as the snapshot"},
	}
	if why != nil {
		r.Why = textfile.Foreign(why.Error())
	}
	return r
}

// Print writes the notes and the problems for people.
func (r *Result) Print(p *report.Printer) {
	for _, note := range r.Notes {
		note.print(p, "note")
	}
	if r.Objects > 0 {
		p.Line("warning: volumes have not gone back: a snapshot has objects, but not the data of their volumes")
	}
	for _, problem := range r.Problems {
		problem.print(p, "problem")
	}
}

func (r Remark) print(p *report.Printer, label string) {
	p.Line("%s: %s", label, r.What)
	for _, name := range r.Objects {
		p.Line("    %s", name)
	}
	if r.Why != "" {
		p.Line("    why  %s", r.Why)
	}
	for _, fix := range r.Fix {
		p.Line("    fix  %s", fix)
	}
}
