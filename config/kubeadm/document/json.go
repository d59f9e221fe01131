package document

import (
	"bytes"
	"encoding/json/jsontext"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// jsonReader makes the nodes of a JSON text. The YAML parser cannot: it refuses the escape \/ and surrogate pairs.
type jsonReader struct {
	decoder *jsontext.Decoder
	text    []byte
	// line and column are the place of the byte at offset.
	offset, line, column int
}

// parseJSON returns the document node of a chunk, or nil unless that is one JSON object.
func (c chunk) parseJSON() *yaml.Node {
	keepsDuplicates := jsontext.AllowDuplicateNames(true) // the caller reports them, with both places
	if value := jsontext.Value(c.text); value.Kind() != '{' || !value.IsValid(keepsDuplicates) {
		return nil
	}
	r := &jsonReader{decoder: jsontext.NewDecoder(bytes.NewReader(c.text), keepsDuplicates), text: c.text, line: c.line, column: 1}
	root, err := r.value()
	if err != nil {
		return nil
	}
	return &yaml.Node{Kind: yaml.DocumentNode, Content: []*yaml.Node{root}, Line: root.Line, Column: root.Column}
}

func (r *jsonReader) value() (*yaml.Node, error) {
	r.moveToToken()
	n := &yaml.Node{Kind: yaml.ScalarNode, Line: r.line, Column: r.column}
	token, err := r.decoder.ReadToken()
	if err != nil {
		return nil, err
	}
	switch token.Kind() {
	case '{':
		n.Kind, n.Style = yaml.MappingNode, yaml.FlowStyle
		err = r.content(n, '}')
	case '[':
		n.Kind, n.Style = yaml.SequenceNode, yaml.FlowStyle
		err = r.content(n, ']')
	case '"':
		n.Value, n.Style = token.String(), yaml.DoubleQuotedStyle
	default:
		n.Value = token.String()
	}
	n.Tag = n.ShortTag()
	return n, err
}

// content reads the names and values of an object, or the items of an array, and its end.
func (r *jsonReader) content(n *yaml.Node, end jsontext.Kind) error {
	for r.decoder.PeekKind() != end {
		child, err := r.value()
		if err != nil {
			return err
		}
		n.Content = append(n.Content, child)
	}
	_, err := r.decoder.ReadToken()
	return err
}

// moveToToken moves the place to the beginning of the decoder's next token.
func (r *jsonReader) moveToToken() {
	rest := bytes.TrimLeft(r.text[r.decoder.InputOffset():], " \t\r\n,:")
	next := len(r.text) - len(rest)
	passed := r.text[r.offset:next]
	if before, after, hasBreak := bytes.CutLast(passed, []byte("\n")); hasBreak {
		r.line += bytes.Count(before, []byte("\n")) + 1
		r.column = 1
		passed = after
	}
	r.column += utf8.RuneCount(passed)
	r.offset = next
}
