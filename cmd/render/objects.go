package render

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"

	"k8s.io/client-go/util/jsonpath"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
)

// kubeadmJSON is the format JSON of the commands for which kubeadm has it: the
// objects only, without events.
const kubeadmJSON = "json of kubeadm"

// AsKubeadm returns the format in which kubeadm prints the objects of its output
// API.
func AsKubeadm(format string) string {
	if format == JSON {
		return kubeadmJSON
	}
	return format
}

// objectResult is text whose result is in a form for programs.
type objectResult struct {
	*text
	// write writes an object; first is false for all but the first of a result.
	write   func(w io.Writer, object any, first bool) error
	kubeadm bool // write the objects that kubeadm would
}

func (o *objectResult) Result(r Result) error {
	o.finish()
	list := []any{r}
	if kubeadms, ok := r.(Objects); ok && o.kubeadm {
		list = kubeadms.Objects()
	}
	var b bytes.Buffer // all or nothing
	for i, object := range list {
		if err := o.write(&b, object, i == 0); err != nil {
			return err
		}
	}
	_, err := o.out.Write(b.Bytes())
	return err
}

func writeYAML(w io.Writer, object any, first bool) error {
	data, err := yaml.Marshal(object)
	if err != nil {
		return err
	}
	if !first {
		data = append([]byte("---\n"), data...)
	}
	_, err = w.Write(data)
	return err
}

func writeJSON(w io.Writer, object any, _ bool) error {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	e.SetIndent("", "    ")
	return e.Encode(object)
}

// templateWriter returns what fills the template in a format with an object, or a
// fault. The template has no line break of its own at the end, as in kubectl.
func templateWriter(format string) (func(w io.Writer, object any, first bool) error, error) {
	kind, template, _ := strings.Cut(format, "=")
	if kind == "jsonpath-file" || kind == "go-template-file" || kind == "templatefile" {
		data, err := textfile.Read(template)
		if err != nil {
			return nil, faults.CodeUsage.Fault("cannot read the template of --output", err, "check that the file exists on this node: ls -l "+template)
		}
		template, kind = string(data), strings.TrimSuffix(strings.TrimSuffix(kind, "file"), "-")
	}
	var fill func(w io.Writer, data any) error
	var err error
	switch kind {
	case "jsonpath", "jsonpath-as-json":
		j := jsonpath.New("output").AllowMissingKeys(true)
		j.EnableJSONOutput(kind == "jsonpath-as-json")
		fill, err = j.Execute, j.Parse(template)
	case "go-template", "template":
		fill, err = parseGoTemplate(template)
	default:
		return nil, faults.CodeUsage.Fault("\""+format+"\" is not an output format", nil,
			"use text, json, yaml, jsonpath=TEMPLATE or go-template=TEMPLATE")
	}
	if err != nil {
		return nil, faults.CodeUsage.Fault("the template of --output is not valid", err, "check it; quote it for the shell: -o "+kind+"='{.field}'")
	}
	return func(w io.Writer, object any, _ bool) error {
		data, err := generic(object)
		if err != nil {
			return err
		}
		return fill(w, data)
	}, nil
}

// generic returns an object as maps, lists and plain values, by the names of its
// JSON fields.
func generic(object any) (data any, err error) {
	text, err := json.Marshal(object)
	if err != nil {
		return nil, err
	}
	return data, json.Unmarshal(text, &data)
}
