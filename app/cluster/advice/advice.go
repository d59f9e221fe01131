// Package advice turns the actions of node commands into lines that can be pasted on the operator's
// machine. In the words around them, it only exchanges terms: a host's name for "this machine", and a field
// of the file for a flag.
package advice

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/hactl/hactl/internal/faults"
)

// Where a command can run, besides a host with its name. hactl cluster ssh takes a role for the
// first such host that answers.
const (
	AnyControlPlane = "control-plane"
	anyEtcdHost     = "etcd"
	// SomeHost is for the user to fill in.
	SomeHost = "HOST"
)

// Limits of one list of fixes.
const (
	mostFixes = 20
	mostBytes = 4096 // of each fix
	mostHosts = 7    // that get a line for one action
)

// clusterCommand matches those that a host may advise: none of them accepts a risk, or runs without a question.
var clusterCommand = regexp.MustCompile(`^hactl cluster (apply|repair|reboot|renew [a-z-]+|(rotate-ca|encryption [a-z-]+)( all| --(finish|rollback|status))?)$`)

// GiveUp is the advice for a host that is lost or cannot be trusted.
func GiveUp(host string) string { return giveUp(host).String() }

// SameMachine is the advice for two hosts at whose addresses one machine answers.
func SameMachine() []string {
	return []string{
		"list each machine once",
		"if it has borrowed the address of a lost host, set absent: true for that host, and name it in --lost",
	}
}

func giveUp(host string) faults.Action {
	return faults.Operator.Run("set absent: true for "+host+" and run", "hactl cluster apply --lost "+host)
}

// Origin says where advice comes from.
type Origin struct {
	// Speaker is the host that has given it.
	Speaker string
	// Untrusted confines the commands to the speaker, and puts its name before each line, so that none
	// passes for hactl's own.
	Untrusted bool
	// NoNode says that the speaker runs no kubelet, so that the file has no nodeRegistration for it.
	NoNode bool
	// ControlPlanes are those of the file; nil if they are not known.
	ControlPlanes []string
	// Answers reports whether a host answers over SSH; nil if that is not known.
	Answers func(host string) bool
	// Silent reports whether a host was asked, and has not answered; nil if that is not known.
	Silent func(host string) bool
	// Listed reports whether the file has a host; nil if that is not known.
	Listed func(host string) bool
	// Recovers says that the advice is for a recovery, during which most cluster commands refuse.
	Recovers bool
	// Lacks reports whether the command that was run has no flag of this name; nil if that is not known.
	Lacks func(flag string) bool
}

// Of returns the origin of trusted advice for a host.
func Of(host string) Origin { return Origin{Speaker: host} }

// Source returns what stands before the words of a host.
func Source(host string) string { return host + " says" }

// Fixes returns fixes in which each action is one for the operator's machine.
// It is for a report that names the speaker itself.
func (o Origin) Fixes(fixes faults.Fixes) faults.Fixes {
	return faults.Offer(o.render(fixes)...)
}

// Quoted is Fixes with the speaker's name before those that have no action.
func (o Origin) Quoted(fixes faults.Fixes) faults.Fixes {
	list := o.render(fixes)
	for i, a := range list {
		if a.Command == "" && !o.Untrusted {
			list[i] = a.Under(Source(o.Speaker))
		}
	}
	return faults.Offer(list...)
}

// Findings applies Fixes to each finding, in place.
func (o Origin) Findings(findings []faults.Finding) {
	for i, f := range findings {
		findings[i].Fix = o.Fixes(f.Fix)
	}
}

func (o Origin) render(fixes faults.Fixes) (list []faults.Action) {
	for _, given := range fixes[:min(len(fixes), mostFixes)] {
		given = o.Reword(bounded(given))
		if given.String() == "" {
			continue
		}
		for _, a := range o.lines(o.Confine(given)) {
			if o.Untrusted {
				a = a.Under(Source(o.Speaker))
			}
			if !slices.Contains(list, a) {
				list = append(list, a)
			}
		}
	}
	return list
}

// bounded returns a fix as one line. If that changes it, its command is no longer offered.
func bounded(a faults.Action) faults.Action {
	text := strings.NewReplacer("\n", " ", "\r", " ").Replace(a.String())
	if len(text) > mostBytes {
		text = strings.ToValidUTF8(text[:mostBytes], "") + "…"
	}
	if text != a.String() || strings.ContainsFunc(a.Command, unicode.IsControl) {
		return faults.Say(text)
	}
	return a
}

// lines returns what the operator does for an action: nothing if it gives up hosts that answer.
func (o Origin) lines(a faults.Action) (list []faults.Action) {
	if a.Command == "" || a.Place == faults.Operator {
		return []faults.Action{a}
	}
	if a.Lost != "" { // the file would bring back a node that is only removed
		lost := slices.DeleteFunc(names(a.Lost), o.answers)
		if len(lost) == 0 {
			return nil
		}
		if len(lost) > mostHosts {
			lost = []string{SomeHost}
		}
		if o.Recovers {
			return []faults.Action{faults.Say("keep " + strings.Join(lost, ",") + " off, and add that to --lost").Under(a.Text)}
		}
		return []faults.Action{giveUp(strings.Join(lost, ",")).Under(a.Text).Then(a.After)}
	}
	if !o.Untrusted && clusterCommand.MatchString(a.Cluster) && o.canRun(a.Cluster) {
		return []faults.Action{faults.Operator.Run("", a.Cluster)}
	}
	hosts := o.hosts(a)
	if o.Silent != nil && len(hosts) > 0 {
		silent := hosts[0]
		if hosts = slices.DeleteFunc(hosts, o.Silent); len(hosts) == 0 {
			return []faults.Action{faults.Say("check the power and the network of " + silent)}
		}
	}
	if len(hosts) > mostHosts {
		hosts = []string{hosts[0], SomeHost}
	}
	for _, host := range hosts {
		isOutside := a.Place == faults.OnHost && host != SomeHost && o.Listed != nil && !o.Listed(host)
		if isOutside { // hactl cluster ssh knows only the hosts of the file
			list = append(list, faults.Say(a.Under("log in to "+host+" as root").String()))
		} else {
			list = append(list, a.ForOperator(o.pasteable(host, a.Command)))
		}
	}
	return list
}

func (o Origin) answers(host string) bool { return o.Answers != nil && o.Answers(host) }

// hosts returns where an action for hosts runs.
func (o Origin) hosts(a faults.Action) []string {
	switch a.Place {
	case faults.Here:
		return names(o.Speaker)
	case faults.OnHost:
		return names(a.Host)
	case faults.AnyControlPlane:
		return []string{AnyControlPlane}
	case faults.AnyEtcdHost:
		return []string{anyEtcdHost}
	case faults.EachControlPlane:
		return names(strings.Join(o.ControlPlanes, ","))
	case faults.OtherControlPlane:
		for _, host := range o.ControlPlanes {
			if host != o.Speaker && o.answers(host) {
				return []string{host}
			}
		}
	}
	return []string{SomeHost}
}
