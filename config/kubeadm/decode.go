package kubeadm

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	kubeproxy "k8s.io/kube-proxy/config/v1alpha1"
	kubelet "k8s.io/kubelet/config/v1beta1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm/document"
	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/config/textfile"
)

// Documents is the content of a file. Fields that the file does not set are not
// set: package config has the defaults.
type Documents struct {
	// Init is set if there is an InitConfiguration or a ClusterConfiguration.
	// The component configurations of the file are in it.
	Init    *config.Init
	Join    *config.JoinNode
	Reset   *config.Reset
	Upgrade *config.Upgrade
	// HighAvailability is hactl's own document. It is also in Init and in Join if the
	// file has them.
	config.HighAvailability
	// Hosts is the document of hactl cluster, which also validates its values.
	Hosts *wire.Hosts

	// Kinds are the kinds in the file, in its order.
	Kinds []string

	// Warnings are messages for the user, with the place in the file.
	Warnings []string

	source string
	places map[string]places // by kind
}

// places maps the paths in a document to their values.
type places map[string]*yaml.Node

// Decode strictly decodes YAML or JSON documents. The source is the name of the
// data in errors and warnings, such as "ha.yaml". It returns an *Error with every
// mistake in the file. It does not validate the values; Load does.
func Decode(source string, data []byte) (*Documents, error) {
	return decodeAll(read(source, data))
}

// DecodeStored is Decode for what a cluster stores: a field that is not known, such as
// one of a newer version or of an edit by hand, is a warning, because it does not stop
// kubeadm or the cluster either.
func DecodeStored(source string, data []byte) (*Documents, error) {
	r := &reader{source: source, data: data, stored: true, fromCluster: true}
	r.read()
	docs, err := decodeAll(r)
	if err == nil && docs.Init != nil {
		dropZones(&docs.Init.Cluster)
		docs.Init.ShareTimeout()
	}
	return docs, err
}

// dropZones removes the zones of SANs, as issuing a certificate does. Validation refuses
// them, which must not stop a cluster that has stored one.
func dropZones(c *config.Cluster) {
	lists := [][]string{c.APIServerSANs}
	if l := c.Etcd.Local; l != nil {
		lists = append(lists, l.ServerCertSANs, l.PeerCertSANs)
	}
	for _, sans := range lists {
		for i, san := range sans {
			sans[i], _, _ = strings.Cut(san, "%")
		}
	}
}

// emptyCluster is what the decoder requires next to the configuration of a component. At the end of
// the data, it does not change the line numbers in errors.
const emptyCluster = "\n---\napiVersion: kubeadm.k8s.io/" + Version + "\nkind: " + KindCluster + "\n"

// DecodeComponent is DecodeStored for the configuration of a component alone, which
// Documents.Init.Cluster then holds.
func DecodeComponent(source string, data []byte) (*Documents, error) {
	return DecodeStored(source, append(slices.Clone(data), emptyCluster...))
}

func decodeAll(r *reader) (*Documents, error) {
	docs := r.documents()
	if err := r.failure(r.problems); err != nil {
		return nil, err
	}
	return docs, nil
}

// reader holds the decoded documents of a file, as wire types of v1beta4.
type reader struct {
	source   string
	data     []byte
	stored   bool // fields that are not known are warnings
	docs     []document.Document
	others   []*document.Document // of kinds that are not read
	problems []config.Problem
	warnings []config.Problem
	places   map[string]places
	versions map[string]string // of the kinds
	lines    [][]byte          // of data; hint sets it and leftover
	leftover func() string

	fromCluster bool // unknown feature gates are warnings, too

	init      *wire.InitConfiguration
	cluster   *wire.ClusterConfiguration
	join      *wire.JoinConfiguration
	reset     *wire.ResetConfiguration
	upgrade   *wire.UpgradeConfiguration
	kubelet   *kubelet.KubeletConfiguration
	kubeProxy *kubeproxy.KubeProxyConfiguration
	own       *highAvailability
	hosts     *wire.Hosts
}

func read(source string, data []byte) *reader {
	r := &reader{source: source, data: data}
	r.read()
	return r
}

func (r *reader) read() {
	r.data = textfile.Decode(r.data)
	r.places, r.versions = map[string]places{}, map[string]string{}
	docs, problems := document.Parse(r.data)
	r.problems = problems
	first := map[string]document.Document{}
	for i := range docs {
		if len(r.problems) > document.MaxProblems {
			break
		}
		d := &docs[i]
		if p := d.Identify(); p != nil {
			r.problems = append(r.problems, *p)
			continue
		}
		if other, ok := first[d.GVK.Kind]; ok && known(d.GVK) {
			r.problem(d.Root, "kind", "remove one of them", "a second %s; the first is on line %d", d.GVK.Kind, other.Root.Line)
			continue
		}
		first[d.GVK.Kind] = *d
		r.document(d)
	}
	r.docs = docs
}

func known(g document.GroupVersionKind) bool {
	_, ok := kindNamed(g.Kind)
	return ok && ours(g.Group)
}

func (r *reader) problem(n *yaml.Node, path, fix, format string, args ...any) {
	r.problems = append(r.problems, document.ProblemAt(n, path, fix, format, args...))
}

func (r *reader) warn(n *yaml.Node, path, fix, format string, args ...any) {
	r.warnings = append(r.warnings, document.ProblemAt(n, path, fix, format, args...))
}

// document decodes one document into its wire type.
func (r *reader) document(d *document.Document) {
	if !r.wanted(d) {
		return
	}
	wire := reflect.ValueOf(r.wires()[d.GVK.Kind]).Elem()
	wire.Set(reflect.New(wire.Type().Elem()))
	s, problems := decode(d, wire.Interface())
	if r.stored {
		r.warnings = append(r.warnings, s.unknownFields...)
	} else {
		problems = append(problems, s.unknownFields...)
	}
	r.problems = append(r.problems, problems...)
	r.places[d.GVK.Kind], r.versions[d.GVK.Kind] = s.places, d.GVK.Version
	for path, n := range s.places {
		if n.Kind == yaml.ScalarNode && template.MatchString(n.Value) {
			r.warn(n, path, "", "looks like a template that was not filled in")
		}
	}
}

// wires are the fields of r that the documents of each kind are decoded into.
func (r *reader) wires() map[string]any {
	return map[string]any{
		KindInit: &r.init, KindCluster: &r.cluster, KindJoin: &r.join, KindReset: &r.reset, KindUpgrade: &r.upgrade,
		KindKubelet: &r.kubelet, KindKubeProxy: &r.kubeProxy, KindOwn: &r.own, KindHosts: &r.hosts,
	}
}

// wanted reports whether a document has a kind and version that is read. It adds
// a problem or a warning if not.
func (r *reader) wanted(d *document.Document) bool {
	g := d.GVK
	k, isKind := kindNamed(g.Kind)
	switch {
	case isKind && k.group == g.Group && slices.Contains(k.versions, g.Version):
		if g.Group == group && g.Version == "v1" {
			r.warn(d.Root, "apiVersion", "", "%s is experimental in kubeadm v1.37; use v1beta4", g.APIVersion())
		}
		return true
	case isKind && k.group == g.Group:
		r.problem(d.FieldNode("apiVersion"), "apiVersion", r.versionFix(k, g), "%s is not supported for %s; %s", g.APIVersion(), g.Kind, versionsOf(k))
	case isKind:
		r.problem(d.FieldNode("apiVersion"), "apiVersion", "write "+k.group+"/"+k.versions[0], "%s does not have kind %s", g.APIVersion(), g.Kind)
	case g.Group == group && g.Kind == kindStatus:
		r.warn(d.Root, "", "remove the document", "%s is obsolete and is ignored", kindStatus)
	case ours(g.Group):
		var names []string
		for _, k := range kinds {
			if k.group == g.Group {
				names = append(names, k.name)
			}
		}
		fix := ""
		if near := Nearest(g.Kind, names); near != "" {
			fix = "did you mean " + near + "?"
		}
		r.problem(d.FieldNode("kind"), "kind", fix, "%s does not have kind %s; it has %s", g.Group, g.Kind, strings.Join(names, ", "))
	case Nearest(g.Group, groups) != "":
		r.problem(d.FieldNode("apiVersion"), "apiVersion", "did you mean "+Nearest(g.Group, groups)+"?",
			"%s is not a supported API group", g.Group)
	default:
		what, fix := foreign(d)
		r.others = append(r.others, d)
		r.warn(d.Root, "", fix, "%s is not supported and is ignored", what)
	}
	return false
}

func versionsOf(k kind) string {
	if len(k.versions) == 1 {
		return "the supported version is " + k.versions[0]
	}
	return "the supported versions are " + strings.Join(k.versions, ", ")
}

func (r *reader) versionFix(k kind, g document.GroupVersionKind) string {
	if k.group == group && slices.Contains([]string{"v1alpha1", "v1alpha2", "v1alpha3", "v1beta1"}, g.Version) {
		return "it is older than Kubernetes v1.15; write a new file, starting from the output of: hactl config print init-defaults"
	}
	return "write " + k.group + "/" + k.versions[0]
}

// documents converts the decoded documents to the internal model.
func (r *reader) documents() *Documents {
	d := &Documents{Hosts: r.hosts, source: r.source, places: r.places}
	for _, doc := range r.docs {
		if known(doc.GVK) && !slices.Contains(d.Kinds, doc.GVK.Kind) {
			d.Kinds = append(d.Kinds, doc.GVK.Kind)
		}
	}
	r.raise()
	if r.init != nil || r.cluster != nil {
		d.Init = r.convertInit()
	}
	if r.join != nil {
		d.Join = r.convertJoin()
	}
	if r.reset != nil {
		d.Reset = r.convertReset()
	}
	if r.upgrade != nil {
		d.Upgrade = config.NewUpgrade()
		r.convert(KindUpgrade, r.upgrade, d.Upgrade)
	}
	r.convertOwn(d)
	if len(d.Kinds) == 0 && len(r.problems) == 0 {
		r.problems = append(r.problems, r.noConfiguration())
	}
	for i := range r.warnings {
		redact(&r.warnings[i])
		r.warnings[i].Source = r.source
	}
	document.SortByPlace(r.warnings)
	for i, w := range r.warnings {
		if i == document.MaxProblems {
			d.Warnings = append(d.Warnings, fmt.Sprintf("%s: and %d more warnings", r.source, len(r.warnings)-i))
			break
		}
		d.Warnings = append(d.Warnings, w.String())
	}
	return d
}

// noConfiguration is the problem of a file without a document that is read.
func (r *reader) noConfiguration() config.Problem {
	p := config.Problem{What: "does not contain a configuration", Fix: "start from the output of: hactl config print init-defaults"}
	var found []string
	for _, d := range r.others {
		what, fix := foreign(d)
		if !slices.Contains(found, what) {
			found = append(found, what)
		}
		if fix != "" {
			p.Fix = fix
		}
	}
	if len(found) > 0 {
		p.What += ", only " + strings.Join(found, ", ")
	}
	return p
}
