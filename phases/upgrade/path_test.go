package upgrade

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/config"
)

func TestPath(t *testing.T) {
	cases := map[string]struct {
		reason          string
		servers, etcd   [2]string
		kubelet, target string
		want            string
	}{
		"TwoRounds": {
			"all members get the patch release first", [2]string{"v1.33.4", "v1.33.4"}, [2]string{"3.5.21-0", "3.5.21-0"}, "v1.33.4", "v1.34.3",
			"a apply v1.34.3, b node, w node, a etcd, b etcd, 3.6.5-0",
		},
		"LookAhead": {
			"the step before brings it", [2]string{"v1.35.4", "v1.35.4"}, [2]string{"3.6.6-0", "3.6.6-0"}, "v1.35.4", "v1.37.1",
			"a apply v1.36.5, b node, w node, 3.6.16-0, a apply v1.37.1, b node, w node, 3.7.0-0",
		},
		"HalfDone": {
			"nodes catch up first", [2]string{"v1.34.1", "v1.33.4"}, [2]string{"3.6.5-0", "3.5.32-0"}, "v1.31.4", "v1.35.4",
			"a apply v1.34.1, b node, w node, w node --kubelet --drain, 3.6.5-0, a apply v1.35.4, b node, w node, 3.6.6-0",
		},
		"FarBehind": {
			"no minor version is skipped", [2]string{"v1.36.5", "v1.36.5"}, [2]string{"3.5.21-0", "3.5.32-0"}, "v1.36.5", "v1.37.1",
			"a etcd, b etcd, a etcd, 3.6.16-0, a apply v1.37.1, b node, w node, 3.7.0-0",
		},
		"Patch": {
			"etcd stays", [2]string{"v1.34.1", "v1.34.1"}, [2]string{"3.5.21-0", "3.5.21-0"}, "v1.34.1", "v1.34.3",
			"a apply v1.34.3, b node, w node, 3.5.21-0",
		},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			v := Versions{[]Program{{"a", c.servers[0], ""}, {"b", c.servers[1], ""}}, []Program{{"w", c.kubelet, ""}}}
			p, cluster := &Plan{}, &config.Cluster{Version: c.target}
			cluster.Default()
			p.chart(v, cluster, Start{Node: "a"}, []Component{{"etcd", c.etcd[0], "", "a"}, {"etcd", c.etcd[1], "", "b"}})
			got := p.Problems
			for _, hop := range p.Path {
				for _, s := range hop.Steps {
					got = append(got, s.Node+strings.TrimPrefix(s.Command, "hactl upgrade"))
				}
				got = append(got, hop.Etcd)
			}
			if diff := cmp.Diff(c.want, strings.Join(got, ", ")); diff != "" {
				t.Errorf("%s: -want +got\n%s", c.reason, diff)
			}
		})
	}
}
