package nodeinfo

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Allowance is what a drain may do to one workload: some of the words below, with commas between them.
type Allowance string

const (
	// MayGoDown lets its last ready pod go.
	MayGoDown Allowance = "may-go-down"
	// NotAwaited lets the next node begin before its pods are back.
	NotAwaited Allowance = "not-awaited"
	// LeftInPlace keeps its pods on a node that comes back.
	LeftInPlace Allowance = "leave-in-place"
	// IgnoreBudget deletes its pods if a disruption budget forbids their eviction.
	IgnoreBudget Allowance = "ignore-budget"
)

var allowances = []Allowance{MayGoDown, NotAwaited, LeftInPlace, IgnoreBudget}

// ParseAllowance reads words with commas or spaces between them. After an error, it allows nothing.
func ParseAllowance(text string) (a Allowance, _ error) {
	for _, word := range strings.Fields(strings.ReplaceAll(text, ",", " ")) {
		if !slices.Contains(allowances, Allowance(word)) {
			return "", fmt.Errorf("%.40q is not %s, %s, %s or %s", word, MayGoDown, NotAwaited, LeftInPlace, IgnoreBudget)
		}
		a = a.And(Allowance(word))
	}
	return a, nil
}

// And returns the words of both, in a fixed order.
func (a Allowance) And(other Allowance) Allowance {
	var words []string
	for _, word := range allowances {
		if slices.Contains(strings.Split(string(a+","+other), ","), string(word)) {
			words = append(words, string(word))
		}
	}
	return Allowance(strings.Join(words, ","))
}

// Has reports whether all words of the other one are allowed.
func (a Allowance) Has(other Allowance) bool { return a.And(other) == a.And("") }

// DrainException is an allowance from the operator. Without Name it is for a namespace, and without Kind for any kind.
type DrainException struct {
	Namespace, Kind, Name string
	Allows                Allowance
}

// Target is NAMESPACE, NAMESPACE/NAME or NAMESPACE/KIND/NAME.
func (e DrainException) Target() string {
	return strings.Join(strings.Fields(e.Namespace+" "+e.Kind+" "+e.Name), "/")
}

func (e DrainException) String() string { return e.Target() + "=" + string(e.Allows) }

// Matches reports whether the exception is for a workload.
func (e DrainException) Matches(w Workload) bool {
	return e.Namespace == w.Namespace && (e.Name == "" || e.Name == w.Name) && (e.Kind == "" || strings.EqualFold(e.Kind, w.Kind))
}

var exceptionTarget = regexp.MustCompile(`^([a-z0-9][a-z0-9-]{0,62})(?:(?:/([A-Za-z0-9]{1,63}))?/([a-z0-9][a-z0-9.-]{0,252}))?$`)

// ParseTarget is the reverse of Target.
func ParseTarget(text string) (DrainException, error) {
	parts := exceptionTarget.FindStringSubmatch(text)
	if parts == nil {
		return DrainException{}, fmt.Errorf("%.80q is not NAMESPACE, NAMESPACE/NAME or NAMESPACE/KIND/NAME", text)
	}
	return DrainException{Namespace: parts[1], Kind: parts[2], Name: parts[3]}, nil
}

// ParseExceptions reads exceptions as String writes them, with spaces between them.
func ParseExceptions(text string) (list []DrainException, _ error) {
	for _, entry := range strings.Fields(text) {
		target, words, _ := strings.Cut(entry, "=")
		e, err := ParseTarget(target)
		if err != nil {
			return nil, err
		}
		e.Allows, err = ParseAllowance(words)
		if err != nil {
			return nil, err
		}
		if e.Allows == "" {
			return nil, fmt.Errorf("the exception for %s allows nothing", target)
		}
		list = append(list, e)
	}
	return list, nil
}
