// Package recreate turns what an API server has stored into YAML that kubectl create accepts: it selects objects,
// decodes them, removes what servers have set, and orders them. It never prints an object of which it has understood
// only a part, and it contacts no cluster.
package recreate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/faults"
)

// MaxYAML is the most bytes that Extract returns. They are held in the memory of a control plane.
const MaxYAML = 128 << 20

// Source is the data of a cluster.
type Source struct {
	// Values are as the API server has stored them, by their keys, which all begin with Prefix.
	Values map[string][]byte
	Prefix string
	// Decrypt returns a value in clear. Its error must not quote the value.
	Decrypt func(ctx context.Context, key string, value []byte) ([]byte, error)
	// Convert is asked once, for the objects that this program's types do not cover. It sets their JSON where it
	// can, and its error says why others have none.
	Convert func(context.Context, []*Encoded) error
}

// Encoded is a built-in object that only an API server can read.
type Encoded struct {
	Location
	// Group is the object's API group, and Value is in clear.
	Group string
	Value []byte
	// Version is the one in which the object must be read. Without one, any that the cluster serves will do.
	Version string
	// JSON is the object as the API server serves it. With a Version, it is also needed as Protobuf.
	JSON, Protobuf []byte

	unknown unknownFields
}

// Result is what Extract has found.
type Result struct {
	// YAML has one document for each object, and Objects counts them.
	YAML    string `json:"yaml"`
	Objects int    `json:"objects"`
	// Notes say what was left out on purpose, and what will differ once the objects are created.
	Notes []Remark `json:"notes"`
	// Problems say what was asked for and is not in the YAML.
	Problems []Remark `json:"problems"`
	// Missing means that an older snapshot may have what this one lacks.
	Missing bool `json:"missing"`
}

// object is a decoded object.
type object struct {
	unstructured.Unstructured
	at Location
	// asked says how precisely the query has named it.
	asked precision
}

// document is the YAML of an object.
type document struct {
	at   Location
	text []byte
}

// extraction is one run of Extract.
type extraction struct {
	source      Source
	query       Query
	definitions map[string]*definition // by Location.Directory
	selected    map[Location]precision

	documents       []document
	size            int
	notes, problems remarks
	missing         bool
}

// Extract returns the objects that a query selects.
func Extract(ctx context.Context, s Source, q Query) (*Result, error) {
	x := &extraction{source: s, query: q, selected: map[Location]precision{}}
	x.readDefinitions(ctx)
	x.choose(ctx)
	var encoded []*Encoded
	for _, at := range slices.SortedFunc(maps.Keys(x.selected), compare) {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		e, err := x.read(ctx, at)
		if err != nil {
			return nil, err
		}
		if e != nil {
			encoded = append(encoded, e)
		}
	}
	if err := x.convert(ctx, encoded); err != nil {
		return nil, err
	}
	return x.result(), context.Cause(ctx)
}

// read adds an object to the result, or returns it for Convert.
func (x *extraction) read(ctx context.Context, at Location) (*Encoded, error) {
	value, err := x.plain(ctx, at)
	if err != nil {
		x.problems.add(undecryptable(err), at)
		return nil, nil
	}
	content, err := decode(value)
	foreign, isForeign := errors.AsType[*foreignError](err)
	switch {
	case isForeign && content != nil && x.leavesOut(ctx, x.object(at, content)):
		return nil, nil // the unknown part does not matter
	case isForeign:
		e := &Encoded{Location: at, Group: foreign.kind.Group, Value: value, unknown: foreign.fields}
		if e.unknown != nil {
			e.Version = foreign.kind.Version
		}
		return e, nil
	case err != nil:
		x.problems.add(unreadable, at)
		return nil, nil
	}
	return nil, x.add(ctx, x.object(at, content))
}

func (x *extraction) convert(ctx context.Context, list []*Encoded) error {
	if len(list) == 0 {
		return nil
	}
	why := x.source.Convert(ctx, list)
	for _, e := range list {
		content, err := decodeJSON(e.JSON)
		if err != nil || !e.unknown.areKeptIn(e.Protobuf) {
			x.problems.add(incomplete(why), e.Location)
			continue
		}
		if err := x.add(ctx, x.object(e.Location, content)); err != nil {
			return err
		}
	}
	return nil
}

func (x *extraction) add(ctx context.Context, o *object) error {
	if x.leavesOut(ctx, o) || !x.serve(o) {
		return nil
	}
	x.clean(ctx, o)
	text, err := encodeYAML(o.Object)
	if err != nil {
		return fmt.Errorf("write %s as YAML: %w", o.at, err)
	}
	x.size += len(text)
	if x.size > MaxYAML {
		return faults.CodeUsage.Fault(fmt.Sprintf("the objects have more than the limit of %d MiB", MaxYAML>>20), nil,
			"get one namespace or one kind at a time")
	}
	x.documents = append(x.documents, document{at: o.at, text: text})
	return nil
}

func (x *extraction) result() *Result {
	slices.SortFunc(x.documents, func(a, b document) int { return compare(a.at, b.at) })
	var text strings.Builder
	for _, d := range x.documents {
		text.WriteString("---\n")
		text.Write(d.text)
	}
	x.noteDefinitions()
	if len(x.documents) == 0 && len(x.problems) == 0 {
		x.problems.add(nothingLeft)
		x.missing = true
	}
	return &Result{
		YAML: text.String(), Objects: len(x.documents), Missing: x.missing,
		Notes: append([]Remark{}, x.notes...), Problems: append([]Remark{}, x.problems...),
	}
}

func (x *extraction) object(at Location, content tree) *object {
	return &object{Unstructured: unstructured.Unstructured{Object: content}, at: at, asked: x.selected[at]}
}

// has reports whether the snapshot has an object.
func (x *extraction) has(at Location) bool {
	_, found := x.source.Values[x.source.Prefix+at.Key()]
	return found
}

func (x *extraction) plain(ctx context.Context, at Location) ([]byte, error) {
	key := x.source.Prefix + at.Key()
	return x.source.Decrypt(ctx, key, x.source.Values[key])
}

// related returns what can be read of an object on which another one depends, or nil.
func (x *extraction) related(ctx context.Context, at Location) tree {
	if !x.has(at) {
		return nil
	}
	value, err := x.plain(ctx, at)
	if err != nil {
		return nil
	}
	content, _ := decode(value) // its known fields are enough
	return content
}

// compare orders objects as they can be created.
func compare(a, b Location) int {
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Directory, b.Directory),
		cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
}
