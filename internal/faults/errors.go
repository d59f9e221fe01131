// Package faults has what hactl says when something is wrong: errors, findings, their exit codes and their fixes.
package faults

import (
	"context"
	"errors"
	"fmt"
)

// Code is the exit code that an error asks for.
type Code int

// The exit codes of hactl, as every help text lists them.
const (
	CodeFailed      Code = 1
	CodeUsage       Code = 2 // usage or configuration
	CodePreflight   Code = 3
	CodeTimeout     Code = 4
	CodeUnsafe      Code = 5 // refused as unsafe
	CodeInterrupted Code = 130
)

// Fault returns a fault that asks for this exit code: what is wrong, why (nil if
// that says it all), and how to mend it, in order.
func (c Code) Fault(what string, why error, fixes ...string) *Fault {
	return &Fault{What: what, Why: why, Fixes: Words(fixes...), Exit: c}
}

// Fault is an error that users can act on: what is wrong, why, and how to fix it.
// Other error types can offer the same with methods Fix() []string and
// Code() Code, and with FixActions() []faults.Action, which has all fixes as data.
type Fault struct {
	What  string // one line, without full stop
	Why   error  // the cause, may be nil
	Fixes Fixes
	Exit  Code // zero means CodeFailed
}

// Error returns what is wrong and why in one line.
func (f *Fault) Error() string {
	if f.Why == nil {
		return f.What
	}
	return f.What + ": " + f.Why.Error()
}

// Unwrap returns the cause.
func (f *Fault) Unwrap() error { return f.Why }

// Fix returns how to fix it.
func (f *Fault) Fix() []string { return f.Fixes.Texts() }

// FixActions returns the same as data.
func (f *Fault) FixActions() []Action { return f.Fixes }

// With adds fixes, and returns the fault.
func (f *Fault) With(list ...Action) *Fault {
	f.Fixes = f.Fixes.With(list...)
	return f
}

// FixesOf returns the fixes of the first error in the tree of err that offers some.
func FixesOf(err error) Fixes {
	var fixer interface{ Fix() []string }
	if !errors.As(err, &fixer) {
		return nil
	}
	typed, ok := fixer.(interface{ FixActions() []Action })
	if !ok {
		return Words(fixer.Fix()...)
	}
	return Offer(typed.FixActions()...)
}

// Code returns the exit code that the fault asks for.
func (f *Fault) Code() Code {
	if f.Exit == 0 {
		return CodeFailed
	}
	return f.Exit
}

// Check is one look at the machine or the cluster before anything is changed.
// Name is what --ignore-preflight-errors calls it.
//
// Run changes nothing, and may run at the same time as all other checks. Its
// error is one finding, or several if it is a joined error: a WarningError is shown
// and stops nothing, everything else is a failure.
type Check struct {
	Name string
	Run  func(context.Context) error
}

// WarningError is a finding of a Check that stops nothing.
type WarningError string

// Error returns the warning.
func (w WarningError) Error() string { return string(w) }

// Warningf formats a WarningError.
func Warningf(format string, args ...any) error { return WarningError(fmt.Sprintf(format, args...)) }

// Findings returns the findings in the error of a Check, in order.
func Findings(err error) []error {
	if err == nil {
		return nil
	}
	_, whole := err.(interface{ Fix() []string })
	joined, ok := err.(interface{ Unwrap() []error })
	if whole || !ok {
		return []error{err}
	}
	var all []error
	for _, one := range joined.Unwrap() {
		all = append(all, Findings(one)...)
	}
	return all
}

// PhaseError reports in which phase a run failed.
type PhaseError struct {
	Phase string // the path
	Err   error
}

func (e *PhaseError) Error() string { return e.Phase + ": " + e.Err.Error() }

// Unwrap returns the failure itself.
func (e *PhaseError) Unwrap() error { return e.Err }

// ErrUnfinished reports that a phase ended without an error, but its result is
// missing or wrong.
var ErrUnfinished = errors.New("the phase finished, but its result is missing or wrong")
