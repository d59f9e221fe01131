package recreate

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/internal/faults"
)

// Query selects objects. Without selectors, it takes a namespace with all that is in it; the zero value takes everything.
type Query struct {
	namespace string
	selectors []selector
}

// selector is KIND[.GROUP][/NAME].
type selector struct{ text, kind, group, name string }

// precision says how a query has named an object. The more precisely, the fewer reasons there are to leave it out.
type precision int

const (
	byScope precision = iota + 1
	byKind
	byName
)

// ParseQuery reads a namespace, "" for all, and words as kubectl get takes them: KIND, KIND,KIND or KIND/NAME.
func ParseQuery(namespace string, words []string) (Query, error) {
	q := Query{namespace: namespace}
	if namespace != "" && len(validation.IsDNS1123Label(namespace)) > 0 {
		return q, faults.CodeUsage.Fault(fmt.Sprintf("%.80q cannot be the name of a namespace", namespace), nil, "name one namespace")
	}
	for _, word := range words {
		list := []string{word}
		if !strings.Contains(word, "/") {
			list = strings.Split(word, ",")
		}
		for _, text := range list {
			resource, name, hasName := strings.Cut(text, "/")
			resource = strings.ToLower(resource)
			isBadName := hasName && (name == "" || strings.Contains(name, "/"))
			if isBadName || len(validation.IsDNS1123Subdomain(resource)) > 0 {
				return q, faults.CodeUsage.Fault(fmt.Sprintf("%.80q is neither a kind nor KIND/NAME", word), nil,
					"write it as for kubectl, such as secrets or deployment/web")
			}
			kind, group, _ := strings.Cut(resource, ".")
			q.selectors = append(q.selectors, selector{text: text, kind: kind, group: group, name: name})
		}
	}
	return q, nil
}

// choose fills x.selected, and reports each part of the query that selects nothing.
func (x *extraction) choose(ctx context.Context) {
	matched := map[selector]bool{}
	for key := range x.source.Values {
		at, isObject := locate(strings.TrimPrefix(key, x.source.Prefix))
		if !isObject || !x.query.covers(at) {
			continue
		}
		if len(x.query.selectors) == 0 {
			x.selected[at] = byScope
		}
		for _, s := range x.query.selectors {
			if asked := x.match(ctx, s, at); asked > 0 {
				x.selected[at] = max(x.selected[at], asked)
				matched[s] = true
			}
		}
	}
	for at, asked := range x.selected {
		if asked < byName && isTransient(at, asked) {
			delete(x.selected, at)
		}
	}
	x.reportUnmatched(matched)
}

func (x *extraction) reportUnmatched(matched map[selector]bool) {
	place := ""
	if x.query.namespace != "" {
		place = " for the namespace " + x.query.namespace
	}
	if len(x.query.selectors) == 0 && len(x.selected) == 0 {
		x.problems.add(Remark{What: "the snapshot has no objects" + place})
		x.missing = true
	}
	for _, s := range x.query.selectors {
		if !matched[s] {
			x.problems.add(Remark{What: fmt.Sprintf("the snapshot has nothing that matches %q%s", s.text, place)})
			x.missing = true
		}
	}
}

// covers reports whether the query's namespace admits an object. One without a namespace needs a selector.
func (q Query) covers(at Location) bool {
	switch {
	case q.namespace == "" || at.Namespace == q.namespace:
		return true
	case at.Namespace != "":
		return false
	}
	return len(q.selectors) > 0 || at == Location{Directory: namespaces, Name: q.namespace}
}

// match returns how precisely a selector names an object, or zero.
func (x *extraction) match(ctx context.Context, s selector, at Location) precision {
	isOtherName := s.name != "" && s.name != at.Name
	if isOtherName || !x.isKind(s.kind, at) || !x.isInGroup(ctx, s.group, at) {
		return 0
	}
	if s.name != "" {
		return byName
	}
	if x.isOfOtherNamespace(ctx, at) {
		return 0
	}
	return byKind
}

// isOfOtherNamespace reports whether a Namespace or a volume has nothing to do with the query's namespace.
func (x *extraction) isOfOtherNamespace(ctx context.Context, at Location) bool {
	switch {
	case x.query.namespace == "":
	case at.Directory == namespaces:
		return at.Name != x.query.namespace
	case at.Directory == volumes:
		volume := x.related(ctx, at)
		return volume != nil && text(volume, "spec", "claimRef", "namespace") != x.query.namespace
	}
	return false
}

func (x *extraction) isKind(word string, at Location) bool {
	plural := at.Resource()
	if d := x.definitions[at.Directory]; d != nil {
		return word == plural || slices.Contains(d.names, word)
	}
	stem, endsInY := strings.CutSuffix(word, "y")
	isSingular := plural == word+"s" || plural == word+"es" || endsInY && plural == stem+"ies"
	return word == plural || isSingular || shortNames[word] == plural
}

// isInGroup also accepts an object whose group cannot be read, so that it is named as a problem.
func (x *extraction) isInGroup(ctx context.Context, group string, at Location) bool {
	if group == "" || at.group() != "" {
		return group == "" || group == at.group()
	}
	value, err := x.plain(ctx, at)
	if err != nil {
		return true
	}
	stored, err := groupOf(value)
	return err != nil || stored == group
}

// shortNames are the abbreviations that kubectl api-resources lists.
var shortNames = map[string]string{
	"cj": "cronjobs", "cm": configMaps, "crd": "customresourcedefinitions", "crds": "customresourcedefinitions",
	"csr": "certificatesigningrequests", "deploy": "deployments", "ds": "daemonsets", "ep": "endpoints", "ev": "events",
	"hpa": "horizontalpodautoscalers", "ing": "ingresses", "ip": "ipaddresses", "limits": "limitranges", "netpol": "networkpolicies",
	"no": "nodes", "ns": namespaces, "pc": "priorityclasses", "pdb": "poddisruptionbudgets", "po": pods, "pv": volumes, "pvc": claims,
	"quota": "resourcequotas", "rc": "replicationcontrollers", "rs": "replicasets", "sa": "serviceaccounts", "sc": "storageclasses",
	"sts": "statefulsets", "svc": "services", "vac": "volumeattributesclasses",
}
