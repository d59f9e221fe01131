package health

import (
	"fmt"
	"strings"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

// foreignCordons returns the nodes that someone other than hactl has cordoned.
func (r *Report) foreignCordons() (names []string) {
	for _, n := range r.Nodes.Items {
		if n.Cordoned && !n.Drained {
			names = append(names, n.Name)
		}
	}
	return names
}

func (r *Status) adviseOfCordons() {
	names := r.foreignCordons()
	if len(names) == 0 {
		return
	}
	text := "cordoned, and not by hactl: " + report.Names(names, report.Most) + "; to let " + names[0] + " take pods again"
	r.Advise(faults.AnyControlPlane.Run(text, "kubectl uncordon "+names[0]))
}

// AddUnready advises of the workloads that have no ready pod. They are their owners' business, so they need no attention.
func (r *Status) AddUnready(workloads []nodeinfo.UnreadyWorkload) {
	r.UnreadyWorkloads = workloads
	for _, w := range workloads[:min(len(workloads), mostNamed)] {
		r.Advice = r.Advice.And(textfile.Foreign(w.Workload) + " has no ready pod: " + textfile.Foreign(w.Why))
	}
	if more := len(workloads) - mostNamed; more > 0 {
		r.Advice = r.Advice.And(count(more, "more workload has", "more workloads have") + " no ready pod; to see all: --output json")
	}
}

// Aside returns what follows the verdict in its line, or "". It counts what stops applications and needs no attention.
func (r *Status) Aside() string {
	var parts []string
	if n := len(r.foreignCordons()); n > 0 {
		parts = append(parts, count(n, "node is", "nodes are")+" cordoned")
	}
	if n := len(r.UnreadyWorkloads); n > 0 {
		parts = append(parts, count(n, "workload has", "workloads have")+" no ready pod")
	}
	if len(parts) == 0 {
		return ""
	}
	return " Note that " + strings.Join(parts, ", and ") + "."
}

func count(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprint(n, " ", many)
}
