package check

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/machinestate"
	"github.com/hactl/hactl/internal/report"
)

// Result says whether a cluster works.
type Result struct {
	// Works means that no path is broken, and that nothing has prevented the check of one.
	Works bool     `json:"works"`
	Nodes []string `json:"nodes"`
	// NoPodNetwork says that the cluster has none yet.
	NoPodNetwork bool `json:"noPodNetwork,omitempty"`
	// Problems are the broken and the prevented paths, by the node that is most likely at fault.
	Problems []Problem `json:"problems"`
	// Unchecked says which paths were not tried, and why.
	Unchecked []string `json:"unchecked,omitempty"`
	Notes     []string `json:"notes,omitempty"`
	// NotTried is what no check of this cluster tries.
	NotTried []string `json:"notTried,omitempty"`
	// Changes say, for each host, what differs from a state in which the check has passed.
	Changes []string `json:"changes,omitempty"`
	Paths   []Path   `json:"paths"`

	causes []Cause
}

// Problem is a set of paths of one kind that do not work.
type Problem struct {
	Kind  Kind  `json:"kind"`
	State State `json:"state"`
	// Code is that of its first path.
	Code Code `json:"code,omitempty"`
	// Nodes are at the ends of the paths. The one that is most likely at fault comes first.
	Nodes []string `json:"nodes,omitempty"`
	faults.Finding
	// Causes are what the cluster and these nodes have that would explain it.
	Causes []string `json:"causes,omitempty"`
	// Unknown says that none of them is proven. Fix then has only ways to look further.
	Unknown bool `json:"unknown,omitempty"`
	// RuledOut says what works on the first node, if the cause is unknown.
	RuledOut []string `json:"ruledOut,omitempty"`
	// Restart names, by node, a pod of hactl whose restart may end a cause.
	Restart map[string]string `json:"restart,omitempty"`
}

// MarshalJSON derives the fields "fix" and "actions" from Fix.
func (p Problem) MarshalJSON() ([]byte, error) { return faults.EncodeFixes(p.fields(), "fix", p.Fix) }

// UnmarshalJSON is the reverse of MarshalJSON.
func (p *Problem) UnmarshalJSON(data []byte) error {
	return faults.DecodeFixes(data, p.fields(), &p.Fix)
}

func (p *Problem) fields() *problemFields { return &problemFields{plainProblem: (*plainProblem)(p)} }

type plainProblem Problem

// problemFields has the fields of a Problem, without its JSON methods and those of its faults.Finding.
type problemFields struct {
	*plainProblem
	faults.NoJSONMethods
}

// Limits of what one node may report.
const (
	mostPaths  = 1 << 15
	mostCauses = 20
)

// Judge combines what phase start has seen with what phase probe has seen on each node. A node can
// report only its own paths.
func Judge(s Setup, seen map[string]Observation) *Result {
	r := &Result{NoPodNetwork: s.NoPodNetwork, Nodes: s.Nodes, Notes: s.Notes, causes: s.Causes}
	paths := slices.Clone(s.Paths)
	inScope, known := map[string]bool{}, map[string]bool{"": true}
	for _, node := range s.Nodes {
		inScope[node] = true
	}
	for _, t := range slices.Concat(s.Pods, s.APIServers) {
		known[t.Node] = true
	}
	for node, o := range seen {
		for _, p := range o.Paths[:min(len(o.Paths), mostPaths)] {
			if p.From, p.Detail = node, textfile.Foreign(p.Detail); known[p.To] && p.Kind.rank() >= 0 && p.State.rank() >= 0 {
				paths = append(paths, p)
			}
		}
		for _, c := range o.Causes[:min(len(o.Causes), mostCauses)] {
			r.causes = append(r.causes, c.reportedBy(node))
		}
	}
	paths = slices.DeleteFunc(paths, func(p Path) bool {
		return len(p.nodes()) > 0 && !inScope[p.From] && !inScope[p.To]
	})
	r.Paths = s.complete(merge(paths))
	r.summarize()
	r.addForwarding(s)
	r.NotTried = []string{"names and servers outside the cluster", "image pulls", "NodePorts", "volumes"}
	if !slices.ContainsFunc(r.Paths, func(p Path) bool { return p.Kind == Policy }) {
		r.NotTried = append(r.NotTried, "NetworkPolicies")
	}
	if len(s.Pods) > meshLimit {
		r.NotTried = append(r.NotTried, "most pairs of workers")
	}
	return r
}

// Proves reports whether pods have started on a node, and nothing has failed. It accepts a cluster whose nodes
// are all tainted. For "", it asks only that nothing has failed.
func (r *Result) Proves(node string) bool {
	fails := func(p Problem) bool { return p.Code != CodeAllTainted }
	started := node == "" || slices.ContainsFunc(r.Paths, func(p Path) bool { return p.Kind == PodStart && p.From == node && p.State == Works })
	return started && !slices.ContainsFunc(r.Problems, fails)
}

// Symptom describes the broken paths, for a search among the changes of a machine.
func (r *Result) Symptom() machinestate.Symptom {
	s := machinestate.Symptom{Traffic: true}
	for _, p := range r.Problems {
		s.Traffic, s.Text = s.Traffic && !slices.Contains([]Kind{PodStart, Scheduling, Backends, Exec}, p.Kind), s.Text+p.Why+"\n"
	}
	return s
}

func (p Path) key() Path { return p.with("", "") }

// merge sorts the paths. Of one that was tried several times, as for both IP families, it keeps the worst.
func merge(paths []Path) []Path {
	slices.SortStableFunc(paths, func(a, b Path) int {
		return cmp.Or(a.Kind.rank()-b.Kind.rank(), cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To), a.State.rank()-b.State.rank())
	})
	return slices.CompactFunc(paths, func(a, b Path) bool { return a.key() == b.key() })
}

// complete adds the paths that nobody has tried, and drops failures that only repeat another one.
func (s *Setup) complete(paths []Path) []Path {
	tried, cut := map[Path]bool{}, map[Path]bool{}
	for _, p := range paths {
		tried[Path{Kind: p.Kind, From: p.From}] = true
		if p.Kind == PodToPod && p.State == Broken {
			cut[Path{Kind: FullSize, From: p.From, To: p.To}] = true
		}
	}
	paths = slices.DeleteFunc(paths, func(p Path) bool { return cut[p.key()] })
	for i, p := range paths {
		switch {
		case p.State != Broken:
		case s.isolation() != "" && p.Kind != NodeToService && slices.Contains(podTraffic(), p.Kind):
			paths[i] = p.with(Prevented, s.isolation()+" applies to the test pods")
		case p.Kind == FullSize && p.Detail == errFiltered.Error(), p.Kind == Policy && p.Detail == errUnclear.Error():
			paths[i].State = Unchecked
		}
	}
	running := map[string]bool{}
	for _, pod := range s.Pods {
		running[pod.Node] = true
	}
	for _, node := range s.Nodes {
		why := "hactl did not run there; to try it, run hactl check on that node, or hactl cluster check with a file that lists it"
		if !running[node] {
			why = "no test pod runs there"
		}
		for _, kind := range []Kind{Endpoint, Service, PodToAPI, DNS} {
			if p := (Path{Kind: kind, From: node}); !tried[p] && !tried[Path{Kind: kind}] {
				paths = append(paths, p.with(Unchecked, why))
			}
		}
	}
	if (len(s.Pods) > 1 || len(s.Pods) == 1 && len(inState(s.Paths, Broken)) > 0) && !slices.ContainsFunc(paths, func(p Path) bool { return p.Kind == PodToPod }) {
		paths = append(paths, Path{Kind: PodToPod}.with(Unchecked, "hactl did not run on a node with a test pod, or no other node got one"))
	}
	return merge(paths)
}

func (r *Result) summarize() {
	r.Problems, r.Unchecked = []Problem{}, nil
	var untried []Path
	for _, paths := range groupBy(r.Paths, func(p Path) Kind { return p.Kind }) {
		r.Problems = append(r.Problems, r.blame(paths)...)
		for _, same := range groupBy(inState(paths, Prevented), func(p Path) string { return p.Detail }) {
			r.Problems = append(r.Problems, prevented(same))
		}
		untried = append(untried, inState(paths, Unchecked)...)
	}
	for _, same := range groupBy(untried, func(p Path) string { return p.Detail }) {
		var kinds []string
		for _, p := range same {
			kinds = append(kinds, string(p.Kind))
		}
		r.Unchecked = append(r.Unchecked, fmt.Sprintf("%s%s: %s", report.Names(slices.Compact(kinds), report.Most), forNodes(same), same[0].Detail))
	}
	r.Works = len(r.Problems) == 0
}

func inState(paths []Path, s State) []Path {
	return slices.DeleteFunc(slices.Clone(paths), func(p Path) bool { return p.State != s })
}

func endsOf(paths []Path) (nodes []string) {
	for _, p := range paths {
		nodes = append(nodes, p.nodes()...)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

func forNodes(paths []Path) string {
	if nodes := endsOf(paths); len(nodes) > 0 {
		return " for " + listNodes(nodes)
	}
	return ""
}

// NotProbed begins the detail of paths that were prevented by a failure of hactl on their node.
const NotProbed = "hactl could not send traffic there: "

func prevented(paths []Path) Problem {
	kind := paths[0].Kind
	fix := faults.Here.Run("allow the test pods, or name another place or image for them", "hactl check --namespace NAME --image IMAGE")
	if paths[0].Code == CodeNotProbed {
		fix = onNodes(faults.Here.Run("on that node, as root", "hactl check"), endsOf(paths))
	}
	return Problem{Kind: kind, State: Prevented, Code: paths[0].Code, Nodes: endsOf(paths), Finding: faults.Finding{
		What: "could not check that " + kind.words().title + forNodes(paths), Why: paths[0].Detail,
	}.With(fix)}
}

// blame returns the problems of the paths of one kind. A path between two nodes counts against the
// one of whose paths the larger share is broken.
func (r *Result) blame(paths []Path) (problems []Problem) {
	var single, pairs []Path
	total := map[string]int{}
	for _, p := range paths {
		for _, node := range p.nodes() {
			total[node]++
		}
		if p.State == Broken && p.From != "" && p.To != "" {
			pairs = append(pairs, p)
		} else if p.State == Broken {
			single = append(single, p)
		}
	}
	if len(single) > 0 {
		problems = append(problems, r.problem(single, endsOf(single), nil))
	}
	broken := map[string][]Path{}
	for _, p := range pairs {
		for _, node := range p.nodes() {
			broken[node] = append(broken[node], p)
		}
	}
	worse := func(a, b string) int { return len(broken[b])*total[a] - len(broken[a])*total[b] }
	suspects := endsOf(pairs)
	slices.SortStableFunc(suspects, func(a, b string) int {
		return cmp.Or(worse(a, b), len(broken[b])-len(broken[a]), len(r.causesOf(pairs[0].Kind, b))-len(r.causesOf(pairs[0].Kind, a)))
	})
	explained := map[Path]bool{}
	for _, node := range suspects {
		own := slices.DeleteFunc(slices.Clone(broken[node]), func(p Path) bool { return explained[p] })
		if len(own) == 0 {
			continue
		}
		for _, p := range own {
			explained[p] = true
		}
		others := slices.DeleteFunc(endsOf(own), func(n string) bool { return n == node })
		problems = append(problems, r.problem(own, []string{node}, others))
	}
	return problems
}

func (r *Result) causesOf(kind Kind, nodes ...string) []Cause {
	var list []Cause
	for _, c := range r.causes {
		if slices.Contains(c.Breaks, kind) && slices.Contains(nodes, c.Node) {
			list = append(list, c)
		}
	}
	return list
}

// mostShown is how many causes a problem lists.
const mostShown = 5

// causesFor takes the causes of the other nodes only if they are better than those of the suspects.
func (r *Result) causesFor(kind Kind, suspects, others []string) []Cause {
	causes := r.causesOf(kind, append(slices.Clip(suspects), "")...)
	if !slices.ContainsFunc(causes, Cause.explains) {
		hasOwn := len(r.causesOf(kind, suspects...)) > 0
		causes = append(causes, slices.DeleteFunc(r.causesOf(kind, others...), func(c Cause) bool { return c.Vague && hasOwn })...)
	}
	if slices.ContainsFunc(causes, Cause.explains) {
		causes = slices.DeleteFunc(causes, func(c Cause) bool { return c.Vague })
	}
	return causes
}

// problem has a fix only for a cause that explains it. Without one, it says where to look.
func (r *Result) problem(paths []Path, suspects, others []string) Problem {
	kind := paths[0].Kind
	p := Problem{Kind: kind, State: Broken, Code: paths[0].Code, Nodes: slices.Concat(suspects, others)}
	p.What, p.Why = describe(paths...), paths[0].Detail
	causes := r.causesFor(kind, suspects, others)
	p.Unknown = !slices.ContainsFunc(causes, Cause.explains)
	for _, c := range causes {
		if c.Restart != "" && (p.Unknown || c.explains()) {
			if p.Restart == nil {
				p.Restart = map[string]string{}
			}
			p.Restart[c.Node] = textfile.Foreign(c.Restart)
		}
	}
	groups := groupBy(causes, func(c Cause) string { return c.What })
	for _, same := range groups[:min(len(groups), mostShown)] {
		var nodes []string
		for _, c := range same {
			nodes = append(nodes, c.Node)
		}
		where := ""
		if same[0].Node != "" {
			where = listNodes(nodes) + ": "
		}
		p.Causes = append(p.Causes, where+same[0].What)
		if advises := same[0].explains() || p.Unknown && same[0].Symptom; !advises {
			continue
		}
		for _, fix := range fixesOf(same) {
			if !slices.Contains(p.Fix.Texts(), fix.String()) {
				p.Finding = p.With(fix)
			}
		}
	}
	if len(p.Fix) == 0 {
		p.Finding = p.With(onNodes(kind.words().look, suspects))
	}
	if p.Unknown && len(suspects) > 0 {
		p.RuledOut = r.provenOn(suspects[0])
	}
	return p
}

// provenOn names the kinds of paths that all work from and to a node.
func (r *Result) provenOn(node string) []string {
	own := Result{Paths: slices.DeleteFunc(slices.Clone(r.Paths), func(p Path) bool { return !slices.Contains(p.nodes(), node) })}
	return own.proven()
}

// Since returns the result without what did not work before a change either. Before may be nil.
func (r *Result) Since(before *Result) *Result {
	if before == nil {
		return r
	}
	failed, worked := map[Path]bool{}, map[Path]bool{}
	for _, p := range before.Paths {
		record := map[State]map[Path]bool{Works: worked, Broken: failed, Prevented: failed}[p.State]
		if record == nil {
			continue
		}
		record[p.key()], record[Path{Kind: p.Kind}] = true, true
		for _, node := range p.nodes() {
			record[Path{Kind: p.Kind, From: node, To: node}] = true
		}
	}
	never := func(p Path) bool { return failed[p] && !worked[p] }
	fresh := &Result{Nodes: r.Nodes, Notes: r.Notes, NotTried: r.NotTried, causes: r.causes}
	fresh.Paths = slices.DeleteFunc(slices.Clone(r.Paths), func(p Path) bool {
		return (p.State == Broken || p.State == Prevented) && (failed[p.key()] || never(Path{Kind: p.Kind}) ||
			slices.ContainsFunc(p.nodes(), func(n string) bool {
				return never(Path{Kind: p.Kind, From: n, To: n}) || never(Path{Kind: PodStart, From: n, To: n})
			}))
	})
	if fresh.summarize(); !fresh.Works {
		fresh.Changes = r.Changes
	}
	return fresh
}

// Blaming returns the result with only those problems that a node can be at fault for. Another node
// is, if it is the first suspect and this one has a working path of that kind.
func (r *Result) Blaming(node string) *Result {
	own := *r
	own.Problems = slices.DeleteFunc(slices.Clone(r.Problems), func(p Problem) bool {
		return len(p.Nodes) > 0 && p.Nodes[0] != node && slices.ContainsFunc(r.Paths, func(path Path) bool {
			return path.Kind == p.Kind && path.State == Works && slices.Contains(path.nodes(), node)
		})
	})
	return &own
}
