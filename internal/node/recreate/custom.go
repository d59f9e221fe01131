package recreate

import (
	"context"
	"slices"
	"strings"
)

// definition is what the printing of custom resources needs of their CustomResourceDefinition.
type definition struct {
	at Location
	// names are the singular, the kind and the short names, in lower case.
	names []string
	// spec has the form of apiextensions.k8s.io/v1.
	spec tree
}

// readDefinitions reads the names of the custom resources that the snapshot has within the query's namespace.
func (x *extraction) readDefinitions(ctx context.Context) {
	x.definitions = map[string]*definition{}
	for key := range x.source.Values {
		resource, isObject := locate(strings.TrimPrefix(key, x.source.Prefix))
		_, isRead := x.definitions[resource.Directory]
		if isObject && !isRead && resource.isCustom() && x.query.covers(resource) {
			x.definitions[resource.Directory] = x.readDefinition(ctx, resource)
		}
	}
}

// readDefinition returns nil if the snapshot has none that can be read.
func (x *extraction) readDefinition(ctx context.Context, resource Location) *definition {
	at := Location{Directory: definitions, Name: resource.Resource() + "." + resource.group()}
	content := x.related(ctx, at)
	if content == nil {
		return nil
	}
	upgradeDefinition(content)
	d := &definition{at: at, spec: branch(content, "spec")}
	d.names = []string{text(d.spec, "names", "singular"), strings.ToLower(text(d.spec, "names", "kind"))}
	for _, name := range field[[]any](d.spec, "names", "shortNames") {
		if short, isText := name.(string); isText {
			d.names = append(d.names, short)
		}
	}
	return d
}

// serve gives a definition or a custom resource the form in which the API server would have served it. It reports false,
// and a problem, if that is not known.
func (x *extraction) serve(o *object) bool {
	if o.at.Directory == definitions {
		upgradeDefinition(o.Object)
	}
	if !o.at.isCustom() {
		return true
	}
	d := x.definitions[o.at.Directory]
	if d == nil {
		x.problems.add(undefined, o.at)
		return false
	}
	version := d.servedVersion(o.GroupVersionKind().Version)
	if version == nil {
		x.problems.add(unserved, o.at)
		return false
	}
	o.SetAPIVersion(o.at.group() + "/" + text(version, "name"))
	if !field[bool](d.spec, "preserveUnknownFields") {
		pruneResource(o.Object, branch(version, "schema", "openAPIV3Schema"))
	}
	if branch(version, "subresources", "status") != nil { // otherwise it is data like any other
		drop(o.Object, "status")
	}
	return true
}

// servedVersion returns the version in which a stored resource can be created, or nil if only a webhook can convert it.
func (d *definition) servedVersion(stored string) tree {
	served := slices.DeleteFunc(branches(d.spec, "versions"), func(v tree) bool { return !field[bool](v, "served") })
	if i := slices.IndexFunc(served, func(v tree) bool { return text(v, "name") == stored }); i >= 0 {
		return served[i]
	}
	if len(served) == 0 || text(d.spec, "conversion", "strategy") == "Webhook" {
		return nil
	}
	return served[max(0, slices.IndexFunc(served, func(v tree) bool { return field[bool](v, "storage") }))]
}

// pruneResource removes the fields that a schema has lost since a resource was stored. The API server hides those, and
// kubectl create refuses them. See k8s.io/apiextensions-apiserver v0.37, pkg/apiserver/schema/pruning.
func pruneResource(resource, schema tree) {
	pruneFields(resource, schema, []string{"apiVersion", "kind", "metadata"}, false)
}

const preservesUnknown = "x-kubernetes-preserve-unknown-fields"

// pruneFields leaves the fields in own alone. With isOpen, it keeps those that the schema does not have.
func pruneFields(t, schema tree, own []string, isOpen bool) {
	isOpen = isOpen || schema == nil || field[bool](schema, preservesUnknown)
	for key, value := range t {
		switch property := branch(schema, "properties", key); {
		case slices.Contains(own, key):
		case property != nil:
			pruneValue(value, property, false)
		case schema["additionalProperties"] != nil:
			pruneValue(value, branch(schema, "additionalProperties"), false)
		case !isOpen:
			delete(t, key)
		}
	}
}

func pruneValue(value any, schema tree, isOpen bool) {
	switch value := value.(type) {
	case tree:
		if field[bool](schema, "x-kubernetes-embedded-resource") {
			pruneFields(value, schema, []string{"apiVersion", "kind", "metadata"}, isOpen)
			return
		}
		pruneFields(value, schema, nil, isOpen)
	case []any:
		for _, item := range value {
			pruneValue(item, branch(schema, "items"), isOpen || field[bool](schema, preservesUnknown))
		}
	}
}

// noteDefinitions says which definitions the printed resources need.
func (x *extraction) noteDefinitions() {
	printed := map[Location]bool{}
	noted := map[*definition]bool{}
	for _, doc := range x.documents { // definitions come first
		printed[doc.at] = true
		d := x.definitions[doc.at.Directory]
		switch {
		case d == nil || noted[d]:
		case printed[d.at]:
			x.notes.add(newDefinitions, d.at)
		default:
			x.notes.add(neededDefinitions, d.at)
		}
		noted[d] = true
	}
}
