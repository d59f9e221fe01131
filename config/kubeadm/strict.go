package kubeadm

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm/document"
	"github.com/hactl/hactl/config/kubeadm/wire"
)

// Limits of a file, and of each document with its aliases expanded: a kilobyte of
// YAML can expand to gigabytes.
const (
	maxNodes = 100_000
	maxDepth = 100
)

// strict decodes YAML nodes into Go values by their JSON tags. It reports every
// mistake with its place and continues.
type strict struct {
	group, kind, version string
	root                 reflect.Type
	problems             []config.Problem
	unknownFields        []config.Problem
	places               places // of every value
	fields               map[reflect.Type][]wire.Field
	nodes, size, depth   int  // values, bytes of text and levels so far, aliases expanded
	full                 bool // the limits are reached
	hasAliases           bool // so far
}

// location is the decoder's place in the tree.
type location struct {
	path string
	use  document.ValueUse
}

func (l location) child(name string, use document.ValueUse) location {
	if l.path != "" {
		name = l.path + "." + name
	}
	return location{name, l.use && use}
}

func (l location) item(i int) location {
	return location{fmt.Sprintf("%s[%d]", l.path, i), l.use}
}

// decode decodes a document into the value that into points to. The version of the
// document decides which fields exist.
func decode(d *document.Document, into any) (*strict, []config.Problem) {
	v := reflect.ValueOf(into).Elem()
	s := &strict{
		group: d.GVK.Group, kind: d.GVK.Kind, version: d.GVK.Version, root: v.Type(),
		places: places{}, fields: map[reflect.Type][]wire.Field{},
	}
	s.value(d.Root, v, location{"", document.PlainValue})
	return s, s.problems
}

func (s *strict) add(n *yaml.Node, path, fix, format string, args ...any) {
	s.keep(&s.problems, document.ProblemAt(n, s.inKind(path), fix, format, args...))
}

// keep adds to a list of problems, up to the limit of all lists.
func (s *strict) keep(list *[]config.Problem, p config.Problem) {
	if len(s.problems)+len(s.unknownFields) > document.MaxProblems {
		s.full = true
		return
	}
	*list = append(*list, p)
}

// inKind returns the path for messages: those of a component configuration begin
// with its kind.
func (s *strict) inKind(path string) string {
	if s.group != group && s.group != ownGroup {
		return strings.TrimSuffix(s.kind+"."+path, ".")
	}
	return path
}

func (s *strict) value(n *yaml.Node, v reflect.Value, at location) {
	if !s.enter(n, at) {
		return
	}
	defer func() { s.depth-- }()
	s.places[at.path] = n
	n = document.Resolve(n)
	if n.Kind == yaml.ScalarNode && document.Classify(n) == document.NullScalar {
		return
	}
	if v.Kind() == reflect.Pointer {
		v.Set(reflect.New(v.Type().Elem()))
		v = v.Elem()
	}
	n = s.respellValue(n, v.Type())
	switch {
	case v.Type() == reflect.TypeFor[wire.ArgList]() && s.argsAreMap():
		s.argMap(n, v, at)
	case wire.DecodesItself(v.Type()):
		s.itself(n, v, at)
	case v.Kind() == reflect.Struct:
		s.structure(n, v, at)
	case v.Kind() == reflect.Slice:
		s.slice(n, v, at)
	case v.Kind() == reflect.Map:
		s.mapping(n, v, at)
	default:
		s.scalar(n, v, at)
	}
}

// enter counts a node and reports whether it is within the limits. If so, the
// caller must decrement the depth when it leaves the node.
func (s *strict) enter(n *yaml.Node, at location) bool {
	if !s.spend(n, at, len(document.Resolve(n).Value)) {
		return false
	}
	s.depth++
	return true
}

// spend counts a value, or a name in a map, with its bytes. It reports whether all
// is within the limits; if not, the rest of the document must be ignored.
func (s *strict) spend(n *yaml.Node, at location, size int) bool {
	s.nodes++
	s.size += size
	s.hasAliases = s.hasAliases || n.Kind == yaml.AliasNode
	if s.full {
		return false
	}
	excess, fix := s.excess()
	if excess == "" {
		return true
	}
	if s.hasAliases {
		excess, fix = excess+", with its aliases expanded", "use fewer aliases, or "+fix
	}
	s.add(n, at.path, fix, "the document %s", excess)
	s.full = true
	return false
}

// excess names the limit that the document has passed, and the way below it. It returns "" within the limits.
func (s *strict) excess() (what, fix string) {
	fix = "leave out what has its default"
	if s.kind == KindHosts {
		fix = "set what hosts share once, under roles, and move the values of charts into valuesFiles"
	}
	switch {
	case s.nodes > maxNodes:
		return fmt.Sprintf("has more than %d names and values", maxNodes), fix
	case s.size > document.MaxSize:
		return fmt.Sprintf("has more than %d MiB of text", document.MaxSize>>20), fix
	case s.depth >= maxDepth:
		return fmt.Sprintf("is nested more than %d levels deep", maxDepth), "nest it less"
	}
	return "", ""
}

// argsAreMap reports whether extra arguments are a map of name to value.
func (s *strict) argsAreMap() bool { return s.version == "v1beta2" || s.version == "v1beta3" }

// mismatch reports a value that is not of type t. A type that contains a secret
// counts as one: a secret may be where the map around it is expected.
func (s *strict) mismatch(n *yaml.Node, t reflect.Type, at location, expected, fix string) {
	s.add(n, at.path, fix, "expected %s, got %s", expected, document.Describe(n, at.use && document.ValueUse(!wire.HasSecret(t))))
}

func (s *strict) structure(n *yaml.Node, v reflect.Value, at location) {
	if n.Kind != yaml.MappingNode {
		fix := ""
		if s.kind == KindHosts && isTaint(v.Type()) {
			fix = "write KEY=VALUE:EFFECT, such as gpu=true:NoSchedule"
		}
		s.mismatch(n, v.Type(), at, "a map", fix)
		return
	}
	fields, ok := s.fields[v.Type()]
	if !ok {
		fields = wire.FieldsOf(v.Type())
		s.fields[v.Type()] = fields
	}
	for _, e := range s.unique(n, at) {
		if s.full {
			return
		}
		f, ok := wire.Find(fields, e.Key.Value)
		if !ok || !f.In(s.version) {
			s.unknown(e.Key, v.Type(), fields, at)
			continue
		}
		if embedded := v.Field(f.Index[0]); len(f.Index) > 1 && embedded.Kind() == reflect.Pointer && embedded.IsNil() {
			embedded.Set(reflect.New(embedded.Type().Elem()))
		}
		place := at.child(f.Name, document.ValueUse(!f.Secret))
		if f.Long != "" && document.Resolve(e.Value).Kind == yaml.SequenceNode {
			s.shortOrLong(e.Value, v.FieldByIndex(f.Index), v.FieldByName(f.Long), place)
			continue
		}
		if value := s.respellField(e.Value, f, place); value != nil {
			s.value(value, v.FieldByIndex(f.Index), place)
		}
	}
}

// shortOrLong decodes a list whose entries are strings or maps into both of its fields; see wire.Field.
func (s *strict) shortOrLong(n *yaml.Node, short, long reflect.Value, at location) {
	s.places[at.path] = n
	for i, item := range document.Resolve(n).Content {
		if s.full {
			return
		}
		entry := reflect.New(long.Type().Elem()).Elem()
		if document.Resolve(item).Kind == yaml.MappingNode {
			s.value(item, entry, at.item(i))
		} else {
			s.value(item, entry.Field(0), at.item(i))
		}
		short.Set(reflect.Append(short, entry.Field(0)))
		long.Set(reflect.Append(long, entry))
	}
}

func (s *strict) slice(n *yaml.Node, v reflect.Value, at location) {
	if n.Kind != yaml.SequenceNode {
		fix := ""
		if n.Kind == yaml.ScalarNode && v.Type().Elem().Kind() == reflect.String && at.use == document.PlainValue {
			fix = "write it as [" + strconv.Quote(n.Value) + "]"
		}
		if n.Kind == yaml.MappingNode && v.Type() == reflect.TypeFor[wire.ArgList]() {
			fix = "since v1beta4 arguments are a list: - name: …, value: …"
		}
		s.mismatch(n, v.Type(), at, "a list", fix)
		return
	}
	v.Set(reflect.MakeSlice(v.Type(), 0, min(len(n.Content), maxNodes)))
	for i, item := range n.Content {
		if s.full {
			return
		}
		elem := reflect.New(v.Type().Elem()).Elem()
		s.value(item, elem, at.item(i))
		v.Set(reflect.Append(v, elem))
	}
}

func (s *strict) mapping(n *yaml.Node, v reflect.Value, at location) {
	if n.Kind != yaml.MappingNode {
		s.mismatch(n, v.Type(), at, "a map", "")
		return
	}
	v.Set(reflect.MakeMap(v.Type()))
	for _, e := range s.unique(n, at) {
		if s.full {
			return
		}
		elem := reflect.New(v.Type().Elem()).Elem()
		s.value(e.Value, elem, at.child(e.Key.Value, document.PlainValue))
		v.SetMapIndex(reflect.ValueOf(e.Key.Value).Convert(v.Type().Key()), elem)
	}
}

// argMap reads extra arguments in the form before v1beta4, sorted by name: a map
// has no order, but the order must not change between runs.
func (s *strict) argMap(n *yaml.Node, v reflect.Value, at location) {
	if n.Kind == yaml.SequenceNode {
		s.mismatch(n, v.Type(), at, "a map of name to value", "a list of name and value needs v1beta4; change apiVersion to kubeadm.k8s.io/v1beta4")
		return
	}
	m := map[string]string{}
	s.mapping(n, reflect.ValueOf(&m).Elem(), at)
	v.Set(reflect.ValueOf(argsOf(m)))
}

// unique returns the entries of a mapping with merge keys ("<<") resolved, and
// reports duplicate keys.
func (s *strict) unique(n *yaml.Node, at location) []document.Entry {
	var list, merged []document.Entry
	seen := map[string]*yaml.Node{}
	for _, e := range document.Entries(n) {
		if !s.spend(e.Key, at, len(document.Resolve(e.Key).Value)) {
			return nil
		} else if k := document.Resolve(e.Key); k.Kind != yaml.ScalarNode {
			s.add(e.Key, at.path, "", "expected a name before the colon, got %s", document.Describe(k, document.PlainValue))
			continue
		} else if k.ShortTag() == "!!merge" {
			merged = append(merged, s.merge(e.Value, at)...)
			continue
		} else {
			e.Key = &yaml.Node{Kind: k.Kind, Value: k.Value, Line: e.Key.Line, Column: e.Key.Column}
		}
		if first := seen[e.Key.Value]; first != nil {
			s.add(e.Key, at.child(e.Key.Value, document.PlainValue).path, "remove one of them",
				"is set twice; the first is on line %d", first.Line)
			continue
		}
		seen[e.Key.Value] = e.Key
		list = append(list, e)
	}
	for _, e := range merged {
		if !s.spend(e.Key, at, len(e.Key.Value)) {
			return nil
		}
		if seen[e.Key.Value] == nil {
			seen[e.Key.Value] = e.Key
			list = append(list, e)
		}
	}
	return list
}

func (s *strict) merge(n *yaml.Node, at location) []document.Entry {
	if !s.enter(n, at) {
		return nil
	}
	defer func() { s.depth-- }()
	switch n = document.Resolve(n); n.Kind {
	case yaml.MappingNode:
		return s.unique(n, at)
	case yaml.SequenceNode:
		var list []document.Entry
		for _, item := range n.Content {
			if s.full {
				return nil
			}
			list = append(list, s.merge(item, at)...)
		}
		return list
	}
	s.add(n, at.path, "", "expected a map to merge, got %s", document.Describe(n, at.use))
	return nil
}
