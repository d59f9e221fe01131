package clusterinfo

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/testing/fuzztest"
)

func FuzzParse(f *testing.F) {
	f.Add("")
	f.Add("clusters: [{name: '', cluster: {server: 'https://a', certificate-authority-data: YQ==}}]")
	f.Add("current-context: a\ncontexts: [{name: a, context: {cluster: b}}]\nclusters: [{name: b}]\n")
	f.Fuzz(func(t *testing.T, content string) {
		fuzztest.Within(t, func() {
			cluster, cas, err := Parse(content)
			if err == nil && (cluster == nil || len(cas) == 0 || !strings.HasPrefix(cluster.Server, "https://")) {
				t.Errorf("%q is taken for the description of a cluster", content)
			}
		})
	})
}
