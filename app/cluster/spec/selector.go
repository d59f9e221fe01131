package spec

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/hactl/hactl/config"
)

const maxSelector = 1024 // bytes

// selection has the names of the hosts that a selector matches. It is nil without a selector.
type selection map[string]bool

func (s selection) includes(h Host) bool { return s == nil || s[h.Name] }

// givenLabels returns the labels of a host's role, and its own.
func (s *Spec) givenLabels(h Host) map[string]string {
	given := map[string]string{}
	maps.Copy(given, s.roles[h.Role].Labels)
	maps.Copy(given, h.own.Labels)
	return given
}

// selectable returns the labels that selectors see. They follow from the file alone: a new host has no
// Node yet, and a kubelet could label its own to get another host's files.
func (s *Spec) selectable(h Host) labels.Set {
	set := s.givenLabels(h)
	set[corev1.LabelHostname] = h.Name
	if h.Role == ControlPlane {
		set[config.ControlPlaneRole] = ""
	}
	return set
}

// readSelector returns the hosts that a selector matches, and warns unless the entry concerns one of them.
func (l *loader) readSelector(at, text string, concerns func(Host) bool) selection {
	if text == "" {
		return nil
	}
	const fix = "write one as for kubectl, such as pool=storage or 'zone in (a,b)'"
	matched := selection{}
	if len(text) > maxSelector {
		l.problem(at, "", "has %d bytes; the limit is %d", len(text), maxSelector)
		return matched
	}
	selector, err := labels.Parse(text)
	if err != nil || selector.Empty() {
		l.problem(at, fix, "%.80q is not a label selector", text)
		return matched
	}
	for _, h := range l.Hosts {
		matched[h.Name] = selector.Matches(l.selectable(h))
	}
	if !slices.ContainsFunc(l.Hosts, func(h Host) bool { return matched[h.Name] && concerns(h) }) {
		l.unmatched = append(l.unmatched, config.Problem{
			Path: at, What: "matches no host, so the entry has no effect",
			Fix: "selectors see only the labels of hosts and roles in this file, and " + corev1.LabelHostname,
		})
	}
	return matched
}

// warnOfUnmatched adds the warnings of readSelector to those of the documents.
func (l *loader) warnOfUnmatched() {
	l.Documents.Locate(l.unmatched)
	for _, p := range l.unmatched {
		l.Documents.Warnings = append(l.Documents.Warnings, p.String())
	}
}

// SelectsFiles reports whether an entry of files for hosts of a role has a selector.
func (s *Spec) SelectsFiles(role Role) bool {
	return slices.ContainsFunc(s.Files, func(f File) bool { return f.hosts != nil && f.isFor(role) })
}
