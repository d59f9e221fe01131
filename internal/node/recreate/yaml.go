package recreate

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"
)

// encodeYAML returns a document that kubectl, which reads YAML 1.1, decodes to the same values. It has no character that
// could control a terminal.
func encodeYAML(content tree) ([]byte, error) {
	root, err := node(content)
	if err != nil {
		return nil, err
	}
	var document bytes.Buffer
	e := yaml.NewEncoder(&document)
	e.SetIndent(2)
	e.CompactSeqIndent()
	if err := errors.Join(e.Encode(root), e.Close()); err != nil {
		return nil, err
	}
	// The encoder leaves some of these as they are, such as those that turn the text around. All are in double quotes.
	var visible []byte
	for _, r := range document.String() {
		if isHidden(r) {
			visible = fmt.Appendf(visible, `\U%08X`, r)
		} else {
			visible = append(visible, string(r)...)
		}
	}
	return visible, nil
}

func isHidden(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }

func node(value any) (*yaml.Node, error) {
	switch value := value.(type) {
	case string:
		return textNode(value), nil
	case []any:
		return parent(yaml.SequenceNode, value)
	case tree:
		var pairs []any
		for _, key := range slices.Sorted(maps.Keys(value)) {
			pairs = append(pairs, key, value[key])
		}
		return parent(yaml.MappingNode, pairs)
	}
	scalar, err := json.Marshal(value) // a number, a boolean or null
	return &yaml.Node{Kind: yaml.ScalarNode, Value: string(scalar)}, err
}

func parent(kind yaml.Kind, children []any) (*yaml.Node, error) {
	n := &yaml.Node{Kind: kind}
	for _, value := range children {
		child, err := node(value)
		if err != nil {
			return nil, err
		}
		n.Content = append(n.Content, child)
	}
	return n, nil
}

// textNode quotes all that is not plainly text in every version of YAML.
func textNode(s string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: s, Style: yaml.DoubleQuotedStyle}
	switch {
	case s == "" || strings.ContainsFunc(s, isHidden):
	case strings.Contains(s, "\n"):
		if !unicode.IsSpace(rune(s[0])) {
			n.Style = yaml.LiteralStyle
		}
	case slices.Contains([]string{"y", "n", "yes", "no", "on", "off", "true", "false", "null"}, strings.ToLower(s)):
	case s[0] == '/' || unicode.IsLetter(rune(s[0])):
		n.Style = 0 // the encoder still quotes what its syntax requires
	}
	return n
}
