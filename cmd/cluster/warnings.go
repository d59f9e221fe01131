package cluster

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/app/cluster"
)

// warning is one that several hosts may have given, perhaps with their own names and figures.
type warning struct {
	text, form string
	// hosts have given this text, and alike one of the same form.
	hosts, alike []string
}

var figures = regexp.MustCompile(`\d+`)

func addWarning(list []*warning, e cluster.Event) []*warning {
	form := figures.ReplaceAllString(strings.ReplaceAll(e.Reason, e.Host, ""), "0")
	if i := slices.IndexFunc(list, func(w *warning) bool { return w.text == e.Reason }); i >= 0 {
		list[i].hosts = append(list[i].hosts, e.Host)
		return list
	}
	isOfOtherHosts := func(w *warning) bool {
		return w.form == form && !slices.Contains(w.hosts, e.Host) && !slices.Contains(w.alike, e.Host)
	}
	if i := slices.IndexFunc(list, isOfOtherHosts); i >= 0 {
		list[i].alike = append(list[i].alike, e.Host)
		return list
	}
	return append(list, &warning{text: e.Reason, form: form, hosts: []string{e.Host}})
}

func (w *warning) String() string {
	names := func(hosts []string) string {
		hosts = slices.Compact(slices.Sorted(slices.Values(hosts)))
		if more := len(hosts) - mostWarned; more > 0 {
			return strings.Join(hosts[:mostWarned], ", ") + " and " + strconv.Itoa(more) + " more"
		}
		return strings.Join(hosts, ", ")
	}
	who := names(w.hosts)
	if len(w.alike) > 0 {
		who += " (and similarly " + names(w.alike) + ")"
	}
	return "warning: " + who + ": " + strings.ReplaceAll(strings.TrimSpace(w.text), "\n", "\n  ")
}
