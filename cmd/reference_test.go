package cmd

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/cmd/help/manual"
	"github.com/hactl/hactl/internal/testing/goldentest"
)

func TestReference(t *testing.T) {
	goldentest.Check(t, "../../docs/commands.md", manual.Reference(Tree(), schemasOf))
}

func TestManualPages(t *testing.T) {
	pages, err := manual.Pages(Tree(), "v1.2.3", time.Date(2020, 3, 1, 0, 0, 0, 0, time.UTC))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`"Mar 2020" "hactl v1.2.3"`, "--s3-region", "$AWS_ACCESS_KEY_ID", "hactl-etcd-snapshot(1)"} {
		if page := string(pages["hactl-etcd-snapshot-save.1"]); !strings.Contains(page, want) {
			t.Errorf("%q is missing from\n%s", want, page)
		}
	}
	reference := regexp.MustCompile(`(hactl[\w.-]*)\(1\)`)
	for name, page := range pages {
		for _, m := range reference.FindAllStringSubmatch(string(page), -1) {
			if pages[m[1]+".1"] == nil {
				t.Errorf("%s refers to %s, which does not exist", name, m[0])
			}
		}
	}
}

func TestMetricsAreDocumented(t *testing.T) {
	metric := regexp.MustCompile(`\bhactl_[a-z]+_[a-z_]+`)
	metrics := func(files []string) map[string]bool {
		found := map[string]bool{}
		for _, file := range files {
			data, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, name := range metric.FindAllString(string(data), -1) {
				found[name] = true
			}
		}
		return found
	}
	inCode := metrics(append(sources(t, "../phases/*/*.go"), sources(t, "../phases/*/*/*.go")...))
	if diff := cmp.Diff(inCode, metrics(sources(t, "../docs/services.md"))); diff != "" {
		t.Errorf("-code +docs/services.md\n%s", diff)
	}
	if diff := cmp.Diff(inCode, metrics(sources(t, "../docs/prometheus-rules.yaml"))); diff != "" {
		t.Errorf("-code +docs/prometheus-rules.yaml\n%s", diff)
	}
}
