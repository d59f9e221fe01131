package etcdlist

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/etcd"
)

func TestOutdated(t *testing.T) {
	at := func(host string) etcd.Member { return etcd.Member{ClientURLs: []string{"https://" + host + ":2379"}} }
	learner := at("10.0.0.35")
	learner.Learner = true
	members := []etcd.Member{at("10.0.0.31"), at("10.0.0.32"), learner, {}}
	for reason, c := range map[string]struct{ hosts, want string }{
		"all voters":                  {"10.0.0.32 10.0.0.31", ""},
		"a learner too":               {"10.0.0.31 10.0.0.32 10.0.0.35", ""},
		"a member was added":          {"10.0.0.31", "cp-1, cp-2: it lacks https://10.0.0.32:2379"},
		"a member was replaced":       {"10.0.0.31 10.0.0.39", "cp-1, cp-2: it has 10.0.0.39, where etcd has no member, and it lacks https://10.0.0.32:2379"},
		"its only member was removed": {"10.0.0.33", "it has 10.0.0.33, where"},
		"a proxy":                     {"10.0.0.200", ""},
		"another name":                {"10.0.0.31 etcd-2.example.com", ""},
		"its own member":              {"127.0.0.1 10.0.0.31", ""},
	} {
		var urls []string
		for host := range strings.FieldsSeq(c.hosts) {
			urls = append(urls, at(host).ClientURLs[0])
		}
		got := strings.Join(Lists{"cp-1": urls, "cp-2": urls}.Outdated(members, []etcd.Member{at("10.0.0.33")}), "\n")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: %q", reason, got)
		}
	}
}
