package document

import (
	"encoding/json"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Scalar returns a node with a string.
func Scalar(value string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value}
}

// Child returns the key and the value of a field of a mapping, or nil.
func Child(n *yaml.Node, name string) (key, value *yaml.Node) {
	if n.Kind != yaml.MappingNode {
		return nil, nil
	}
	for _, e := range Entries(n) {
		if e.Key.Value == name {
			return e.Key, e.Value
		}
	}
	return nil, nil
}

// At returns the field at a path such as "etcd.local.extraArgs". It does not
// follow aliases.
func At(n *yaml.Node, path string) (key, value *yaml.Node) {
	value = n
	for _, name := range strings.Split(path, ".") {
		if value == nil {
			return nil, nil
		}
		key, value = Child(value, name)
	}
	return key, value
}

// Remove removes a field from a mapping and returns it, nil if it does not exist.
func Remove(n *yaml.Node, path string) (key, value *yaml.Node) {
	if parent, field, nested := strings.CutLast(path, "."); nested {
		if _, n = At(n, parent); n == nil {
			return nil, nil
		}
		path = field
	}
	if n.Kind != yaml.MappingNode {
		return nil, nil
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == path {
			key, value = n.Content[i], n.Content[i+1]
			keepFoot(n, i)
			n.Content = append(n.Content[:i:i], n.Content[i+2:]...)
			return key, value
		}
	}
	return nil, nil
}

// keepFoot moves the comment after the key at i to the next key, or to the previous
// one: it often belongs to what follows.
func keepFoot(n *yaml.Node, i int) {
	foot := n.Content[i].FootComment
	switch {
	case foot == "":
		return
	case i+2 < len(n.Content):
		n.Content[i+2].HeadComment = JoinComments(foot, n.Content[i+2].HeadComment)
	case i > 0:
		n.Content[i-2].FootComment = JoinComments(n.Content[i-2].FootComment, foot)
	default:
		return
	}
	n.Content[i].FootComment = ""
}

// JoinComments returns two comments with an empty line between them.
func JoinComments(a, b string) string { return strings.Trim(a+"\n\n"+b, "\n") }

// appendJSON appends a tree as JSON, with the order of its fields.
func appendJSON(b []byte, n *yaml.Node) []byte {
	switch n = Resolve(n); {
	case n.Kind == yaml.MappingNode:
		b = append(b, '{')
		for i, e := range Entries(n) {
			if i > 0 {
				b = append(b, ',')
			}
			b = append(appendJSON(b, e.Key), ':')
			b = appendJSON(b, e.Value)
		}
		return append(b, '}')
	case n.Kind == yaml.SequenceNode:
		b = append(b, '[')
		for i, item := range n.Content {
			if i > 0 {
				b = append(b, ',')
			}
			b = appendJSON(b, item)
		}
		return append(b, ']')
	case n.ShortTag() == "!!str":
		text, _ := json.Marshal(n.Value) // a string never fails
		return append(b, text...)
	}
	return append(b, n.Value...)
}

// Set writes a field, creating the maps around it, with the comments of its old
// key.
func Set(n *yaml.Node, path string, old, value *yaml.Node) {
	names := strings.Split(path, ".")
	for _, name := range names[:len(names)-1] {
		_, inner := Child(n, name)
		if inner == nil || inner.Kind != yaml.MappingNode {
			Remove(n, name)
			inner = &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map"}
			n.Content = append(n.Content, Scalar(name), inner)
		}
		n = inner
	}
	key := Scalar(names[len(names)-1])
	key.HeadComment, key.LineComment, key.FootComment = old.HeadComment, old.LineComment, old.FootComment
	Remove(n, key.Value)
	n.Content = append(n.Content, key, value)
}
