package upgrade

import (
	"fmt"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/templates/staticpod"
)

var proxyWithLogin = corev1.EnvVar{Name: "HTTPS_PROXY", Value: "http://me:hidden@proxy:3128"}

func (p *oldPlane) giveProxy(component string) {
	if component == "kube-proxy" {
		set := &appsv1.DaemonSet{ObjectMeta: inSystem(component)}
		p.must(p.API.Get(p.T.Context(), set))
		c := &set.Spec.Template.Spec.Containers[0]
		c.Env = append([]corev1.EnvVar{proxyWithLogin}, c.Env...)
		p.must(p.API.Set(set))
		return
	}
	env := fmt.Sprintf("    env:\n    - name: %s\n      value: %s\n", proxyWithLogin.Name, proxyWithLogin.Value)
	p.edit(staticpod.Path(config.ManifestsDir, component), "    image: ", env+"    image: ")
}

// proxyHolders returns the components that have the login.
func (p *oldPlane) proxyHolders() (names []string) {
	for _, component := range staticpods.Components() {
		if p.has(staticpod.Path(config.ManifestsDir, component), "hidden") {
			names = append(names, component)
		}
	}
	set := &appsv1.DaemonSet{ObjectMeta: inSystem("kube-proxy")}
	p.must(p.API.Get(p.T.Context(), set))
	if strings.Contains(set.String(), "hidden") {
		names = append(names, set.Name)
	}
	return names
}

func TestUpgradeNeitherSpreadsNorDropsTheLoginOfAProxy(t *testing.T) {
	for name, c := range map[string]struct {
		holders  string
		isEdited bool
	}{
		"EarlierInit":         {holders: "kube-apiserver kube-controller-manager kube-scheduler kube-proxy"},
		"RemovedFromTheAddon": {holders: "kube-apiserver kube-controller-manager kube-scheduler"},
		"AddedByHand":         {holders: "kube-apiserver", isEdited: true},
	} {
		t.Run(name, func(t *testing.T) {
			onOldPlane(t, "v1.37.1", func(t *testing.T, p *oldPlane) {
				for component := range strings.FieldsSeq(c.holders) {
					p.giveProxy(component)
				}
				p.startKubelet()
				if !c.isEdited {
					p.differences()
				}
				p.run("apply v1.37.2")
				if got := strings.Join(p.proxyHolders(), " "); got != c.holders {
					t.Errorf("the login is in %q, want %q", got, c.holders)
				}
			})
		})
	}
}
