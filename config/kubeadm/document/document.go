// Package document reads files of YAML or JSON documents, and changes them without losing
// comments.
package document

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/config"
)

// Limits of a file.
const (
	// MaxSize is in bytes. A ConfigMap cannot hold more (Kubernetes v1.37,
	// apis/core/validation: MaxSecretSize).
	MaxSize = 1 << 20
	// maxDocuments and MaxProblems bound the work, and what a person reads.
	maxDocuments = 1000
	MaxProblems  = 100
)

// Document is one YAML or JSON document of a file.
type Document struct {
	Root  *yaml.Node // the mapping; its lines count from the start of the file
	Whole *yaml.Node // root, with the comments around it
	text  []byte     // as it is in the file, nil if that is unknown
	JSON  bool       // the text is JSON
	GVK   GroupVersionKind
}

// GroupVersionKind is what apiVersion and kind of a document say.
type GroupVersionKind struct{ Group, Version, Kind string }

// APIVersion returns the value of the field apiVersion.
func (g GroupVersionKind) APIVersion() string {
	if g.Group == "" {
		return g.Version
	}
	return g.Group + "/" + g.Version
}

// Parse splits data into its documents. A document that cannot be parsed is a
// problem; the documents after it are still parsed, up to the limits.
func Parse(data []byte) ([]Document, []config.Problem) {
	var docs []Document
	var problems []config.Problem
	if len(data) > MaxSize {
		return nil, []config.Problem{{What: fmt.Sprintf("has more than %d MiB, which no ConfigMap of a cluster can hold", MaxSize>>20), Fix: "write only configurations into it"}}
	}
	for _, c := range split(data) {
		if len(problems) > MaxProblems || len(docs) > maxDocuments {
			break
		}
		roots, err := c.parse()
		if err != nil {
			problems = append(problems, c.syntaxProblem(err))
			continue
		}
		isJSON := json.Valid(c.text)
		for i, root := range roots {
			doc := Document{Root: root.Content[0], Whole: root, text: c.text, JSON: isJSON}
			if i > 0 || len(roots) > 1 { // without a separator line
				doc.text = nil
			}
			docs = append(docs, doc)
		}
	}
	if len(docs) > maxDocuments {
		last := docs[maxDocuments].Root
		problems = append(problems, ProblemAt(last, "", "write only configurations into it", "has more than %d documents", maxDocuments))
		docs = docs[:maxDocuments]
	}
	return docs, problems
}

// chunk is the text between two separator lines.
type chunk struct {
	text []byte
	line int
}

// split cuts at the lines that begin with "---", as kubeadm does, and
// between JSON documents that follow each other without one.
func split(data []byte) []chunk {
	var chunks []chunk
	start, line, first := 0, 1, 1
	flush := func(end int) {
		c := chunk{text: data[start:end], line: first}
		chunks = append(chunks, c.splitJSON()...)
	}
	for at := 0; at < len(data); line++ {
		end := len(data)
		if i := bytes.IndexByte(data[at:], '\n'); i >= 0 {
			end = at + i + 1
		}
		if isSeparator(data[at:end]) {
			flush(at)
			start, first = end, line+1
		}
		at = end
	}
	flush(len(data))
	return chunks
}

// isSeparator reports whether the line only separates two documents, unlike
// "--- {}".
func isSeparator(line []byte) bool {
	rest, ok := bytes.CutPrefix(line, []byte("---"))
	rest = bytes.TrimSpace(rest)
	return ok && (len(rest) == 0 || rest[0] == '#')
}

func (c chunk) splitJSON() []chunk {
	if !bytes.HasPrefix(bytes.TrimSpace(c.text), []byte("{")) {
		return []chunk{c}
	}
	var chunks []chunk
	d := json.NewDecoder(bytes.NewReader(c.text))
	at, line := 0, c.line
	for {
		var raw json.RawMessage
		if err := d.Decode(&raw); err != nil {
			break
		}
		end := int(d.InputOffset())
		start := end - len(raw) // without the space before, which YAML may not like
		line += bytes.Count(c.text[at:start], []byte("\n"))
		chunks = append(chunks, chunk{c.text[start:end], line})
		line += bytes.Count(raw, []byte("\n"))
		at = end
	}
	if len(bytes.TrimSpace(c.text[at:])) > 0 { // not JSON, or not only
		return []chunk{c}
	}
	return chunks
}

// parse returns the document nodes that have content.
func (c chunk) parse() ([]*yaml.Node, error) {
	if root := c.parseJSON(); root != nil {
		return []*yaml.Node{root}, nil
	}
	var roots []*yaml.Node
	d := yaml.NewDecoder(bytes.NewReader(c.text))
	for len(roots) <= maxDocuments {
		var n yaml.Node
		err := d.Decode(&n)
		if errors.Is(err, io.EOF) {
			return roots, nil
		}
		if err != nil {
			return nil, err
		}
		if len(n.Content) == 0 || isNull(n.Content[0]) {
			continue
		}
		move(&n, c.line-1)
		roots = append(roots, &n)
	}
	return roots, nil
}

func isNull(n *yaml.Node) bool {
	return n.Kind == yaml.ScalarNode && Classify(n) == NullScalar
}

// move shifts the lines of a tree. Aliases are not followed: what they
// point to is in the tree already.
func move(n *yaml.Node, lines int) {
	n.Line += lines
	for _, child := range n.Content {
		move(child, lines)
	}
}

var (
	syntaxLine = regexp.MustCompile(`^yaml: line (\d+): `)
	// parserWords begin the errors whose lines count from 0
	// (go.yaml.in/yaml/v3 v3.0.4, decode.go: fail counts from 1 for the
	// scanner's errors only).
	parserWords = regexp.MustCompile(`^did not find expected (<|node|'-'|key|',')`)
)

// NotYAML begins the syntax errors.
const NotYAML = "is not YAML: "

// syntaxProblem returns the parser's message, at the first word of the line that it
// names.
func (c chunk) syntaxProblem(err error) config.Problem {
	what := strings.TrimPrefix(err.Error(), "yaml: ")
	line := 1
	if m := syntaxLine.FindStringSubmatch(err.Error()); m != nil {
		line, _ = strconv.Atoi(m[1])
		what = strings.TrimPrefix(err.Error(), m[0])
		if parserWords.MatchString(what) {
			line++
		}
	}
	p := config.Problem{What: NotYAML + what, Line: c.line + line - 1, Column: 1}
	lines := bytes.Split(c.text, []byte("\n"))
	if line >= 1 && line <= len(lines) {
		text := string(lines[line-1])
		p.Column = len(text) - len(strings.TrimLeft(text, " \t")) + 1
		if strings.HasPrefix(strings.TrimLeft(text, " "), "\t") {
			p.Fix = "indent with spaces; this line starts with a tab"
		}
	}
	return p
}

// Identify reads apiVersion and kind.
func (d *Document) Identify() *config.Problem {
	if d.Root.Kind != yaml.MappingNode {
		p := ProblemAt(d.Root, "", "", "expected a document with apiVersion and kind, got %s", Describe(d.Root, secretValue))
		return &p
	}
	for _, e := range Entries(d.Root) {
		if Resolve(e.Value).Kind != yaml.ScalarNode {
			continue
		}
		switch value := Resolve(e.Value).Value; e.Key.Value {
		case "kind":
			d.GVK.Kind = value
		case "apiVersion":
			group, version, ok := strings.Cut(value, "/")
			if !ok {
				group, version = "", value
			}
			d.GVK.Group, d.GVK.Version = group, version
		}
	}
	for name, value := range map[string]string{"apiVersion": d.GVK.Version, "kind": d.GVK.Kind} {
		if value == "" {
			p := ProblemAt(d.Root, "", "add, for example: apiVersion: kubeadm.k8s.io/v1beta4 and kind: ClusterConfiguration", "the document does not set %s", name)
			return &p
		}
	}
	return nil
}

// ProblemAt returns a problem with the place of the node.
func ProblemAt(n *yaml.Node, path, fix, format string, args ...any) config.Problem {
	return config.Problem{Path: path, What: fmt.Sprintf(format, args...), Fix: fix, Line: n.Line, Column: n.Column}
}

// SortByPlace sorts problems by line and column.
func SortByPlace(list []config.Problem) {
	slices.SortStableFunc(list, func(a, b config.Problem) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
}

// FieldNode returns the value of a field of the document, or the document itself.
func (d *Document) FieldNode(name string) *yaml.Node {
	if _, value := Child(d.Root, name); value != nil {
		return value
	}
	return d.Root
}

// Write returns the text of a document, encoded again if it was changed.
func (d *Document) Write(changed bool) ([]byte, error) {
	if d.text != nil && !changed {
		return append(bytes.TrimRight(d.text, "\n"), '\n'), nil
	}
	var b bytes.Buffer
	if d.JSON {
		if err := json.Indent(&b, appendJSON(nil, d.Root), "", "  "); err != nil {
			return nil, fmt.Errorf("write %s: %w", d.GVK.Kind, err)
		}
		return append(b.Bytes(), '\n'), nil
	}
	e := yaml.NewEncoder(&b)
	e.SetIndent(2)
	if err := e.Encode(d.Whole); err != nil {
		return nil, fmt.Errorf("write %s: %w", d.GVK.Kind, err)
	}
	return b.Bytes(), e.Close()
}
