package report

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
)

// DryRun lists what a run would have changed: on the machine in order,
// in the cluster by kind and name, since objects are put at the same time.
type DryRun struct {
	Machine []MachineChange `json:"machine"`
	Objects []ObjectChange  `json:"objects"`
	// Assumed is what the run could not find out.
	Assumed string `json:"assumed,omitempty"`
}

// MachineChange is one file, directory, command or service action. What is
// in files is shown without secrets: see shown.
type MachineChange struct {
	// Action is "write", "mkdir", "remove" (of a tree with all below it),
	// "move", "chown", "unmount", "run", or what is done to a service.
	Action string `json:"action"`
	Target string `json:"target"`
	From   string `json:"from,omitempty"`  // of a move
	Owner  string `json:"owner,omitempty"` // after chown, "USER:GROUP" by IDs
	Mode   string `json:"mode,omitempty"`
	// Content is all of a new file; Diff is what changes in a file that is
	// there, in unified format.
	Content string `json:"content,omitempty"`
	Diff    string `json:"diff,omitempty"`
}

// ObjectChange is one write to the API.
type ObjectChange struct {
	Verb      string `json:"verb"`
	Kind      string `json:"kind"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name"`
	// Content is a new object in YAML; Diff is what changes in one that is
	// there. Both are without secrets.
	Content string `json:"content,omitempty"`
	Diff    string `json:"diff,omitempty"`
}

// New returns the report of a run. Objects and members are nil where the run
// has none. The secrets are shown in no part of it.
func New(files *host.Overlay, objects *kube.Overlay, members *etcd.Overlay, secrets []config.Secret) *DryRun {
	show := shower{secrets: secrets}
	r := &DryRun{Machine: []MachineChange{}, Objects: []ObjectChange{}}
	for _, c := range files.Changes() {
		r.Machine = append(r.Machine, show.machine(c))
	}
	if err := files.ServicesUnknown(); err != nil {
		r.Assumed = "the units exist and are stopped, because " + err.Error()
	}
	if objects != nil {
		for _, c := range objects.Changes() {
			r.Objects = append(r.Objects, show.object(c))
		}
		r.SortObjects()
	}
	if members != nil {
		for _, c := range members.Changes() {
			r.Objects = append(r.Objects, ObjectChange{Verb: c.Verb, Kind: "etcd member", Name: c.Member})
		}
	}
	return r
}

// SortObjects sorts the objects by kind, namespace and name.
func (r *DryRun) SortObjects() {
	slices.SortStableFunc(r.Objects, func(a, b ObjectChange) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
}

// Print writes the report for people.
func (r *DryRun) Print(p *Printer) {
	p.Line("")
	if len(r.Machine)+len(r.Objects) == 0 {
		p.Line("A real run would change nothing.")
		return
	}
	p.Line("A real run would do this on the machine:")
	for _, c := range r.Machine {
		p.Line("  %-8s %-4s %s", c.Action, c.Mode, c.what())
	}
	if len(r.Machine) == 0 {
		p.Line("  nothing")
	}
	p.Line("")
	p.Line("and this in the cluster:")
	for _, o := range r.Objects {
		p.Line("  %-8s %s", o.Verb, o.Title())
	}
	if len(r.Objects) == 0 {
		p.Line("  nothing")
	}
	if r.Assumed != "" {
		p.Line("")
		p.Line("Assumed: %s. A real run needs systemd.", r.Assumed)
	}
	r.detail(p)
	p.Line("")
	p.Line("This was a dry run: nothing has changed.")
}

// what is the target, with where it was before or whose it is then.
func (c MachineChange) what() string {
	return strings.TrimSuffix(strings.TrimPrefix(c.From+" to "+c.Target+" to "+c.Owner, " to "), " to ")
}

// detail is what is in files and objects, where anything is.
func (r *DryRun) detail(p *Printer) {
	if !slices.ContainsFunc(r.Machine, func(c MachineChange) bool { return c.Content+c.Diff != "" }) &&
		!slices.ContainsFunc(r.Objects, func(o ObjectChange) bool { return o.Content+o.Diff != "" }) {
		return
	}
	p.Line("")
	p.Line("In detail, without secrets:")
	r.PrintDetail(p)
}

// PrintDetail writes what is in new files and objects, and what changes in others.
func (r *DryRun) PrintDetail(p *Printer) {
	for _, c := range r.Machine {
		p.block(c.Target, c.Content, c.Diff)
	}
	for _, o := range r.Objects {
		p.block(o.Title(), o.Content, o.Diff)
	}
}

// Title is the kind and the name.
func (o *ObjectChange) Title() string {
	if o.Namespace == "" {
		return o.Kind + " " + o.Name
	}
	return o.Kind + " " + o.Namespace + "/" + o.Name
}

// block writes what is in a file or an object, or what changes in it.
func (p *Printer) block(title, content, diff string) {
	if content == "" && diff == "" {
		return
	}
	p.Line("")
	p.Line("  %s", title)
	for line := range strings.Lines(content + diff) {
		p.Verbatim("%s", strings.TrimRight("    "+strings.TrimSuffix(line, "\n"), " "))
	}
}
