package etcdhost

import (
	"strings"
	"testing"
)

func TestCommandOfAnotherVersion(t *testing.T) {
	const (
		old   = "etcd --experimental-initial-corrupt-check=true --experimental-watch-progress-notify-interval=5s --quota-backend-bytes=8"
		gated = "etcd --feature-gates=InitialCorruptCheck=true --quota-backend-bytes=8 --watch-progress-notify-interval=5s"
	)
	for name, c := range map[string]struct{ from, to, have, want string }{
		"Patch":      {"3.5.21", "3.5.32", old, old},
		"Minor":      {"3.5.32", "3.6.16", old, gated},
		"Again":      {"3.5.32", "3.6.16", gated, gated},
		"Back":       {"3.6.16", "3.5.32", gated, old},
		"OwnSetting": {"3.6.16", "3.7.0", gated + " --experimental-x=1", ""},
	} {
		u := Upgrade{Task: &Task{}, commandLine: strings.Fields(c.have)}
		words, err := u.command(c.from, c.to)
		if got := strings.Join(words, " "); got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

func TestImageOf(t *testing.T) {
	for image, want := range map[string]string{
		"registry.k8s.io/etcd:3.6.5-0":               "registry.k8s.io/etcd:3.7.3-0",
		"mirror:5000/etcd:v3.6.5":                    "mirror:5000/etcd:v3.7.3",
		"registry.k8s.io/etcd:3.6.5-0@sha256:012345": "registry.k8s.io/etcd:3.7.3-0",
	} {
		if got := (&Upgrade{Task: &Task{Image: image}}).imageOf("3.7.3-0"); got != want {
			t.Errorf("%s: %s", image, got)
		}
	}
}
