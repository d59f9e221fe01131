package kubeadm

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"unicode"

	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm/document"
)

// template matches what programs such as Helm, Jinja and a shell replace. Hardly any setting
// of Kubernetes contains it.
var template = regexp.MustCompile(`\{\{|\{%|\$\{\w+\}`)

// leftovers are the traces of how a file was made, each with what to do about it.
var leftovers = []struct {
	shape *regexp.Regexp
	fix   string
}{
	{regexp.MustCompile(`^(<<<<<<<|>>>>>>>)( |$)|^=======$`), "is left from a merge conflict; resolve it"},
	{regexp.MustCompile("^```"), "is a Markdown code fence; remove it"},
	{regexp.MustCompile(`^\s*(EOF|EOT|EOL|EOD|END|__?EOF__?)$`), "looks like the end of a shell here-document; remove it"},
	{regexp.MustCompile(`<<-?\s*['"]?\w+['"]?`), "looks like a shell command; write only what is between it and the end of the here-document"},
	{regexp.MustCompile(template.String() + `|<%|<[A-Za-z][\w -]*>`), "looks like a template that was not filled in; fill it in first"},
}

// hint sets the fix of a problem if its line shows how the file was made. A
// syntax error is often reported on another line, so all lines count for it.
func (r *reader) hint(p *config.Problem) {
	if r.lines == nil {
		r.lines = bytes.Split(r.data, []byte("\n"))
		r.leftover = sync.OnceValue(func() string { return leftover(r.lines, 0, len(r.lines)) })
	}
	found := ""
	if strings.HasPrefix(p.What, document.NotYAML) {
		found = r.leftover()
	} else {
		found = leftover(r.lines, max(p.Line-1, 0), min(p.Line, len(r.lines)))
	}
	if found != "" {
		p.Fix = found
	}
}

var errorLine = regexp.MustCompile(`line \d+`)

// YAMLAdvice returns what to do about another kind of YAML file that was refused with err. It
// quotes neither the text nor the error, which may have secrets.
func YAMLAdvice(text []byte, err error) string {
	lines := bytes.Split(text, []byte("\n"))
	return cmp.Or(leftover(lines, 0, len(lines)), "correct "+cmp.Or(errorLine.FindString(err.Error()), "it"))
}

// leftover returns what to do about the first leftover in some lines, "" if there
// is none.
func leftover(lines [][]byte, from, to int) string {
	for i := from; i < to; i++ {
		for _, l := range leftovers {
			if l.shape.Match(bytes.TrimRight(lines[i], " \t\r")) {
				return fmt.Sprintf("line %d %s", i+1, l.fix)
			}
		}
		if fix := invisible(string(lines[i])); fix != "" {
			return fmt.Sprintf("line %d %s", i+1, fix)
		}
	}
	return ""
}

// invisible returns what to do about a character outside a comment that looks like a
// space or like nothing, "" if the line has none. Text from web pages often has them.
func invisible(line string) string {
	line, _, _ = strings.Cut(line, "#")
	for i, r := range line {
		switch {
		case r == '\u00a0' && strings.TrimSpace(line[:i]) == "":
			return "is indented with non-breaking spaces (U+00A0); replace them with ordinary spaces"
		case r == '\u00a0':
			return "has a non-breaking space (U+00A0); replace it with an ordinary space"
		case r != ' ' && unicode.In(r, unicode.Zs, unicode.Cf):
			return fmt.Sprintf("has the invisible character %U; remove it", r)
		}
	}
	return ""
}

// failure returns an *Error with the problems, or nil without problems.
func (r *reader) failure(problems []config.Problem) error {
	e := newError(r.source, problems)
	if e == nil {
		return nil
	}
	for i := range e.Problems {
		r.hint(&e.Problems[i])
		redact(&e.Problems[i])
	}
	return e
}

// secretShape matches a bootstrap token and a certificate key, which may be
// shortened, and the hash of a CA, which is not secret.
var secretShape = regexp.MustCompile(`(sha256:)?\b[0-9a-fA-F]{57,}|\b[a-z0-9]{6}\.[a-z0-9]{16}\b`)

// redact removes what looks like a secret. A user may write one in any place, even
// as the name of a field.
func redact(p *config.Problem) {
	for _, text := range []*string{&p.Path, &p.What, &p.Fix} {
		*text = secretShape.ReplaceAllStringFunc(*text, func(found string) string {
			if strings.HasPrefix(found, "sha256:") {
				return found
			}
			return config.Secret(found).String()
		})
	}
}

// foreign returns what a document is that is not a configuration, and how to get
// the configuration from it.
func foreign(d *document.Document) (what, fix string) {
	switch what = d.GVK.Kind + " of " + d.GVK.APIVersion(); {
	case d.GVK.Kind == "Config" && d.GVK.APIVersion() == "v1":
		return "a kubeconfig", "pass it to --kubeconfig, or name it in discovery.file.kubeConfigPath of JoinConfiguration"
	case d.GVK.Kind == "ConfigMap" && d.GVK.APIVersion() == "v1":
		if key := configurationIn(d.Root, "data"); key != "" {
			return "a ConfigMap", "write only what is below data." + key
		}
		return "a ConfigMap", ""
	case strings.HasSuffix(d.GVK.Group, ".cluster.x-k8s.io"):
		return what, "it belongs to Cluster API; write what is below clusterConfiguration, initConfiguration and joinConfiguration as documents of " + group + "/" + Version
	}
	return what, ""
}

// configurationIn returns the first key of the map at path whose text is a
// configuration.
func configurationIn(root *yaml.Node, path string) string {
	_, data := document.At(root, path)
	if data == nil || data.Kind != yaml.MappingNode {
		return ""
	}
	for _, e := range document.Entries(data) {
		docs, _ := document.Parse([]byte(e.Value.Value))
		for i := range docs {
			if docs[i].Identify() == nil && known(docs[i].GVK) {
				return e.Key.Value
			}
		}
	}
	return ""
}
