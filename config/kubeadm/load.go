package kubeadm

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm/document"
	"github.com/hactl/hactl/config/textfile"
)

// Load decodes a file, sets defaults and validates it. It returns one *Error with
// every mistake and its place in the file. Fields that depend on the machine are
// neither set nor validated; call Resolve and Validate for them. Complete adds what comes from
// elsewhere, before the validation.
func Load(source string, data []byte, complete ...func(*Documents)) (*Documents, error) {
	return load(read(source, data), complete)
}

// LoadLenient is Load, except that an unknown field is a warning, as in kubeadm.
func LoadLenient(source string, data []byte, complete ...func(*Documents)) (*Documents, error) {
	r := &reader{source: source, data: data, stored: true}
	r.read()
	return load(r, complete)
}

func load(r *reader, complete []func(*Documents)) (*Documents, error) {
	docs := r.documents()
	for _, f := range complete {
		f(docs)
	}
	problems := r.problems
	for _, v := range docs.models() {
		v.Default()
		for _, p := range newProblems(r.problems, v.Validate()) {
			if len(problems) <= document.MaxProblems && !slices.Contains(problems, p) { // a document can belong to several models
				problems = append(problems, p)
			}
		}
	}
	docs.Locate(problems)
	if err := r.failure(problems); err != nil {
		return nil, err
	}
	docs.Warnings = append(docs.Warnings, docs.valueWarnings()...)
	return docs, nil
}

// LoadShared is Load for a file of which only the configuration of the whole cluster counts.
// It may also have that of a component alone, which Documents.Init.Cluster then holds.
func LoadShared(source string, data []byte) (*Documents, error) {
	docs, err := Load(source, data)
	if err != nil || docs.Init != nil {
		return docs, err
	}
	kinds := docs.Kinds
	if docs, err = Load(source, append(slices.Clone(textfile.Decode(data)), emptyCluster...)); err == nil {
		docs.Kinds = kinds
	}
	return docs, err
}

// model is a kind of configuration.
type model interface {
	Default()
	Validate() []config.Problem
}

func (d *Documents) models() []model {
	var list []model
	if d.Init != nil {
		list = append(list, d.Init)
	}
	if d.Join != nil {
		list = append(list, d.Join)
	}
	if d.Reset != nil {
		list = append(list, d.Reset)
	}
	if d.Upgrade != nil {
		list = append(list, d.Upgrade)
	}
	if d.LoadBalancer != nil && d.Init == nil && d.Join == nil {
		list = append(list, d.LoadBalancer)
	}
	return list
}

// shared are the kinds that belong to the whole cluster, and how to set on one
// node, or in a running cluster, what they contain.
var shared = []struct{ kind, fix string }{
	{KindCluster, "change ConfigMap kube-system/kubeadm-config of the cluster, or remove the document"},
	{KindKubelet, "use a patch with target kubeletconfiguration (patches.directory), or nodeRegistration.kubeletExtraArgs"},
	{KindKubeProxy, "change ConfigMap kube-system/kube-proxy of the cluster, or remove the document"},
}

// Unused returns a warning for each document of the whole cluster that a command
// does not use: only init does. The kind is that of the command's own document.
func (d *Documents) Unused(kind string) []string {
	var out []string
	for _, s := range shared {
		if !slices.Contains(d.Kinds, s.kind) {
			continue
		}
		p := config.Problem{What: s.kind + " is not used beside " + kind, Source: d.source}
		switch {
		case kind == KindJoin:
			p.What += ": join takes it from the cluster"
			p.Fix = s.fix
		case kind == "":
			p.What = s.kind + " is not used without an InitConfiguration or ClusterConfiguration"
		default:
			p.Fix = "remove the document"
		}
		if n := d.places[s.kind][""]; n != nil {
			p.Line, p.Column = n.Line, n.Column
		}
		out = append(out, p.String())
	}
	return out
}

// UnusedByAll returns the warnings of Unused for a file without a configuration
// for init.
func (d *Documents) UnusedByAll() []string {
	switch {
	case slices.Contains(d.Kinds, KindInit):
		return nil
	case d.Join != nil:
		return d.Unused(KindJoin)
	case d.Init != nil:
		return nil
	case d.Reset != nil:
		return d.Unused(KindReset)
	case d.Upgrade != nil:
		return d.Unused(KindUpgrade)
	}
	return d.Unused("")
}

// valueWarnings returns the warnings about values.
func (d *Documents) valueWarnings() []string {
	var list []config.Problem
	if d.Init != nil {
		list = append(list, d.Init.Warnings()...)
	}
	if d.Join != nil {
		list = append(list, d.Join.Warnings()...)
	}
	d.Locate(list)
	var out []string
	for _, p := range list {
		out = append(out, p.String())
	}
	return out
}

// newProblems leaves out problems that follow from a known one: a value that could
// not be read is not set, so that it may seem to be missing.
func newProblems(known, list []config.Problem) []config.Problem {
	return slices.DeleteFunc(list, func(p config.Problem) bool {
		return slices.ContainsFunc(known, func(k config.Problem) bool {
			return k.Path != "" && (within(p.Path, k.Path) || within(k.Path, p.Path))
		})
	})
}

func within(path, outer string) bool {
	rest, ok := strings.CutPrefix(path, outer)
	return ok && (rest == "" || rest[0] == '.' || rest[0] == '[')
}

// Locate sets the place in the file of problems that have a path and no
// place yet, such as those of Validate after Resolve.
func (d *Documents) Locate(problems []config.Problem) {
	for i := range problems {
		p := &problems[i]
		if p.Line != 0 || p.Path == "" {
			continue
		}
		if n := d.find(p.Path); n != nil {
			p.Source, p.Line, p.Column = d.source, n.Line, n.Column
		}
	}
}

// AsksForSerialPulls reports whether the document of a kind, KindInit or KindJoin, itself sets imagePullSerial to
// true. The models cannot tell, because they have kubeadm's default.
func (d *Documents) AsksForSerialPulls(kind string) bool {
	if d.places[kind]["nodeRegistration.imagePullSerial"] == nil {
		return false
	}
	if kind == KindJoin {
		return d.Join.Node.PullSerial
	}
	return d.Init.Node.PullSerial
}

// find returns the node at a path in the documents of the file, or nil.
func (d *Documents) find(path string) *yaml.Node {
	for _, kind := range []string{KindKubelet, KindKubeProxy} {
		if inner, ok := strings.CutPrefix(path, kind+"."); ok {
			return d.places[kind].nearest(inner)
		}
	}
	for _, kind := range d.Kinds {
		if n := d.places[kind][path]; n != nil {
			return n
		}
	}
	for _, kind := range d.Kinds {
		if n := d.places[kind].nearest(path); n != nil && n != d.places[kind][""] {
			return n
		}
	}
	return nil
}

// nearest returns the place of a path, or of the nearest field around it.
func (p places) nearest(path string) *yaml.Node {
	for {
		if n := p[path]; n != nil {
			return n
		}
		if path == "" {
			return nil
		}
		path = path[:max(strings.LastIndexAny(path, ".["), 0)]
	}
}
