package running

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/internal/nodeinfo"
)

const listed = `{"items": [
	{"id": "static", "metadata": {"name": "etcd", "namespace": "kube-system", "uid": "0"},
		"annotations": {"kubernetes.io/config.source": "file"}},
	{"id": "dns", "metadata": {"name": "coredns-1", "namespace": "kube-system", "uid": "1"},
		"labels": {"k8s-app": "kube-dns", "pod-template-hash": "a"}, "annotations": {"kubernetes.io/config.source": "api"}},
	{"id": "proxy", "metadata": {"name": "kube-proxy-1", "namespace": "kube-system", "uid": "2"},
		"labels": {"pod-template-generation": "1"}, "annotations": {"kubernetes.io/config.source": "api"}},
	{"id": "csi", "metadata": {"name": "csi-0", "namespace": "kube-system", "uid": "3"},
		"labels": {"statefulset.kubernetes.io/pod-name": "csi-0"}, "annotations": {"kubernetes.io/config.source": "api"}},
	{"id": "web", "metadata": {"name": "web-1", "namespace": "shop", "uid": "4"},
		"labels": {"k8s-app": "kube-dns", "pod-template-hash": "b"}, "annotations": {"kubernetes.io/config.source": "api"}}]}`

func ids(pods []Pod, keep func(Pod) bool) (list []string) {
	for _, p := range pods {
		if keep(p) {
			list = append(list, p.ID)
		}
	}
	return list
}

func TestStrays(t *testing.T) {
	pods, err := Parse([]byte(listed))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"dns", "proxy"}, ids(pods, Pod.ServesOthers)); diff != "" {
		t.Errorf("pods that serve others: -want +got\n%s", diff)
	}
	all := []string{"kube-system/coredns-1", "kube-system/kube-proxy-1", "kube-system/csi-0", "shop/web-1"}
	for name, c := range map[string]struct {
		nodes      map[string][]string
		unreadable []string
		want       []string
	}{
		"InPlace":               {nodes: map[string][]string{"a": {"1", "2", "3", "4", "5"}}},
		"Elsewhere":             {nodes: map[string][]string{"a": {"1", "2"}, "b": {"3"}}, want: []string{"csi", "web"}},
		"Unreadable":            {nodes: map[string][]string{"a": {}}, unreadable: all, want: []string{"csi"}},
		"UnreadableWithoutNode": {unreadable: all, want: []string{"dns", "proxy", "csi", "web"}},
	} {
		t.Run(name, func(t *testing.T) {
			var data Data
			data.Add(nodeinfo.Inventory{Nodes: c.nodes, Unreadable: c.unreadable})
			if diff := cmp.Diff(c.want, ids(data.Strays("a", pods), func(Pod) bool { return true })); diff != "" {
				t.Errorf("-want +got\n%s", diff)
			}
		})
	}
}

func TestParseRefusesWhatIsNoList(t *testing.T) {
	for _, output := range []string{"", "no runtime", `{"items": [{"id": "--all", "annotations": {"kubernetes.io/config.source": "api"}}]}`} {
		if _, err := Parse([]byte(output)); err == nil {
			t.Errorf("%q is accepted", output)
		}
	}
}
