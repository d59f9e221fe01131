package cluster_test

import (
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
)

// observable is something of the simulated hosts that only steps with certain effects may change.
type observable struct {
	name    string
	value   func(*site) string
	effects []step.EffectKind
}

var observables = []observable{
	{"the Nodes", func(s *site) string { return keys(s.Nodes) }, []step.EffectKind{step.AddsNode, step.RemovesNode, step.RecoversEtcd}},
	{"the members of etcd", func(s *site) string { return keys(s.Members) },
		[]step.EffectKind{step.AddsMember, step.RemovesMember, step.AddsNode, step.RemovesNode, step.RecoversEtcd}},
	{"the versions", (*site).programVersions,
		[]step.EffectKind{step.SetsVersion, step.InstallsSoftware, step.AddsNode, step.RemovesNode, step.RecoversEtcd}},
	{"the holders of etcd's key", (*site).keyHolders, []step.EffectKind{step.CreatesKey, step.DeletesKey}},
	{"the evicted pods", func(s *site) string { return fmt.Sprint(s.Applications.Evictions) }, []step.EffectKind{step.EvictsPods}},
}

func (s *site) programVersions() (text string) {
	for _, name := range slices.Sorted(maps.Keys(s.Machines)) {
		m := s.Machines[name]
		text += fmt.Sprintln(m.APIServerVersion, m.Kubelet.Running, m.EtcdVersion, m.Software)
	}
	return text
}

// keyHolders leaves out hosts that are about to become members, which get the key by a copy.
func (s *site) keyHolders() (text string) {
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		if m := s.Machines[name]; m != nil && m.Disk[view.EtcdCAKey] != "" {
			text += name
		}
	}
	return text
}

// audit holds the rest of a run against its plan: each command that changes a simulated host must be
// a step, and must have declared what it does.
func (s *site) audit(p *step.Plan) {
	var steps []step.Step
	for _, stage := range p.Stages {
		for _, t := range stage.Tasks {
			steps = slices.Concat(steps, t.Steps, t.Undo, t.TakeBack, t.AfterFailure)
		}
	}
	values := make([]string, len(observables))
	for i, o := range observables {
		values[i] = o.value(s)
	}
	s.After = func(change string) {
		listed := slices.DeleteFunc(slices.Clone(steps), func(st step.Step) bool {
			exports := st.Action == step.Export && change == st.Host+": rm -rf "+st.Path
			return !exports && (len(st.Command) == 0 || !strings.HasPrefix(change, st.Host+": "+strings.Join(st.Command, " ")))
		})
		if strings.HasSuffix(change, " goes down") {
			return
		}
		if len(listed) == 0 {
			s.Errorf("the plan does not list %q", change)
		}
		for i, o := range observables {
			now := o.value(s)
			declared := slices.ContainsFunc(listed, func(st step.Step) bool { return st.Has(o.effects...) })
			if now != values[i] && !declared {
				s.Errorf("%q has changed %s, but declares none of %q", change, o.name, o.effects)
			}
			values[i] = now
		}
	}
}

// life takes a cluster through many kinds of plan, and returns the commands that have changed it.
func (s *site) life(run func(cluster.Input) (*cluster.Result, error)) (commands []string) {
	apply := func() {
		s.Helper()
		s.saw(run(s.input())).exits(0)
		commands = append(commands, slices.Sorted(slices.Values(s.Changes))...)
	}
	s.in.NoSnapshot = true
	s.edit("v1.37.1", "v1.36.4")
	s.addWorkers(2)
	apply()
	s.set("Hosts", "software: {containerd: v2.5.0}\nsysctls: {vm.swappiness: 1}")
	s.set("ClusterConfiguration", "apiServer: {extraArgs: [{name: v, value: '2'}]}")
	s.edit("v1.36.4", "v1.37.1")
	s.markAbsent("worker-2")
	apply()
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		s.Machines[name].Disk["/etc/kubernetes/pki/etcd/ca.crt"], s.Machines[name].Disk[view.EtcdCAKey] = "CA", "key"
	}
	for _, name := range newEtcdHosts {
		s.add(name, "etcd")
	}
	apply()
	return commands
}

func TestStepsDoWhatTheyDeclare(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.life(func(in cluster.Input) (*cluster.Result, error) {
			in.Confirm = func(_ context.Context, r *cluster.Result) error {
				s.audit(&r.Plan)
				return nil
			}
			return cluster.Apply(s.Context(), in)
		})
	})
}

// With other words in the hosts' answers, and in the names and reasons of the plan, the same commands run.
func TestWordingDecidesNothing(t *testing.T) {
	var lives [2][]string
	for i, reworded := range []bool{false, true} {
		simulate(t, "stacked", func(s *site) {
			s.Reworded = reworded
			lives[i] = s.life(func(in cluster.Input) (*cluster.Result, error) {
				in.Confirm = func(_ context.Context, r *cluster.Result) error {
					for i := 0; reworded && i < len(r.Stages); i++ {
						r.Stages[i].Name = "a stage"
						for j := range r.Stages[i].Tasks {
							r.Stages[i].Tasks[j].Reason = "a reason"
						}
					}
					return nil
				}
				return cluster.Apply(s.Context(), in)
			})
		})
	}
	equal(t, "commands", lives[0], lives[1])
}

// Only draft.go makes steps, and its functions ask for their effects. What judges a plan reads no text.
func TestStepsAreBuiltAndReadByTheirEffects(t *testing.T) {
	files, err := filepath.Glob("*/*.go")
	noError(t, err)
	below, err := filepath.Glob("plan/*/*.go")
	noError(t, err)
	files = slices.DeleteFunc(append(files, below...), func(name string) bool { return strings.HasSuffix(name, "_test.go") })
	judges := []string{
		"plan/apply_etcdmove.go", "plan/recover_keys.go", "plan/prove.go",
		"plan/step/plan.go", "bundle/supply.go",
	}
	for _, name := range append(judges, "plan/draft.go", "plan/verify/invariant.go") {
		if !slices.Contains(files, name) {
			t.Fatalf("%s is not among the files", name)
		}
	}
	positions := token.NewFileSet()
	for _, name := range files {
		file, err := parser.ParseFile(positions, name, nil, parser.SkipObjectResolution)
		noError(t, err)
		stepType := "step.Step"
		if file.Name.Name == "step" {
			stepType = "Step"
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.CompositeLit:
				if makes(n, stepType) && name != "plan/draft.go" {
					t.Errorf("%s: a step is made without its effects", positions.Position(n.Pos()))
				}
			case *ast.SelectorExpr:
				isText := n.Sel.Name == "Command" || n.Sel.Name == "Reason" || n.Sel.Name == "title"
				isJudge := file.Name.Name == "verify" || slices.Contains(judges, name)
				if isText && isJudge {
					t.Errorf("%s: a decision rests on %s", positions.Position(n.Pos()), n.Sel.Name)
				}
			}
			return true
		})
	}
}

// makes reports whether a literal is one of a type, or a list with such literals.
func makes(literal *ast.CompositeLit, typeName string) bool {
	list, isList := literal.Type.(*ast.ArrayType)
	if !isList {
		return literal.Type != nil && types.ExprString(literal.Type) == typeName
	}
	return types.ExprString(list.Elt) == typeName && slices.ContainsFunc(literal.Elts, func(e ast.Expr) bool {
		_, isLiteral := e.(*ast.CompositeLit)
		return isLiteral
	})
}
