package kubeadm

import (
	"bytes"
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm/document"
)

// Migrate converts a file to v1beta4 and keeps the order of its documents and
// their comments. The notes say what was renamed, moved or dropped. Documents of
// v1beta4, component configurations and documents of other API groups are
// unchanged. It returns an *Error if Decode would.
func Migrate(source string, data []byte) (out []byte, notes []string, err error) {
	r := read(source, data)
	before := r.documents()
	if err := r.failure(r.problems); err != nil {
		return nil, nil, err
	}
	m := &migration{reader: r}
	comments := m.comments()
	out, err = m.edit()
	if err == nil {
		m.noteLost(comments, out)
	}
	if err != nil || !m.same(before, out) {
		m.notes = append(m.notes, note{text: "the documents are rewritten without their comments, because they use anchors or merge keys"})
		if out, err = m.rewrite(); err != nil {
			return nil, nil, err
		}
	}
	out = slices.Concat(preamble(r.data), out)
	slices.SortStableFunc(m.notes, func(a, b note) int { return cmp.Compare(a.line, b.line) })
	for _, n := range m.notes {
		notes = append(notes, n.text)
	}
	if crlf := bytes.Count(data, []byte("\r\n")); 2*crlf > bytes.Count(data, []byte("\n")) {
		out = bytes.ReplaceAll(out, []byte("\n"), []byte("\r\n")) // like most lines of the input
	}
	return out, notes, nil
}

// preamble returns the comments above the first document's separator, with that separator. They belong to no document.
func preamble(data []byte) []byte {
	var read, kept []byte
	for line := range bytes.Lines(data) {
		line = append(bytes.Clone(bytes.TrimRight(line, "\r\n")), '\n')
		read = append(read, line...)
		rest, isSeparator := bytes.CutPrefix(line, []byte("---"))
		if rest = bytes.TrimSpace(rest); len(rest) > 0 && rest[0] != '#' {
			break
		}
		if isSeparator && bytes.ContainsRune(read, '#') {
			kept = read
		}
	}
	return kept
}

// migration edits the trees of the documents.
type migration struct {
	*reader
	notes []note
}

type note struct {
	line int
	text string
}

func (m *migration) note(n *yaml.Node, path, format string, args ...any) {
	text := fmt.Sprintf("line %d: %s: %s", n.Line, path, fmt.Sprintf(format, args...))
	m.notes = append(m.notes, note{n.Line, text})
}

// edit returns the file with its trees edited.
func (m *migration) edit() ([]byte, error) {
	changed := map[*yaml.Node]bool{}
	for _, d := range slices.Clone(m.docs) { // the loop may add a document
		if d.GVK.Group == group && d.GVK.Version != Version && d.GVK.Kind != kindStatus {
			changed[d.Root] = true
			m.document(&d, changed)
		}
	}
	var out [][]byte
	for i := range m.docs {
		d := &m.docs[i]
		if d.GVK.Kind == kindStatus && d.GVK.Group == group {
			m.note(d.Root, kindStatus, "dropped; it is obsolete")
			continue
		}
		text, err := d.Write(changed[d.Root])
		if err != nil {
			return nil, err
		}
		out = append(out, text)
	}
	return bytes.Join(out, []byte(separator)), nil
}

// document converts one document of an older version.
func (m *migration) document(d *document.Document, changed map[*yaml.Node]bool) {
	old := d.GVK.APIVersion()
	if _, v := document.Child(d.Root, "apiVersion"); v != nil {
		v.Value = group + "/" + Version
		m.note(v, "apiVersion", "%s is now %s", old, v.Value)
	}
	for _, path := range argPaths[d.GVK.Kind] {
		m.args(d, path)
	}
	switch d.GVK.Kind {
	case KindCluster:
		m.cluster(d, changed)
	case KindJoin:
		if t := take(d.Root, "discovery.timeout"); t != nil {
			m.put(t, d.Root, "timeouts.discovery")
		}
	}
}

// argPaths are the paths of arguments in each kind.
var argPaths = map[string][]string{
	KindInit:    {"nodeRegistration.kubeletExtraArgs"},
	KindJoin:    {"nodeRegistration.kubeletExtraArgs"},
	KindCluster: {"apiServer.extraArgs", "controllerManager.extraArgs", "scheduler.extraArgs", "etcd.local.extraArgs"},
}

// args converts a map of arguments to a list, and drops mergeMethod from the
// arguments of v1.
func (m *migration) args(d *document.Document, path string) {
	_, n := document.At(d.Root, path)
	if n == nil {
		return
	}
	if n.Kind == yaml.SequenceNode {
		for i, item := range n.Content {
			if key, value := document.Remove(item, "mergeMethod"); key != nil {
				m.note(key, fmt.Sprintf("%s[%d].mergeMethod", path, i),
					"%s dropped: v1beta4 does not have it. The value now replaces the whole argument: complete it", value.Value)
			}
		}
		return
	}
	if n.Kind != yaml.MappingNode {
		return
	}
	values := map[string]document.Entry{}
	names := map[string]string{}
	list := document.Entries(n)
	for i, e := range list {
		values[e.Key.Value], names[e.Key.Value] = e, ""
		// After an item of a list, it would be written in the wrong place.
		switch foot := e.Key.FootComment; {
		case foot == "":
		case i+1 < len(list):
			list[i+1].Key.HeadComment = document.JoinComments(foot, list[i+1].Key.HeadComment)
		default:
			e.Key.HeadComment = document.JoinComments(e.Key.HeadComment, foot)
		}
	}
	m.note(n, path, "is now a list of name and value")
	n.Kind, n.Tag, n.Content, n.Style = yaml.SequenceNode, "!!seq", nil, 0
	for _, a := range argsOf(names) {
		e := values[a.Name]
		name := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: e.Key.Value, Style: e.Key.Style, LineComment: e.Key.LineComment}
		item := &yaml.Node{
			Kind: yaml.MappingNode, Tag: "!!map", HeadComment: e.Key.HeadComment,
			Content: []*yaml.Node{document.Scalar("name"), name, document.Scalar("value"), e.Value},
		}
		n.Content = append(n.Content, item)
	}
}

func (m *migration) cluster(d *document.Document, changed map[*yaml.Node]bool) {
	if t := take(d.Root, "apiServer.timeoutForControlPlane"); t != nil {
		init := m.initRoot(d)
		changed[init] = true
		m.put(t, init, "timeouts.controlPlaneComponentHealthCheck")
	}
	for _, path := range []string{"useHyperKubeImage", "dns.type"} {
		if t := take(d.Root, path); t != nil {
			m.note(t.key, path, "%s dropped", t.value.Value)
		}
	}
	if d.GVK.Version == "v1" {
		return
	}
	for _, name := range gone {
		if t := take(d.Root, "featureGates."+name); t != nil {
			m.note(t.key, t.path, "%s dropped; what it enabled is always on", t.value.Value)
		}
	}
	if t := take(d.Root, "featureGates.PublicKeysECDSA"); t != nil {
		if on, _ := document.ParseBool(t.value.Value); on {
			document.Set(d.Root, "encryptionAlgorithm", t.key, document.Scalar("ECDSA-P256"))
			m.note(t.key, t.path, "is now encryptionAlgorithm: ECDSA-P256")
		} else {
			m.note(t.key, t.path, "%s dropped", t.value.Value)
		}
	}
}

// initRoot returns the InitConfiguration of the file. If there is none, it adds
// one before the given document.
func (m *migration) initRoot(d *document.Document) *yaml.Node {
	for i := range m.docs {
		if m.docs[i].GVK.Kind == KindInit && m.docs[i].GVK.Group == group {
			return m.docs[i].Root
		}
	}
	root := &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map", Content: []*yaml.Node{
		document.Scalar("apiVersion"), document.Scalar(group + "/" + Version), document.Scalar("kind"), document.Scalar(KindInit),
	}}
	added := document.Document{Root: root, Whole: root, GVK: document.GroupVersionKind{Group: group, Version: Version, Kind: KindInit}, JSON: d.JSON}
	for i := range m.docs {
		if m.docs[i].Root == d.Root {
			m.docs = append(m.docs[:i:i], append([]document.Document{added}, m.docs[i:]...)...)
			break
		}
	}
	return root
}

// moved is a field that was removed from its place.
type moved struct {
	root       *yaml.Node // of its document
	path       string
	key, value *yaml.Node
}

// take removes a field, and the map around it if it is then empty. It returns nil
// if the field does not exist.
func take(root *yaml.Node, path string) *moved {
	key, value := document.Remove(root, path)
	if key == nil {
		return nil
	}
	if parent, _, nested := strings.CutLast(path, "."); nested {
		if _, outer := document.At(root, parent); len(outer.Content) == 0 {
			document.Remove(root, parent)
		}
	}
	return &moved{root, path, key, value}
}

// put moves a field of one document to a path of another.
func (m *migration) put(from *moved, to *yaml.Node, path string) {
	where := path
	if from.root != to {
		where += " of " + KindInit
	}
	if _, there := document.At(to, path); there != nil {
		m.note(from.key, from.path, "dropped; %s is set", where)
		return
	}
	m.note(from.key, from.path, "is now %s", where)
	document.Set(to, path, from.key, from.value)
}

// same reports whether the new text has the same meaning as the old one.
func (m *migration) same(before *Documents, out []byte) bool {
	after, err := Decode(m.source, out)
	if err != nil {
		return false
	}
	replaceMerges(before)
	return reflect.DeepEqual(before.Init, after.Init) && reflect.DeepEqual(before.Join, after.Join) &&
		reflect.DeepEqual(before.Reset, after.Reset) && reflect.DeepEqual(before.Upgrade, after.Upgrade) &&
		reflect.DeepEqual(before.HighAvailability, after.HighAvailability)
}

// replaceMerges removes the merge methods, which v1beta4 does not have.
func replaceMerges(d *Documents) {
	var lists [][]config.Arg
	if c := d.Init; c != nil {
		lists = append(lists, c.Node.KubeletArgs, c.Cluster.APIServer.ExtraArgs, c.Cluster.ControllerManager.ExtraArgs, c.Cluster.Scheduler.ExtraArgs)
		if l := c.Cluster.Etcd.Local; l != nil {
			lists = append(lists, l.ExtraArgs)
		}
	}
	if d.Join != nil {
		lists = append(lists, d.Join.Node.KubeletArgs)
	}
	for _, args := range lists {
		for i := range args {
			args[i].Merge = config.MergeReplace
		}
	}
}

// comment is one line of a comment in the old file.
type comment struct {
	node *yaml.Node
	text string
}

// comments returns the comments of the documents.
func (m *migration) comments() []comment {
	var list []comment
	var collect func(*yaml.Node)
	collect = func(n *yaml.Node) {
		for line := range strings.Lines(n.HeadComment + "\n" + n.LineComment + "\n" + n.FootComment) {
			if line = strings.TrimSpace(line); line != "" {
				list = append(list, comment{n, line})
			}
		}
		for _, child := range n.Content {
			collect(child)
		}
	}
	for i := range m.docs {
		if m.docs[i].GVK.Kind != kindStatus {
			collect(m.docs[i].Whole)
		}
	}
	return list
}

// noteLost notes the comments that the new text does not contain.
func (m *migration) noteLost(list []comment, out []byte) {
	for _, c := range list {
		if !bytes.Contains(out, []byte(c.text)) {
			m.notes = append(m.notes, note{c.node.Line, fmt.Sprintf("line %d: the comment of this field is dropped with it", c.node.Line)})
		}
	}
}

// rewrite encodes the documents from their decoded values.
func (m *migration) rewrite() ([]byte, error) {
	var out [][]byte
	for i := range m.docs {
		d := &m.docs[i]
		if d.GVK.Group == group && d.GVK.Kind == kindStatus {
			continue
		}
		text, err := d.Write(false)
		if d.GVK.Group == group {
			text, err = marshal(d.GVK.Kind, reflect.ValueOf(m.wires()[d.GVK.Kind]).Elem().Interface())
		}
		if err != nil {
			return nil, err
		}
		out = append(out, text)
	}
	return bytes.Join(out, []byte(separator)), nil
}
