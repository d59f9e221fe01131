package drain

import (
	"net/url"
	"path"
	"regexp"
	"testing"

	"github.com/hactl/hactl/internal/nodeinfo"
)

// inShop matches the path of one object in the namespace shop.
var inShop = regexp.MustCompile(`^/(api|apis/[^/]+)/[^/]+/namespaces/shop/[^/]+/[^/]+$`)

// FuzzPathOf: whatever a pod names as its owner or its claim, a drain reads only in the pod's namespace.
func FuzzPathOf(f *testing.F) {
	words := []string{"", ".", "..", "../../../../../../livez", "a/b", "%2e%2e", "a?b", "apps/v1", "v1", "../v1", "ReplicaSet"}
	for _, word := range words {
		f.Add(word, "ReplicaSet", "web")
		f.Add("apps/v1", word, "web")
		f.Add("apps/v1", "ReplicaSet", word)
	}
	f.Fuzz(func(t *testing.T, version, kind, name string) {
		owner := nodeinfo.Workload{APIVersion: version, Kind: kind, Namespace: "shop", Name: name}
		for _, at := range []string{pathOf(owner), inNamespace("shop", "persistentvolumeclaims", name)} {
			unescaped, err := url.PathUnescape(at)
			if at != "" && (err != nil || !inShop.MatchString(path.Clean(unescaped))) {
				t.Errorf("%+v has the path %q", owner, at)
			}
		}
	})
}

func TestPathOfAnOrdinaryOwner(t *testing.T) {
	for want, w := range map[string]nodeinfo.Workload{
		"/apis/apps/v1/namespaces/shop/replicasets/web-1":      {APIVersion: "apps/v1", Kind: "ReplicaSet", Namespace: "shop", Name: "web-1"},
		"/api/v1/namespaces/shop/replicationcontrollers/web-1": {APIVersion: "v1", Kind: "ReplicationController", Namespace: "shop", Name: "web-1"},
	} {
		if got := pathOf(w); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
