package upgrade

import (
	"context"
	"errors"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
)

// withoutNewestEtcd is a registry that was filled from kubeadm's list.
func withoutNewestEtcd(_ context.Context, image string) error {
	if _, tag, isEtcd := strings.Cut(image, "/etcd:"); isEtcd && release.Etcd(tag).NewestTag() == tag {
		return errors.New("not found")
	}
	return nil
}

// becomeKubeadms makes it a cluster that kubeadm has created.
func (p *plane) becomeKubeadms() {
	stored := p.configMap("kubeadm-config")
	stored.ManagedFields = append(stored.ManagedFields, metav1.ManagedFieldsEntry{
		Manager: "kubeadm", Operation: metav1.ManagedFieldsOperationUpdate, Time: new(metav1.NewTime(p.Now())),
		FieldsType: "FieldsV1", FieldsV1: metav1.NewFieldsV1(`{"f:data":{".":{}}}`),
	})
	p.must(p.API.Set(stored))
}

func TestPatchUpgradeFixesEtcd(t *testing.T) {
	const upgrade, flawed, fixed = "apply v1.37.2", "3.7.0-0", "3.7.5-0"
	join := func(p *oldPlane) {
		p.members.Join("cp-2", "https://10.0.0.12:2380")
		p.must(p.members.Edit("cp-2", func(m *etcd.MemberHealth) { m.Version = "3.7.0" }))
	}
	for name, c := range map[string]struct {
		change        func(*oldPlane)
		command, want string
	}{
		"Default":     {func(*oldPlane) {}, upgrade, fixed},
		"OnRequest":   {func(*oldPlane) {}, "upgrade etcd", fixed},
		"SameVersion": {func(*oldPlane) {}, "upgrade node", flawed},
		"Downgrade":   {func(*oldPlane) {}, "apply v1.37.0", flawed},
		"LeftOut":     {func(*oldPlane) {}, upgrade + " --etcd-upgrade=false", flawed},
		"OlderMirror": {func(p *oldPlane) { p.Runtime.OnPull(withoutNewestEtcd) }, upgrade, flawed},
		"Named":       {func(p *oldPlane) { p.pinEtcd(flawed) }, upgrade, flawed},
		"AsKubeadm":   {func(p *oldPlane) { p.app.Program = "kubeadm" }, upgrade, flawed},
		"AnotherTool": {func(p *oldPlane) { p.becomeKubeadms() }, upgrade, flawed},
		"EditedImage": {func(p *oldPlane) { p.edit(etcdFile, "registry.k8s.io", "example.com") }, upgrade, flawed},
		"TwoMembers":  {join, upgrade, flawed},
	} {
		t.Run(name, func(t *testing.T) {
			onOldPlane(t, "v1.37.1", func(t *testing.T, p *oldPlane) {
				c.change(p)
				p.run(c.command)
				if got := p.tag(roster.Etcd); got != c.want {
					t.Errorf("etcd is %s, want %s; warnings: %q", got, c.want, p.warnings)
				}
				if name != "EditedImage" {
					p.differences()
				}
			})
		})
	}
}

func TestPlanNamesTheFix(t *testing.T) {
	onOldPlane(t, "v1.37.1", func(t *testing.T, p *oldPlane) {
		if got := p.plan("v1.37.2").Path[0].Etcd; got != "3.7.5-0" {
			t.Errorf("the plan names etcd %s", got)
		}
		if path := p.plan("v1.37.1").Path; len(path) > 0 {
			t.Errorf("without another version, the plan has %+v", path)
		}
	})
}

func TestMinorUpgradeWithAnOlderMirror(t *testing.T) {
	onOldPlane(t, "v1.33.4", func(t *testing.T, p *oldPlane) {
		p.Runtime.OnPull(withoutNewestEtcd)
		p.run("apply v1.34.3")
		p.runs("3.5.32-0", "v1.12.1")
		p.run("upgrade etcd")
		p.runs("3.6.5-0", "v1.12.1")
		p.differences()
	})
}

// config images list names only the newest patch release, which a cluster without the default does not ask for.
func TestMinorUpgradeWithAMirrorFromTheList(t *testing.T) {
	onOldPlane(t, "v1.34.3", func(t *testing.T, p *oldPlane) {
		p.becomeKubeadms()
		p.Runtime.OnPull(func(ctx context.Context, image string) error {
			if strings.Contains(image, "/etcd:") && withoutNewestEtcd(ctx, image) == nil {
				return errors.New("not found")
			}
			return nil
		})
		p.run("apply v1.35.4")
		if got := p.tag(roster.Etcd); got != "3.6.18-0" {
			t.Errorf("etcd is %s; warnings: %q", got, p.warnings)
		}
		p.differences()
	})
}
