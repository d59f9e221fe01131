// Package workflow is the engine that runs a use case: a readable list of
// phases, each of which observes, applies and observes again. It depends neither
// on commands nor on Kubernetes. The phases are in the packages below phases/,
// one for each family.
package workflow

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/faults"
)

// State is the result of Observe.
type State int

const (
	// Missing means that Apply must run.
	Missing State = iota
	// Done means that everything that Apply would make exists with the right
	// content.
	Done
)

// DoneIf returns Done if done is true and err is nil, else Missing and err.
func DoneIf(done bool, err error) (State, error) {
	if err != nil || !done {
		return Missing, err
	}
	return Done, nil
}

// Phase is one named step of a use case. S is the data that the phases share.
//
// A phase has either Apply, with or without Observe, or sub-phases.
type Phase[S any] struct {
	// Name is one path element, as users type it ("apiserver").
	Name string
	// Aliases are other names for it.
	Aliases []string
	// Title says what the phase does: "write the certificates".
	Title string
	// Reads and Writes name the inputs and results of the phase: files, objects,
	// services.
	Reads, Writes []string
	// Flags names the flags that the phase takes if it runs alone, in addition
	// to those of all phases of its use case; "-name" excludes one of these. A
	// phase without flags takes those of its parent, a parent takes those of
	// all its sub-phases.
	Flags []string
	// Patches is set if users can patch what the phase writes, Version if it
	// needs the Kubernetes version, Worker if it also runs on worker nodes.
	Patches, Version, Worker bool
	// Hidden excludes the phase from lists.
	Hidden bool
	// Required means that --skip-phases cannot skip the phase, because it
	// prevents damage.
	Required bool

	// Skip returns why the phase is skipped in this run, or "".
	Skip func(*S) string
	// Observe compares what exists with what Apply would make. It changes
	// nothing. A phase without Observe always runs.
	Observe func(context.Context, *S) (State, error)
	// Apply makes Observe report Done. It may run twice.
	Apply func(context.Context, *S) error
	// Undo rolls back what Apply made visible to others, but never user data.
	// It runs if this phase fails after Apply has begun, or if a later phase
	// fails.
	Undo func(context.Context, *S) error

	// Phases are the sub-phases, in order.
	Phases []Phase[S]
}

// Lift turns a phase over T into a phase over S, so that use cases can share
// phases. It calls view at every call of the phase.
func Lift[S, T any](p Phase[T], view func(*S) *T) Phase[S] {
	q := Phase[S]{
		Name: p.Name, Aliases: p.Aliases, Title: p.Title,
		Reads: p.Reads, Writes: p.Writes, Hidden: p.Hidden, Required: p.Required,
		Flags: p.Flags, Patches: p.Patches, Version: p.Version, Worker: p.Worker,
	}
	if p.Skip != nil {
		q.Skip = func(s *S) string { return p.Skip(view(s)) }
	}
	if p.Observe != nil {
		q.Observe = func(ctx context.Context, s *S) (State, error) { return p.Observe(ctx, view(s)) }
	}
	if p.Apply != nil {
		q.Apply = func(ctx context.Context, s *S) error { return p.Apply(ctx, view(s)) }
	}
	if p.Undo != nil {
		q.Undo = func(ctx context.Context, s *S) error { return p.Undo(ctx, view(s)) }
	}
	for _, sub := range p.Phases {
		q.Phases = append(q.Phases, Lift(sub, view))
	}
	return q
}

// Walk calls visit for every phase of the list, parents first, with its
// path ("certs/apiserver").
func Walk[S any](list []Phase[S], visit func(path string, p *Phase[S])) {
	walk("", list, visit)
}

func walk[S any](parent string, list []Phase[S], visit func(string, *Phase[S])) {
	for i := range list {
		path := join(parent, list[i].Name)
		visit(path, &list[i])
		walk(path, list[i].Phases, visit)
	}
}

// Needed reports whether need returns true for a phase that runs. only is as in
// Options: if it is empty, all phases of the list run.
func Needed[S any](list []Phase[S], only []string, need func(*Phase[S]) bool) bool {
	found := false
	Walk(list, func(path string, p *Phase[S]) {
		runs := len(only) == 0 || within(path, only) || above(path, only)
		found = found || runs && need(p)
	})
	return found
}

// Resolve returns the canonical paths of phases that users have typed: it replaces
// aliases, and drops a last element "all". If a path is not in the list, the
// error is a *Fault that lists the phases.
func Resolve[S any](list []Phase[S], typed []string) ([]string, error) {
	var paths []string
	for _, t := range typed {
		path, ok := resolve(list, strings.Split(strings.Trim(t, "/"), "/"))
		if !ok {
			return nil, unknown(list, t)
		}
		if !slices.Contains(paths, path) {
			paths = append(paths, path)
		}
	}
	return paths, nil
}

func resolve[S any](list []Phase[S], elements []string) (string, bool) {
	for i := range list {
		p := &list[i]
		if !strings.EqualFold(p.Name, elements[0]) && !slices.Contains(p.Aliases, strings.ToLower(elements[0])) {
			continue
		}
		rest := elements[1:]
		if len(rest) == 0 || (len(rest) == 1 && rest[0] == "all" && len(p.Phases) > 0) {
			return p.Name, true
		}
		sub, ok := resolve(p.Phases, rest)
		return join(p.Name, sub), ok
	}
	return "", false
}

func unknown[S any](list []Phase[S], typed string) error {
	var paths []string
	Walk(list, func(path string, p *Phase[S]) {
		if !p.Hidden {
			paths = append(paths, path)
		}
	})
	return faults.CodeUsage.Fault(fmt.Sprintf("phase %q does not exist", typed), nil, "use one of: "+strings.Join(paths, " "))
}

// Skippable returns a *Fault if one of the canonical paths names a required
// phase.
func Skippable[S any](list []Phase[S], skip []string) (err error) {
	Walk(list, func(path string, p *Phase[S]) {
		if err == nil && p.Required && within(path, skip) {
			err = faults.CodeUsage.Fault("phase "+path+" cannot be skipped: it prevents the loss of a cluster or its data", nil,
				"remove it from --skip-phases, and see what it reports")
		}
	})
	return err
}

func join(parent, name string) string {
	if parent == "" {
		return name
	}
	return parent + "/" + name
}

// within reports whether path is one of the listed paths or below one.
func within(path string, listed []string) bool {
	return slices.ContainsFunc(listed, func(l string) bool {
		return path == l || strings.HasPrefix(path, l+"/")
	})
}

// above reports whether a listed path is below path.
func above(path string, listed []string) bool {
	return slices.ContainsFunc(listed, func(l string) bool { return strings.HasPrefix(l, path+"/") })
}
