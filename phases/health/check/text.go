package check

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
)

// words describe a kind of path.
type words struct {
	kind  Kind
	title string
	// broken has FROM and TO for the nodes.
	broken string
	// look is the way to a cause that is not known. It changes nothing.
	look faults.Action
}

func lookAtLogs(pods, label string) faults.Action {
	return faults.AnyControlPlane.Look("to find the cause, read the logs of "+pods, "kubectl -n kube-system logs --prefix -l "+label)
}

// lookAtNetwork has a sentence on what a path needs.
func lookAtNetwork(needs string) faults.Action {
	return faults.Here.Look(needs+"; to find where it is lost, see the counters on that node", "ip -statistics link")
}

// vocabulary has the kinds in the order of a report: earlier failures can cause later ones.
var vocabulary = []words{
	{PodStart, "a pod starts", "no pod starts on FROM",
		faults.Here.Look("to find the cause, read the logs on that node", "journalctl -u kubelet -u containerd -n 50")},
	{Scheduling, "an ordinary pod is scheduled", "an ordinary pod is not scheduled",
		faults.AnyControlPlane.Look("see the scheduler and the controller manager", "kubectl -n kube-system get pods")},
	{Backends, "a new Service gets endpoints", "a new Service gets no endpoints",
		faults.AnyControlPlane.Look("see the controller manager, and its flag controllers",
			"kubectl -n kube-system describe pods -l component=kube-controller-manager")},
	{Endpoint, "nodes reach the endpoint", "the control-plane endpoint cannot be reached from FROM",
		faults.Here.Look("to find the cause, ask the load balancer from that node", "hactl lb check")},
	{PodToPod, "pods reach pods on other nodes", "pods on FROM do not reach pods on TO",
		lookAtNetwork("the pod network's traffic must pass between the nodes")},
	{FullSize, "full-size packets pass", "full-size packets are lost between pods on FROM and pods on TO",
		lookAtNetwork("a packet as large as the nodes' MTU must pass between them")},
	{Service, "pods reach a new Service", "pods on FROM do not reach a new Service", lookAtLogs(proxyName, "k8s-app="+proxyName)},
	{NodeToService, "nodes reach Services", "a Service cannot be reached from FROM", lookAtLogs(proxyName, "k8s-app="+proxyName)},
	{PodToAPI, "pods reach the API", "pods on FROM do not reach the API on TO",
		lookAtNetwork("the traffic of pods must reach the API servers' port")},
	{DNS, "pods resolve names", "pods on FROM resolve no names", lookAtLogs("cluster DNS", dnsSelector)},
	{Upstream, "changed name servers answer", "outside names do not resolve on FROM", lookAtLogs("cluster DNS", dnsSelector)},
	{Kubelet, "API servers reach kubelets (logs, exec)", "the API server on FROM does not reach the kubelet of TO, so logs and exec fail",
		faults.AnyControlPlane.Look("the control planes must reach 10250/tcp at the node's address; to see it", "kubectl get nodes -o wide")},
	{Exec, "commands run in containers", "no command runs in the containers on FROM, so exec and its probes fail",
		faults.Here.Look("to find the cause, read the runtime's log on that node", "journalctl -u containerd -u crio -n 50")},
	{APIToPod, "API servers reach pods (webhooks)", "the API server on FROM does not reach pods on TO, so webhooks fail",
		lookAtNetwork("the control planes' traffic must reach the pod subnet")},
	{Policy, "a NetworkPolicy closes a path", "NetworkPolicies do not protect the pods on TO", netpolicy.LookAtPods()},
}

// rank is -1 for a kind that is not known.
func (k Kind) rank() int {
	return slices.IndexFunc(vocabulary, func(w words) bool { return w.kind == k })
}

func (k Kind) words() words { return vocabulary[k.rank()] }

// rank has the worst state first, and is -1 for one that is not known.
func (s State) rank() int { return slices.Index([]State{Broken, Prevented, Unchecked, Works}, s) }

// describe says that paths of one kind are broken.
func describe(paths ...Path) string {
	var from, to []string
	for _, p := range paths {
		from, to = append(from, p.From), append(to, p.To)
	}
	text := paths[0].Kind.words().broken
	// Failures in both directions are told from the side of the node that they all share.
	for _, node := range paths[0].nodes() {
		shared := !slices.ContainsFunc(paths, func(p Path) bool { return p.From != node && p.To != node })
		if shared && slices.Contains(from, node) && slices.Contains(to, node) && (paths[0].Kind == PodToPod || paths[0].Kind == FullSize) {
			from, to = []string{node}, slices.DeleteFunc(endsOf(paths), func(n string) bool { return n == node })
			text += ", in both directions"
			break
		}
	}
	for placeholder, nodes := range map[string][]string{"FROM": from, "TO": to} {
		if nodes = slices.DeleteFunc(nodes, func(n string) bool { return n == "" }); len(nodes) == 0 {
			text = strings.Replace(text, " on "+placeholder, "", 1)
		}
		text = strings.Replace(text, placeholder, listNodes(nodes), 1)
	}
	return text
}

// Code is 1 unless the cluster works.
func (r *Result) Code() faults.Code {
	if r.Works {
		return 0
	}
	return faults.CodeFailed
}

// Text writes a row for each kind of path, then the problems, and what was not checked.
func (r *Result) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("")
	p.Table("PATH\tCHECK\tRESULT", func(row func(...string)) {
		for _, paths := range groupBy(r.Paths, func(p Path) Kind { return p.Kind }) {
			row(string(paths[0].Kind), paths[0].Kind.words().title, tally(paths))
		}
	})
	said := map[string]bool{}
	for _, problem := range r.Problems {
		p.Line("")
		p.Line("%s: %s", problem.Kind, problem.What)
		problem.print(p, said)
	}
	for _, change := range r.Changes {
		p.Line("")
		p.Line("%s", change)
	}
	p.Line("")
	r.printLimits(p)
	switch {
	case !r.Works && !slices.ContainsFunc(r.Problems, func(p Problem) bool { return p.State == Broken }):
		p.Line("It is not known whether the cluster works.")
	case !r.Works:
		p.Line("The cluster does not work as it should.")
	case len(r.Unchecked) > 0:
		p.Line("All that was checked works, on %s.", listNodes(r.Nodes))
	default:
		p.Line("The cluster works, on %s.", listNodes(r.Nodes))
	}
	return p.Err
}

// print leaves out the causes and fixes that were said for an earlier problem.
func (problem Problem) print(p *report.Printer, said map[string]bool) {
	once := func(label string, lines []string) {
		for _, line := range lines {
			if !said[line] {
				p.Line("  %-5s  %s", label, line)
			}
			said[line] = true
		}
	}
	if problem.Why != "" {
		p.Line("  why    %s", problem.Why)
	}
	if !problem.Unknown {
		once("cause", problem.Causes)
		for _, a := range problem.Fix {
			once(a.Label(), []string{a.String()})
		}
		return
	}
	p.Line("  cause  not known")
	once("seen", problem.Causes)
	if len(problem.RuledOut) > 0 {
		once("works", []string{"on " + problem.Nodes[0] + ": " + strings.Join(problem.RuledOut, "; ")})
	}
	once("look", problem.Fix.Texts())
}

// Summary writes what was checked and what was not, for the result of another command.
func (r *Result) Summary(p *report.Printer) {
	if proven := r.proven(); len(proven) > 0 {
		p.Line("Checked on %s:", listNodes(r.Nodes))
		for row := range slices.Chunk(proven, 3) {
			p.Line("  %s", strings.Join(row, "; "))
		}
	}
	for _, problem := range r.Problems {
		p.Line("warning: %s: %s", problem.What, problem.Why)
		for _, a := range problem.Fix {
			p.Line("  %-5s  %s", a.Label(), a)
		}
	}
	r.printLimits(p)
	for _, change := range r.Changes {
		p.Line("note: %s", change)
	}
}

func (r *Result) printLimits(p *report.Printer) {
	for _, line := range r.Unchecked {
		p.Line("not checked: %s", line)
	}
	if len(r.NotTried) > 0 {
		p.Line("not tried: %s", strings.Join(r.NotTried, "; "))
	}
	for _, note := range r.Notes {
		p.Line("note: %s", note)
	}
}

func tally(paths []Path) string {
	var parts []string
	for _, state := range []State{Broken, Prevented, Works, Unchecked} {
		if n := len(inState(paths, state)); n > 0 {
			parts = append(parts, fmt.Sprint(n, " ", cmp.Or(map[State]string{Works: "ok", Broken: "BROKEN", Unchecked: "not checked"}[state], string(state))))
		}
	}
	return strings.Join(parts, ", ")
}

// proven names the kinds of paths that were tried and all work.
func (r *Result) proven() (titles []string) {
	for _, paths := range groupBy(r.Paths, func(p Path) Kind { return p.Kind }) {
		if works := len(inState(paths, Works)); works > 0 && works+len(inState(paths, Unchecked)) == len(paths) {
			titles = append(titles, paths[0].Kind.words().title)
		}
	}
	return titles
}

// Err returns nil, or a *faults.Fault with the broken paths. What says what that means for the
// caller's command.
func (r *Result) Err(what string) error {
	var lines []string
	fault := faults.CodeFailed.Fault(what, nil)
	for _, p := range r.Problems {
		if p.State != Broken {
			continue
		}
		lines = append(lines, p.What+": "+p.Why)
		label := "  likely cause: "
		if p.Unknown {
			label, lines = "  seen: ", append(lines, "  the cause is not known")
		}
		for _, cause := range p.Causes {
			if line := label + cause; !slices.Contains(lines, line) {
				lines = append(lines, line)
			}
		}
		for _, fix := range p.Fix {
			if !slices.Contains(fault.Fixes.Texts(), fix.String()) {
				fault.With(fix)
			}
		}
	}
	if len(lines) == 0 {
		return nil
	}
	fault.Why = errors.New(strings.Join(append(lines, r.Changes...), "\n"))
	return fault
}
