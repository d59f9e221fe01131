package cluster_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/machine/firewall"
)

// apiVersions has the documents that describe a cluster.
var apiVersions = map[string]string{
	"Hosts": "hactl.io/v1alpha1", "HighAvailability": "hactl.io/v1alpha1",
	"ClusterConfiguration": "kubeadm.k8s.io/v1beta4", "InitConfiguration": "kubeadm.k8s.io/v1beta4", "JoinConfiguration": "kubeadm.k8s.io/v1beta4",
	"KubeletConfiguration": "kubelet.config.k8s.io/v1beta1", "KubeProxyConfiguration": "kubeproxy.config.k8s.io/v1alpha1",
}

type fieldSchema struct {
	Properties map[string]fieldSchema
	Items      *fieldSchema
}

func (s fieldSchema) leaves(path string) (list []string) {
	if s.Items != nil {
		return s.Items.leaves(path)
	}
	for name, field := range s.Properties {
		list = append(list, field.leaves(path+"."+name)...)
	}
	if list == nil {
		return []string{path}
	}
	return list
}

func readFieldCases(t *testing.T) string {
	text, err := os.ReadFile("testdata/fields.txt")
	noError(t, err)
	return string(text)
}

// TestEveryFieldHasAnEdit accepts one for a whole structure only in the documents of Kubernetes.
func TestEveryFieldHasAnEdit(t *testing.T) {
	data, err := os.ReadFile("../../docs/schemas/config.json")
	noError(t, err)
	var schema struct {
		Defs map[string]fieldSchema `json:"$defs"`
	}
	noError(t, json.Unmarshal(data, &schema))
	edited := regexp.MustCompile(`(?m)^[A-Z]\S+`).FindAllString(regexp.MustCompile(`\.\d\b`).ReplaceAllString(readFieldCases(t), ""), -1)
	for kind, apiVersion := range apiVersions {
		group, version, _ := strings.Cut(apiVersion, "/")
		document := schema.Defs[kind+"."+version]
		delete(document.Properties, "kind")
		delete(document.Properties, "apiVersion")
		for _, field := range document.leaves(kind) {
			covers := func(path string) bool {
				return field == path || group != "hactl.io" && strings.HasPrefix(field, path+".")
			}
			if !slices.ContainsFunc(edited, covers) {
				t.Errorf("testdata/fields.txt does not say what an edit of %s does", field)
			}
		}
	}
}

func TestEveryFieldConverges(t *testing.T) {
	server := serveCharts(t)
	cases := strings.NewReplacer("SERVER", server.host, "RECIPIENT", recipient, "SECRET", planted).Replace(readFieldCases(t))
	var parsing sync.Mutex // of the one tree of commands
	for _, section := range strings.Split(cases, "\n== ")[1:] {
		lines := strings.Split(section, "\n")
		example, settings, _ := strings.Cut(lines[0], " | ")
		t.Run(example, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, example)
			s.Instant, s.in.AllowOutage = true, true
			server.trust(s)
			for _, name := range []string{"one", "two"} {
				s.writeLocal(name+".txt", name+planted)
				s.writeLocal(name+".yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: "+name+", annotations: {key: "+planted+"}}}")
			}
			s.file = strings.Replace(s.file, "openFirewall: true\n", "", 1)
			if settings != "" {
				s.setField("HighAvailability", settings)
			}
			s.apply().exits(0)
			if worker := s.Machines["worker-1"]; worker != nil {
				worker.Firewall, worker.Closed = "ufw", []firewall.Opening{firewall.TCP(30000)}
			}
			for _, line := range lines[1:] {
				if columns := strings.Split(line, " | "); line != "" {
					s.tryEdit(strings.TrimSpace(columns[0]), columns[1], columns[2])
				}
			}
			s.apply().exits(0, "Nothing to do.")
			parsing.Lock()
			defer parsing.Unlock()
			for _, argv := range s.Calls {
				checkCommandLine(t, argv)
			}
		})
	}
}

func (s *site) tryEdit(path, value, want string) {
	file, methods, disks := s.file, s.methods(), s.disks()
	s.setField(path, value)
	var o outcome
	if _, err := cluster.Load("cluster.yaml", s.dir, []byte(s.file)); err != nil {
		o, s.Changes = s.saw(nil, err), nil
	} else {
		in := s.input()
		in.Confirm = func(_ context.Context, r *cluster.Result) error {
			s.checkSummary(r, path, value)
			return nil
		}
		o = s.saw(cluster.Apply(s.Context(), in))
	}
	changes := slices.Clone(s.Changes)
	for name, content := range s.disks() {
		if disks[name] != content {
			changes = append(changes, name)
		}
	}
	done := strings.Join(changes, "\n")
	var ok bool
	switch verb, text, _ := strings.Cut(want, " "); verb {
	case "runs": // apply ends with another plan, and fails unless that is empty
		ok = o.code == 0 && strings.Contains(done, text)
	case "refused":
		ok = o.code != 0 && strings.Contains(o.text, text) && done == ""
	case "steers":
		ok = o.code == 0 && done == "" && s.methods() != methods
	}
	if !ok {
		s.Errorf("%s: want %q, got exit code %d:\n%s\nafter:\n%s", path, want, o.code, o.text, done)
	}
	if o.code == 0 {
		s.importsWhole()
	} else {
		s.file = file
	}
}

// planted is in the content of files, manifests and values.
const planted = "hunter2"

// summaryWords has what a summary calls the fields whose own name and value it does not show.
var summaryWords = map[string]string{
	"files": "file /", "checksumFile": "file /", "charts": "chart ", "manifests": "manifest ", "taints": "taint ", "labels": "label ",
	"runPodsOnControlPlanes": "taint ", "keepalived": "load balancer", "openFirewall": "firewall", "absent": "- worker-1",
	"kubeletExtraArgs":  "→ --",
	"secretsEncryption": "encryption", "KubeletConfiguration": "kubelet maxPods", "KubeProxyConfiguration": "kube-proxy mode",
}

// checkSummary holds the summary of a plan against the edit that has caused it.
func (s *site) checkSummary(r *cluster.Result, path, value string) {
	var text strings.Builder
	r.Brief = true
	noError(s, r.Text(&text))
	encoded, err := json.Marshal(r)
	noError(s, err)
	if strings.Contains(text.String()+string(encoded), planted) {
		s.Errorf("%s: the plan shows a secret:\n%s\n%s", path, &text, encoded)
	}
	summary := strings.Join(regexp.MustCompile(`(?m)^  [-+~] .*`).FindAllString(text.String(), -1), "\n")
	words := regexp.MustCompile(`[\w./-]{4,}`).FindAllString(value, -1)
	for _, field := range strings.Split(path, ".") {
		if len(field) > 1 && field != "Hosts" && field != "hosts" {
			words = append(words, strings.TrimSuffix(field, "s"), cmp.Or(summaryWords[field], field))
		}
	}
	if !slices.ContainsFunc(words, func(word string) bool { return strings.Contains(strings.ToLower(summary), strings.ToLower(word)) }) {
		s.Errorf("%s: the summary does not name the edit:\n%s", path, summary)
	}
}

// disks returns the content of all files, by "HOST: PATH".
func (s *site) disks() map[string]string {
	all := map[string]string{}
	for host, m := range s.Machines {
		for name, content := range m.Disk {
			all[host+": "+name] = content
		}
		delete(all, host+": "+spec.RecordFile) // which follows every edit
	}
	return all
}

// methods returns what later runs take from the file.
func (s *site) methods() string {
	c := s.input().Spec
	all := []any{c.SSH, c.MaxUnavailable, c.Software.Images, c.SourceFlags(), c.Versions, c.Charts, c.Ports, c.CloudProvider, c.ExceptionFlags(), c.Kept}
	for _, h := range c.Hosts {
		all = append(all, c.Init(h), c.Join(h, spec.Invitation{}), fmt.Sprint(c.DrainChecksOf(h)))
	}
	text, err := json.Marshal(all)
	noError(s, err)
	return string(text)
}

// setField gives a field, such as Hosts.files.0.mode, a value in YAML.
func (s *site) setField(path, value string) {
	documents := map[string]any{}
	for text := range strings.SplitSeq(s.file, "\n---\n") {
		var d map[string]any
		noError(s, yaml.Unmarshal([]byte(text), &d))
		documents[fmt.Sprint(d["kind"])] = d
	}
	var decoded any
	noError(s, yaml.Unmarshal([]byte(value), &decoded))
	withField(documents, strings.Split(path, "."), decoded)
	var texts []string
	for _, kind := range slices.Sorted(maps.Keys(documents)) {
		withField(documents, []string{kind, "kind"}, kind)
		withField(documents, []string{kind, "apiVersion"}, apiVersions[kind])
		text, err := json.Marshal(documents[kind])
		noError(s, err)
		texts = append(texts, string(text))
	}
	s.file = strings.Join(texts, "\n---\n")
}

func withField(in any, path []string, value any) any {
	if len(path) == 0 {
		return value
	}
	if list, is := in.([]any); is {
		i, _ := strconv.Atoi(path[0])
		list[i] = withField(list[i], path[1:], value)
		return list
	}
	fields, _ := in.(map[string]any)
	if fields == nil {
		fields = map[string]any{}
	}
	fields[path[0]] = withField(fields[path[0]], path[1:], value)
	return fields
}
