package repair_test

import (
	"errors"
	"testing"
	"testing/synctest"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
)

// apply goes by the DaemonSet. If that claims the rule beside an earlier start script, the port stays open for good.
func TestARestoredFlannelClaimsTheRuleOnlyWithItsScript(t *testing.T) {
	for name, isEarlier := range map[string]bool{"ThisRelease": false, "EarlierRelease": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := joined(t, apptest.Plane())
				flannel := metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: "hactl-flannel"}
				settings := &corev1.ConfigMap{ObjectMeta: flannel}
				if err := m.API.Get(t.Context(), settings); err != nil {
					t.Fatal(err)
				}
				if isEarlier {
					settings.Data["start.sh"] = `exec "$@"`
				}
				if err := errors.Join(m.API.Update(t.Context(), settings), m.API.Delete(t.Context(), &appsv1.DaemonSet{ObjectMeta: flannel})); err != nil {
					t.Fatal(err)
				}
				m.repair()
				set := &appsv1.DaemonSet{ObjectMeta: flannel}
				if err := m.API.Get(t.Context(), set); err != nil {
					t.Fatal(err)
				}
				if claims := vxlanguard.SettingsOf(&set.Spec.Template.Spec) != (vxlanguard.Settings{}); claims == isEarlier {
					t.Errorf("the DaemonSet claims the rule: %t", claims)
				}
			})
		})
	}
}
