package spec

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// numbered repeats a format with the numbers from 1 to n.
func numbered(n int, format string) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, format, i+1)
	}
	return text.String()
}

func chartWith(values string) string {
	return "charts:\n- {name: a, namespace: a, chart: a, version: 1.0.0, repository: 'https://charts.example.com', values: " + values + "}\n"
}

// aliasLevels returns a map in which each list has ten aliases of the one before.
func aliasLevels(levels int) string {
	text := "{l0: &l0 [a, a, a, a, a, a, a, a, a, a]"
	for i := range levels {
		text += fmt.Sprintf(", l%d: &l%[1]d [%s]", i+1, strings.Repeat(fmt.Sprintf("*l%d, ", i), 10))
	}
	return text + "}"
}

func TestEachLimitIsNamedAndInTheManual(t *testing.T) {
	dir := t.TempDir()
	files := map[string]string{
		"large": strings.Repeat("a", 4<<20+1), "values": "a: " + strings.Repeat("a", 1<<20), "login": "a:" + strings.Repeat("a", 16<<10),
	}
	for i := range maxDirectory + 1 {
		files[fmt.Sprint("many-", i, ".yaml")] = ""
	}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	labeled := strings.ReplaceAll(workers(MaxHosts-1), "}\n", ", labels: {"+numbered(100, "l%d: a, ")+"}}\n")
	longText := "{a: &a " + strings.Repeat("a", 600_000) + ", b: *a}"
	manual := read(t, "../../../docs/config-reference.md")
	for name, c := range map[string]struct {
		// added follows the last host. The manual's row ends with the limit, and the refusal has it, too.
		added, row, limit string
		blamesAliases     bool
	}{
		"File":      {"# " + strings.Repeat("a", 1<<20), "Configuration", "1 MiB", false},
		"Documents": {numbered(1000, "---\napiVersion: a/v1\nkind: K%d\n"), "Documents in a file", "1000", false},
		"Labels":    {labeled, "a label counts as two", "100000", false},
		"Aliases":   {chartWith(aliasLevels(5)), "a label counts as two", "100000", true},
		"Text":      {chartWith(longText), "Text in a document", "1 MiB", true},
		"Nesting":   {chartWith(strings.Repeat("{a: ", 101) + "a" + strings.Repeat("}", 101)), "Levels of nesting", "100", false},
		"Cycle":     {chartWith("&a {a: *a}"), "Levels of nesting", "100", true},
		"Hosts":     {workers(MaxHosts), "`hosts`", "500", false},
		"Settings":  {"modules: [" + numbered(257, "m%d, ") + "]", "in each place", "256", false},
		"Lists":     {"ports: [" + numbered(65, "%d/tcp, ") + "]", "and `drainExceptions`", "64", false},
		"Checks":    {"drainChecks: [" + numbered(17, "{name: c%d, check: a}, ") + "]", "`drainChecks`", "16", false},
		"Script":    {"drainChecks: [{name: a, check: " + strings.Repeat("a", 16<<10+1) + "}]", "of a drain check", "16 KiB", false},
		"Selector":  {"drainChecks: [{name: a, check: a, selector: " + strings.Repeat("a", 1025) + "}]", "A selector, in bytes", "1024", false},
		"LocalFile": {"files: [{from: large, to: /etc/large}]", "or a directory of manifests", "4 MiB", false},
		"Directory": {"manifests: [.]", "Files in a directory of manifests", "500", false},
		"Values":    {chartWith("{}, valuesFiles: [values]"), "The values of a chart", "1 MiB", false},
		"CA":        {"registries: [{name: a.example.com, caFile: values}]", "A `caFile`", "48 KiB", false},
		"Login":     {"registries: [{name: a.example.com, loginFile: login}]", "A `loginFile`", "16 KiB", false},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Load("cluster.yaml", dir, []byte(example(t, "single")+c.added))
			refusal := fmt.Sprint(err)
			t.Logf("%.500s", refusal)
			if !strings.Contains(refusal, " "+c.limit) || strings.Contains(refusal, "aliases") != c.blamesAliases {
				t.Errorf("want the limit %s, and aliases named: %t", c.limit, c.blamesAliases)
			}
			if !strings.Contains(manual, c.row+" | "+c.limit+" |") {
				t.Errorf("the manual does not give %s for %q", c.limit, c.row)
			}
		})
	}
}

// jsonFile has the escapes that PHP's and Python's encoders write.
const jsonFile = `{"apiVersion": "kubeadm.k8s.io\/v1beta4", "kind": "ClusterConfiguration", "kubernetesVersion": "v1.37.1"}
{"apiVersion": "kubeadm.k8s.io\/v1beta4", "kind": "InitConfiguration",
	"nodeRegistration": {"kubeletExtraArgs": [{"name": "provider-id", "value": "rack:\/\/\ud83d\ude80"}]}}
{"apiVersion": "hactl.io\/v1alpha1", "kind": "Hosts",
	"hosts": [{"name": "cp-1", "address": "10.0.0.11", "role": "control-plane"}],
	"charts": [{"name": "a", "namespace": "a", "chart": "a", "version": "1.0.0", "repository": "https:\/\/charts.example.com",
		"valuesFiles": ["escapes.json"], "values": {"inline": "\/\ud83d\ude80", "n": [1, 2.5, null, true]}}]}
`

func TestJSONWithEscapes(t *testing.T) {
	s, err := load(jsonFile)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := string(s.Charts[0].Values), `{"inFile":"/🚀","inline":"/🚀","n":[1,2.5,null,true]}`; got != want {
		t.Errorf("the values are %s, want %s", got, want)
	}
	if r, err := ReadRecord(s.Record); err != nil || len(r.Registrations) != 1 {
		t.Errorf("the record lacks the InitConfiguration: %v\n%s", err, s.Record)
	}
}
