package kubeadm

import (
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/config/kubeadm/document"
	"github.com/hactl/hactl/config/kubeadm/wire"
)

// withoutTLS matches the names under which other tools turn off TLS, or its checks, for a registry.
var withoutTLS = regexp.MustCompile(`(?i)insecure|verify|http|tls`)

// unknown reports a field that the type does not have, with a suggestion if there
// is one.
func (s *strict) unknown(key *yaml.Node, t reflect.Type, fields []wire.Field, at location) {
	name := key.Value
	if strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) }) {
		name = strconv.Quote(name)
	}
	path := at.child(name, document.PlainValue).path
	where := at.path
	if where == "" {
		where = s.kind
	}
	p := document.ProblemAt(key, s.inKind(path), s.meant(key.Value, fields), "%s does not have field %s", where, name)
	if t == reflect.TypeFor[wire.Registry]() && withoutTLS.MatchString(key.Value) {
		p.Fix = `for a registry without TLS, write mirrors: ["http://HOST:PORT"]; see: hactl help hosts.md a-registry-without-tls`
	}
	if f, ok := wire.Find(fields, key.Value); ok { // of another version
		p = document.ProblemAt(key, s.inKind(path), successor(path), "%s does not have field %s in %s; it exists in %s",
			where, key.Value, s.version, strings.Join(f.Versions, " and "))
	}
	s.keep(&s.unknownFields, p)
}

// meant suggests a field for a name.
func (s *strict) meant(name string, fields []wire.Field) string {
	var names []string
	for _, f := range fields {
		if f.In(s.version) {
			names = append(names, f.Name)
		}
	}
	if near := Nearest(name, names); near != "" {
		return "did you mean " + near + "?"
	}
	if paths := wire.PathsTo(s.root, name, s.version); len(paths) > 0 && len(paths) <= 3 {
		return "did you mean " + strings.Join(paths, " or ") + "?"
	}
	for _, version := range []string{s.version, Version} {
		for _, k := range kinds {
			if k.group != s.group || !slices.Contains(k.versions, version) {
				continue
			}
			if paths := wire.PathsTo(k.typ, name, version); len(paths) > 0 && len(paths) <= 3 {
				return k.name + " of " + version + " has " + strings.Join(paths, " and ")
			}
		}
	}
	return ""
}

// successor says what replaced a field that a version does not have.
func successor(path string) string {
	switch {
	case strings.HasSuffix(path, "timeoutForControlPlane"):
		return "use timeouts.controlPlaneComponentHealthCheck of InitConfiguration"
	case path == "discovery.timeout":
		return "use timeouts.discovery"
	case path == "useHyperKubeImage":
		return "remove it; the hyperkube image was removed"
	case path == "dns.type":
		return "remove it; only CoreDNS is supported"
	case strings.HasSuffix(path, "mergeMethod"):
		return "write the whole value of the argument"
	}
	return "change apiVersion to kubeadm.k8s.io/v1beta4"
}

// Nearest returns the most similar name, or the only one that begins with the
// given name, or "".
func Nearest(name string, names []string) string {
	longer := slices.DeleteFunc(slices.Clone(names), func(n string) bool { return !strings.HasPrefix(n, name) })
	if len(name) > 3 && len(longer) == 1 {
		return longer[0]
	}
	best, least := "", max(1, min(len(name)/3, 4))+1
	for _, n := range names {
		if strings.EqualFold(n, name) {
			return n
		}
		if d := distance(strings.ToLower(name), strings.ToLower(n)); d < least {
			best, least = n, d
		}
	}
	return best
}

// distance returns the edit distance of two words: insertions, deletions and
// replacements of letters, and swaps of neighbours.
func distance(a, b string) int {
	if len(a) > 100 || len(b) > 100 {
		return 100
	}
	before, last, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range last {
		last[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			row[j] = min(last[j]+1, row[j-1]+1, last[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], before[j-2]+1)
			}
		}
		before, last, row = last, row, before
	}
	return last[len(b)]
}
