// Package failure merges the errors of many hosts into one fault that a person can read.
package failure

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
)

// List has the first error of each host. Its zero value is empty, and safe for concurrent use.
type List struct {
	mu     sync.Mutex
	faults map[string]*faults.Fault
}

// Add records an error, unless it is nil.
func (l *List) Add(host string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil || l.faults[host] != nil {
		return
	}
	if l.faults == nil {
		l.faults = map[string]*faults.Fault{}
	}
	l.faults[host] = AsFault(err)
}

// Has reports whether a host has an error.
func (l *List) Has(host string) bool { return l.Of(host) != nil }

// Of returns the error of a host, or nil.
func (l *List) Of(host string) *faults.Fault {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.faults[host]
}

// Err returns nil, or a *faults.Fault with the highest exit code. Hosts with the same error
// share a line, and their fixes name the first of them.
func (l *List) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	groups := l.groups()
	if len(groups) == 0 {
		return nil
	}
	if len(groups) == 1 {
		f := *l.faults[groups[0][0]]
		f.What = report.Names(groups[0], report.Most) + ": " + f.What
		f.Fixes = advice.Of(groups[0][0]).Fixes(f.Fixes)
		return &f
	}
	all := &faults.Fault{What: fmt.Sprintf("%d hosts have problems", len(l.faults))}
	var lines []string
	for _, hosts := range groups {
		f, names := l.faults[hosts[0]], report.Names(hosts, report.Most)
		lines = append(lines, names+": "+strings.ReplaceAll(f.Error(), "\n", "\n  "))
		for _, fix := range advice.Of(hosts[0]).Fixes(f.Fixes) {
			if !strings.HasPrefix(fix.Text, advice.Source(names)) {
				fix = fix.Under(names)
			}
			all.With(fix)
		}
		all.Exit = max(all.Exit, f.Code())
	}
	all.Why = errors.New(strings.Join(lines, "\n"))
	return all
}

func (l *List) groups() (groups [][]string) {
	index := map[string]int{}
	for _, host := range slices.Sorted(maps.Keys(l.faults)) {
		key := l.faults[host].Error() + anonymous(host, l.faults[host].Fixes.Texts())
		if _, seen := index[key]; !seen {
			index[key] = len(groups)
			groups = append(groups, nil)
		}
		groups[index[key]] = append(groups[index[key]], host)
	}
	return groups
}

// anonymous returns fixes without the name of the host that has given them, in which equal ones differ. Those that
// hactl cluster has written about the host keep it, because each host needs its own.
func anonymous(host string, fixes []string) string {
	var words []string
	for _, fix := range fixes {
		own := strings.FieldsFunc(fix, func(r rune) bool { return strings.ContainsRune(" ,:;'", r) })
		if strings.Contains(fix, advice.Source(host)) || strings.Contains(fix, advice.On(host, "")) {
			own = slices.DeleteFunc(own, func(word string) bool { return word == host })
		}
		words = append(words, own...)
	}
	return strings.Join(words, " ")
}

// On returns an error with the name of its host, or nil.
func On(host string, err error) error {
	var l List
	l.Add(host, err)
	return l.Err()
}

// AsFault returns a copy of the fault in err, or a fault with its text.
func AsFault(err error) *faults.Fault {
	if f, ok := errors.AsType[*faults.Fault](err); ok {
		return f.Code().Fault(f.What, f.Why).With(f.Fixes...)
	}
	return &faults.Fault{What: err.Error()}
}
