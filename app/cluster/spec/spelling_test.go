package spec

import (
	"fmt"
	"strings"
	"testing"
)

func TestSpellingsOfOtherTools(t *testing.T) {
	const (
		recipient = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
		chart     = "charts:\n- name: a\n  namespace: a\n  version: 1.0.0\n"
		oci       = chart + "  chart: oci://example.org/charts/a\n"
		host      = "- {name: w, address: 10.0.0.22, taints: [%s]}\n"
	)
	meaning := func(lines string) string {
		t.Helper()
		s, err := load(example(t, "stacked") + lines)
		if err != nil {
			t.Fatalf("%s: %v", lines, err)
		}
		text := fmt.Sprint(s.Snapshots, s.proxy)
		for _, h := range s.Present(Worker) {
			text += fmt.Sprint(s.Join(h, Invitation{}).Node.Taints)
		}
		for _, c := range s.Charts {
			text += c.Origin() + string(c.Values)
		}
		return text
	}
	for _, c := range []struct{ theirs, ours string }{
		{oci + "  values: |\n    a: {b: 1}\n    c: [x]\n", oci + "  values: {a: {b: 1}, c: [x]}\n"},
		{chart + "  repository: oci://example.org/charts/\n  chart: a\n", oci},
		{chart + "  repository: oci://example.org/charts/a\n", oci},
		{fmt.Sprintf(host, "gpu=a100:NoSchedule"), fmt.Sprintf(host, "{key: gpu, value: a100, effect: NoSchedule}")},
		{fmt.Sprintf(host, "example.org/spot:NoExecute"), fmt.Sprintf(host, "{key: example.org/spot, effect: NoExecute}")},
		{"snapshots: {every: 1d, recipients: " + recipient + "}\n", "snapshots: {every: 24h, recipients: [" + recipient + "]}\n"},
		{"snapshots: {every: 1d12h, recipients: " + recipient + "}\n", "snapshots: {every: 36h, recipients: " + recipient + "}\n"},
		{"proxy: {url: 'http://p:3128', noProxy: '.a.org, 10.0.0.0/8,'}\n", "proxy: {url: 'http://p:3128', noProxy: [.a.org, 10.0.0.0/8]}\n"},
	} {
		if got, want := meaning(c.theirs), meaning(c.ours); got != want || got == meaning("") {
			t.Errorf("%s means\n%s, want\n%s", c.theirs, got, want)
		}
	}
}

func TestMistakeInABlockOfValuesShowsNoValue(t *testing.T) {
	file := example(t, "stacked") + "charts:\n- name: a\n  chart: oci://example.org/a\n  version: 1.0.0\n  values: |\n    a: 1\n    b: \"hunter2\n"
	_, err := load(file)
	if err == nil || !strings.Contains(err.Error(), "not valid YAML") || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("got %v", err)
	}
}
