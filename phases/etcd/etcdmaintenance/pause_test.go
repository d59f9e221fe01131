package etcdmaintenance_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/phases/etcd/etcdmaintenance"
)

func TestDefragOfMuchData(t *testing.T) {
	for name, c := range map[string]struct {
		live, freeKiB int64
		failures      int
		refusal       string
	}{
		"Fits":         {2e9, 9e6, 8, ""},
		"Killed":       {6e9, 9e6, 8, "the kubelet may kill it"},
		"PatientProbe": {6e9, 9e6, 60, ""},
		"NoSpace":      {2e9, 1e6, 8, "not enough space"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, h := newWorld(t, 3), hosttest.NewMemory()
				h.Handle("df", func([]string) ([]byte, error) { return fmt.Appendf(nil, "/dev/a 99 1 %d 1%% /\n", c.freeKiB), nil })
				const pod = "{apiVersion: v1, kind: Pod, metadata: {name: etcd}, spec: {containers: [{name: etcd, livenessProbe: {failureThreshold: %d}}]}}"
				w.must(h.WriteFile(t.Context(), "/etc/kubernetes/manifests/etcd.yaml", fmt.Appendf(nil, pod, c.failures), 0o600))
				for _, member := range []string{"cp-1", "cp-2", "cp-3"} {
					w.must(w.etcd.Edit(member, func(m *etcd.MemberHealth) { m.InUse, m.Size, m.Quota = c.live, 2*c.live, 0 }))
				}
				w.task.Host, w.task.DataDir, w.task.Data = h, "/var/lib/etcd", &etcd.Owner{Cluster: etcdtest.MemoryClusterID}
				err := w.run(etcdmaintenance.DefragPhases())
				if (w.defragmented() == "") != (c.refusal != "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
					t.Errorf("defragmented %q: %v", w.defragmented(), err)
				}
			})
		})
	}
}
