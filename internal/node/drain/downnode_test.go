package drain_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/drain/draintest"
)

func TestAReplicaOnADeadWorkerIsNamed(t *testing.T) {
	const never = "will not replace it until that node is back"
	for name, c := range map[string]struct {
		app       draintest.App
		untainted bool
		code      faults.Code
		says      string
	}{
		"Deployment":  {app: draintest.App{Replicas: 2}, code: faults.CodeUnsafe, says: "will replace it at about 2000-01-01 02:05:00 UTC"},
		"Untainted":   {app: draintest.App{Replicas: 2}, untainted: true, code: faults.CodeUnsafe, says: "will replace it 5m0s after"},
		"StatefulSet": {app: draintest.App{Replicas: 2, Attached: true}, code: faults.CodeUnsafe, says: never},
		"Tolerant":    {app: draintest.App{Replicas: 2, Tolerant: true}, code: faults.CodeUnsafe, says: never},
		"Budget":      {app: draintest.App{Replicas: 3, MinAvailable: 2, Attached: true}, code: faults.CodeTimeout, says: never},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				twoOClock := time.Now().Add(2 * time.Hour)
				c.app.Name = "web"
				c.app.Apart = true
				s := newSite(&c.app)
				time.Sleep(time.Until(twoOClock))
				s.nodes[1].Off = true
				if !c.untainted {
					s.nodes[1].Taints = []corev1.Taint{{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoExecute, TimeAdded: new(metav1.Now())}}
				}
				code, text := s.evict(t.Context())
				for _, want := range []string{"is on w-2, which is not Ready", c.says, "first bring w-2 back"} {
					if code != c.code || !strings.Contains(text, want) {
						t.Errorf("exit code %d, want %d and %q:\n%s", code, c.code, want, text)
					}
				}
			})
		})
	}
}
