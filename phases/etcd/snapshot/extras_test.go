package snapshot

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

func TestExtrasOfMountedDirectories(t *testing.T) {
	root := t.TempDir()
	h := host.NewLocal(root)
	defer h.Close()
	sizes := map[string]int{
		"/a/sub/settings": 1, "/a/audit-policy.yaml": 1, "/a/audit.log": 1, "/a/audit-2030-01-01.log": 1, "/a/huge": maxMounted + 1,
		"/big/small": 1, "/big/data": maxDirBytes, "/var/log/x/log": 1, "/etc/ssl/certs/ca": 1, "/var/lib/etcd/member/db": 1,
		"/etc/kubernetes/admin.conf": 1, "/etc/kubernetes/cloud.json": 1,
	}
	volumes := ""
	for _, dir := range []string{"/a", "/big", "/var/log/x", "/etc/ssl/certs", "/var/lib/etcd", "/etc/kubernetes", "/"} {
		volumes += fmt.Sprintf("{name: %s, hostPath: {path: %[1]s}},", dir)
	}
	for file, size := range sizes {
		check(t, h.WriteFile(t.Context(), file, make([]byte, size), 0o600))
	}
	check(t, os.Symlink("../etc/kubernetes/admin.conf", root+"/a/link"))
	check(t, h.WriteFile(t.Context(), "/etc/kubernetes/manifests/kube-apiserver.yaml", []byte(`{metadata: {name: kube-apiserver}, spec: {
  containers: [{name: kube-apiserver, command: [x, --audit-log-path=/in/audit.log], volumeMounts: [{name: /a, mountPath: /in}]}],
  volumes: [`+volumes+`]}}`), 0o600))

	var warned []string
	ctx := workflow.Reporting(t.Context(), "", func(e workflow.Event) { warned = append(warned, strings.Split(e.Reason, `"`)[1]) }, time.Now)
	saved := slices.Sorted(maps.Keys(Extras(ctx, h)))
	want := [][]string{{"/a/audit-policy.yaml", "/a/sub/settings", "/etc/kubernetes/cloud.json"}, {"/a/huge", "/a/link", "/big"}}
	if diff := cmp.Diff(want, [][]string{saved, warned}); diff != "" {
		t.Errorf("saved and warned of: -want +got\n%s", diff)
	}
}
