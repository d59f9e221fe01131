package status

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/internal/port/kube"
)

// oneKubelet is a cluster whose only node has a file system of 5,000 inodes.
type oneKubelet struct {
	kube.API
	condition  corev1.NodeConditionType
	freeInodes int
}

func (k oneKubelet) List(_ context.Context, list runtime.Object, _, _ string) error {
	var n corev1.Node
	n.Name = "worker-1"
	n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}, {Type: k.condition, Status: corev1.ConditionTrue}}
	list.(*corev1.NodeList).Items = []corev1.Node{n}
	return nil
}

func (k oneKubelet) Raw(_ context.Context, path string) ([]byte, error) {
	if strings.HasSuffix(path, "/configz") {
		return []byte(`{"kubeletconfig": {"evictionHard": {"nodefs.inodesFree": "5%"}}}`), nil
	}
	return fmt.Appendf(nil, `{"node": {"fs": {"inodes": 5000, "inodesFree": %d}}}`, k.freeInodes), nil
}

func TestPressure(t *testing.T) {
	for name, c := range map[string]struct {
		api             oneKubelet
		finding, advice string
	}{
		"Well":      {oneKubelet{freeInodes: 4000}, "", ""},
		"Near":      {oneKubelet{freeInodes: 400}, "", "400 of 5000 are free"},
		"Evicting":  {oneKubelet{condition: corev1.NodeDiskPressure, freeInodes: 100}, "/var/lib/kubelet) is short of inodes", ""},
		"Recovered": {oneKubelet{condition: corev1.NodeDiskPressure, freeInodes: 4000}, "if the shortage is over, wait", ""},
		"Memory":    {oneKubelet{condition: corev1.NodeMemoryPressure, freeInodes: 4000}, "worker-1 has MemoryPressure", ""},
	} {
		findings, advice := pressure(t.Context(), c.api, time.Now(), time.Minute)
		if (len(findings) == 0) != (c.finding == "") || !strings.Contains(fmt.Sprint(findings), c.finding) {
			t.Errorf("%s: the findings are %v", name, findings)
		}
		if (len(advice) == 0) != (c.advice == "") || !strings.Contains(fmt.Sprint(advice), c.advice) {
			t.Errorf("%s: the advice is %v", name, advice)
		}
	}
}
