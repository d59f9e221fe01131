package kubeadm

import (
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/kubeadm/document"
	"github.com/hactl/hactl/config/kubeadm/wire"
)

// The document Hosts also takes the spellings of other tools' files. kubeadm's documents do not,
// because kubeadm must still read them.

func isText(n *yaml.Node) bool {
	return n.Kind == yaml.ScalarNode && document.Classify(n) == document.StringScalar
}

func isTaint(t reflect.Type) bool {
	return t == reflect.TypeFor[wire.Taint]() || t == reflect.TypeFor[corev1.Taint]()
}

// nodeAt returns a node that messages locate where another one is.
func nodeAt(place *yaml.Node, kind yaml.Kind, content ...*yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: kind, Content: content, Line: place.Line, Column: place.Column}
}

func textAt(place *yaml.Node, text string) *yaml.Node {
	n := nodeAt(place, yaml.ScalarNode)
	n.Tag, n.Style, n.Value = "!!str", yaml.DoubleQuotedStyle, text
	return n
}

// respellField returns the value of a field in its usual form, nil after a problem.
func (s *strict) respellField(n *yaml.Node, f wire.Field, at location) *yaml.Node {
	text := document.Resolve(n)
	if !isText(text) {
		return n
	}
	switch f.AsText {
	case wire.OneEntry:
		return nodeAt(n, yaml.SequenceNode, text)
	case wire.YAMLText:
		return s.embedded(text, at)
	}
	return n
}

// embedded parses a block of text as one map. Its lines count from the start of the file.
func (s *strict) embedded(text *yaml.Node, at location) *yaml.Node {
	docs, problems := document.Parse([]byte(text.Value))
	offset := text.Line
	if text.Style&(yaml.LiteralStyle|yaml.FoldedStyle) == 0 {
		offset--
	}
	switch {
	case len(problems) > 0: // the parser's message may quote a secret
		place := *text
		place.Line = offset + max(problems[0].Line, 1)
		s.add(&place, at.path, "correct it, and begin the block with |", "is a text that is not valid YAML")
		return nil
	case len(docs) == 0:
		return nodeAt(text, yaml.MappingNode)
	case len(docs) > 1 || docs[0].Root.Kind != yaml.MappingNode:
		s.add(text, at.path, "write KEY: VALUE in it; a file belongs in valuesFiles", "is a text that is not one YAML map")
		return nil
	}
	shiftLines(docs[0].Root, offset)
	return docs[0].Root
}

func shiftLines(n *yaml.Node, by int) {
	n.Line += by
	for _, child := range n.Content {
		shiftLines(child, by)
	}
}

// inDays matches a duration that begins with days: 1d, 1d12h.
var inDays = regexp.MustCompile(`^(\d{1,4})d((?:\d.*)?)$`)

// respellValue returns a value of a type in its usual form.
func (s *strict) respellValue(n *yaml.Node, t reflect.Type) *yaml.Node {
	if s.kind != KindHosts || !isText(n) {
		return n
	}
	if parts := inDays.FindStringSubmatch(n.Value); parts != nil && t == reflect.TypeFor[metav1.Duration]() {
		days, _ := strconv.Atoi(parts[1]) // it has only digits
		return textAt(n, fmt.Sprintf("%dh%s", 24*days, parts[2]))
	}
	pair, effect, hasEffect := strings.Cut(n.Value, ":")
	if !isTaint(t) || !hasEffect {
		return n
	}
	key, value, _ := strings.Cut(pair, "=")
	taint := nodeAt(n, yaml.MappingNode)
	for _, word := range []string{"key", key, "value", value, "effect", effect} {
		taint.Content = append(taint.Content, textAt(n, word))
	}
	return taint
}
