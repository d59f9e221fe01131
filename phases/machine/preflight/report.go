package preflight

import (
	"errors"
	"slices"
	"strings"

	"github.com/hactl/hactl/config/ranges"
	"github.com/hactl/hactl/internal/faults"
)

// Failure is one thing that is wrong.
type Failure struct {
	Check string // the name that --ignore-preflight-errors knows
	What  string // one line, without full stop
	Why   error  // the cause, may be nil
	Fixes faults.Fixes

	err error // as the check returned it, unless What and Why hold all of it
}

// Error gives check, what and why in one line.
func (f *Failure) Error() string { return f.Check + ": " + f.text() }

// Unwrap returns the cause, or the error of the check.
func (f *Failure) Unwrap() error {
	if f.err == nil {
		return f.Why
	}
	return f.err
}

// Fix returns how to fix it.
func (f *Failure) Fix() []string { return f.Fixes.Texts() }

// FixActions returns the same as data.
func (f *Failure) FixActions() []faults.Action { return f.Fixes }

func (f *Failure) isWarning() bool {
	_, is := errors.AsType[faults.WarningError](f.err)
	return is
}

func (f *Failure) text() string {
	if f.Why == nil {
		return f.What
	}
	return f.What + ": " + f.Why.Error()
}

// Report is everything that is wrong with the machine, in the order of the
// checks. It is an error if there are failures.
type Report struct {
	Failures []Failure
	// Ignored are the failures that the user asked to ignore.
	Ignored []Failure
}

// Error returns each failure in a line of its own, below a headline if there are
// several.
func (r *Report) Error() string {
	if len(r.Failures) == 1 {
		return r.Failures[0].Error()
	}
	lines := []string{r.Headline()}
	for _, f := range r.Failures {
		lines = append(lines, f.Error())
	}
	return strings.Join(lines, "\n")
}

// Headline says how much is wrong.
func (r *Report) Headline() string {
	return count(len(r.Failures), "problem") + " to fix on this machine"
}

// Unwrap returns the failures, each a *Failure.
func (r *Report) Unwrap() []error {
	var errs []error
	for i := range r.Failures {
		errs = append(errs, &r.Failures[i])
	}
	return errs
}

// Fix returns how to fix all of them, each line with its check if there are
// several, and how to ignore what may be intentional.
func (r *Report) Fix() []string { return faults.Fixes(r.FixActions()).Texts() }

// FixActions returns the same as data.
func (r *Report) FixActions() (list []faults.Action) {
	for _, f := range r.Failures {
		for _, a := range f.Fixes {
			if len(r.Failures) > 1 {
				a = a.Under(f.Check)
			}
			list = append(list, a)
		}
	}
	if flag := r.IgnoreFlag(); flag != "" {
		list = append(list, faults.Say("or, if this is intentional: "+flag))
	}
	return list
}

// IgnoreFlag is the flag that makes warnings of those failures with which a
// node may still work, "" if there are none. Others can be ignored too, but
// that is not advised.
func (r *Report) IgnoreFlag() string {
	var names []string
	for _, f := range r.Failures {
		bears := slices.ContainsFunc(ignorable(), func(b string) bool { return strings.HasPrefix(f.Check, b) })
		if bears && !slices.Contains(names, f.Check) {
			names = append(names, f.Check)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "--ignore-preflight-errors=" + strings.Join(names, ",")
}

// ignorable are the beginnings of the names of such checks.
func ignorable() []string {
	return []string{
		"NumCPU", "Mem", "ClockSane", "Swap", "SystemVerification", "FileExisting-", "FileContent-",
		"ControlPlaneEndpoint", "HTTPProxy", imagePull, "Resolver", "CgroupDriver", "PublicToken", ranges.CheckName,
	}
}

// Code is faults.CodePreflight.
func (r *Report) Code() faults.Code { return faults.CodePreflight }

// failure describes a finding of a check.
func failure(check string, err error) Failure {
	// The fault itself is not kept: a caller that looks for a fault in a report
	// must not mistake one of many for the whole.
	if f, ok := err.(*faults.Fault); ok {
		return Failure{Check: check, What: f.What, Why: f.Why, Fixes: f.Fixes}
	}
	f := Failure{Check: check, What: err.Error(), err: err}
	f.Fixes = faults.FixesOf(err)
	return f
}
