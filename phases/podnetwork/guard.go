package podnetwork

import (
	"context"
	"fmt"
	"net/netip"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/vxlanguard"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/host"
)

// warnOfPublicAddress goes by what flanneld has announced for this node (flannel v0.28, pkg/subnet/kube/annotations.go).
func (t *Task) warnOfPublicAddress(ctx context.Context) {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: t.Config.Node.Name}}
	if t.API.Get(ctx, node) != nil {
		return
	}
	for _, key := range []string{"public-ip", "public-ipv6"} {
		address, _ := netip.ParseAddr(node.Annotations["flannel.alpha.coreos.com/"+key]) // the family may be off
		if vxlanguard.IsPublic(address) {
			phases.WarnAs(ctx, nodeinfo.WarnPublicFlannel, vxlanguard.Advice(node.Name+" ("+address.String()+")"))
		}
	}
}

func (u *Update) readSettings(ctx context.Context) (*corev1.ConfigMap, error) {
	settings := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: ObjectName, Namespace: metav1.NamespaceSystem}}
	if err := u.API.Get(ctx, settings); err != nil {
		return nil, fmt.Errorf("read ConfigMap kube-system/%s: %w", ObjectName, err)
	}
	return settings, nil
}

// isGuarded is false for the flannel of a release that left its port open.
func (u *Update) isGuarded(ctx context.Context, d *appsv1.DaemonSet) (bool, error) {
	settings, err := u.readSettings(ctx)
	if err != nil {
		return false, err
	}
	return vxlanguard.IsSetIn(&d.Spec.Template.Spec) && strings.Contains(settings.Data["start.sh"], vxlanguard.Variable), nil
}

// writeScript gives flannel this release's start script, which pods read when they start.
func (u *Update) writeScript(ctx context.Context) error {
	settings, err := u.readSettings(ctx)
	if err != nil {
		return err
	}
	if settings.Data == nil {
		settings.Data = map[string]string{}
	}
	settings.Data["start.sh"] = startScript
	return u.API.Update(ctx, settings)
}

// switchGuardOn keeps a value that the user has set.
func switchGuardOn(pod *corev1.PodSpec) {
	if !vxlanguard.IsSetIn(pod) {
		pod.Containers[0].Env = append(pod.Containers[0].Env, corev1.EnvVar{Name: vxlanguard.Variable, Value: "true"})
	}
}

// removeGuard only warns of a rule that stays, because it does no harm without flannel.
func removeGuard(ctx context.Context, h host.Host) {
	for _, family := range vxlanguard.Families() {
		rule, err := family.Read(ctx, host.AsMachine(h))
		if !rule.Wanted {
			err = nil // the machine may lack the family
		}
		for _, command := range rule.Removal() {
			if err == nil {
				_, err = h.Exec(ctx, command...)
			}
		}
		if err != nil {
			phases.Warn(ctx, fmt.Sprintf("the chain %s of iptables may stay until the next boot: %v", vxlanguard.Chain, err))
		}
	}
}
