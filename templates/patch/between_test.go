package patch_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/templates/patch"
)

// TestBetween: the patches make the same changes in a later version of the manifest.
func TestBetween(t *testing.T) {
	pod := func(image string, command string, more string) string {
		args, err := json.Marshal(strings.Fields(command))
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf(`{"metadata":{"name":"etcd"},"spec":{"containers":[{"name":"etcd","image":%q,"command":%s,"resources":{}}]%s}}`, image, args, more)
	}
	cases := map[string]struct{ reason, from, to, next, want string }{
		"Flags": {
			"one is added, one has another value, one is removed",
			pod("v1", "etcd --a=1 --b=1 --c=1", ""), pod("v1", "etcd --a=2 --b=1 --d", ""),
			pod("v2", "etcd --a=1 --b=3 --c=1 --e=1", ""), pod("v2", "etcd --b=3 --e=1 --a=2 --d", ""),
		},
		"Order": {
			"it pins no flag",
			pod("v1", "etcd --a=1 --b=1", ""), pod("v1", "etcd --b=1 --a=1", `,"nodeName":"a"`),
			pod("v2", "etcd --a=2 --c=1", ""), pod("v2", "etcd --a=2 --c=1", `,"nodeName":"a"`),
		},
		"TwoWords": {
			"a value stays after its flag",
			pod("v1", "etcd --a 1", ""), pod("v1", "etcd --v 2 --a 2", ""),
			pod("v2", "etcd --a 1 --b=1", ""), pod("v2", "etcd --b=1 --a 2 --v 2", ""),
		},
		"Program": {
			"flags alone cannot express it",
			pod("v1", "etcd", ""), pod("v1", "nice etcd --a=1", ""),
			pod("v2", "etcd", ""), pod("v2", "nice etcd --a=1", ""),
		},
		"Repeated": {"all its arguments belong to a flag", pod("v1", "etcd --a=1", ""), pod("v1", "etcd --a=1 --a=2", ""), pod("v2", "etcd --a=1 --b=1", ""), pod("v2", "etcd --b=1 --a=1 --a=2", "")},
		"Field":    {"a field that was added", pod("v1", "etcd", ""), pod("v1", "etcd", `,"nodeName":"a"`), pod("v2", "etcd", ""), pod("v2", "etcd", `,"nodeName":"a"`)},
		"Image":    {"an upgrade has to change it", pod("v1", "etcd", ""), pod("v0", "etcd", ""), pod("v2", "etcd", ""), pod("v2", "etcd", "")},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			files, err := patch.Between(patch.Etcd, []byte(c.from), []byte(c.to))
			if err != nil {
				t.Fatal(err)
			}
			data := map[string][]byte{}
			for name, content := range files {
				data[name] = []byte(content)
			}
			set, err := patch.Parse(data)
			if err != nil {
				t.Fatal(err)
			}
			var got, want corev1.Pod
			if err := json.Unmarshal([]byte(c.next), &got); err != nil {
				t.Fatal(err)
			}
			if err := patch.ApplyTo(set, patch.Etcd, &got); err != nil {
				t.Fatal(err)
			}
			if err := json.Unmarshal([]byte(c.want), &want); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("%s: %q: -want +got\n%s", c.reason, files, diff)
			}
		})
	}
}
