package addons

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates"
)

// replicas is how many CoreDNS pods a new cluster gets (kubeadm v1.37,
// phases/addons/dns/dns.go).
const replicas = 2

// coreDNS returns the objects of CoreDNS that hactl answers for. Without an
// API they are those of a new cluster.
func (t *Task) coreDNS(ctx context.Context) ([]kube.Object, error) {
	live, corefile, err := t.liveCoreDNS(ctx)
	if err != nil {
		return nil, err
	}
	dns := t.coreDNSAfter(live)
	o, err := dns.Render()
	if err != nil {
		return nil, err
	}
	if o.Deployment, err = patched(ctx, t, TargetCoreDNS, o.Deployment); err != nil {
		return nil, err
	}
	t.corefileEdited = false
	objs := []kube.Object{o.ServiceAccount, o.ClusterRole, o.ClusterRoleBinding, o.Service, o.Deployment}
	if corefile == "" || corefile == o.ConfigMap.Data[templates.CorefileKey] {
		return append(objs, o.ConfigMap), nil
	}
	dns.Traits ^= release.CachedClusterDomain
	if other, err := dns.Render(); err != nil || corefile == other.ConfigMap.Data[templates.CorefileKey] {
		return objs, err // the default of another version of kubeadm
	}
	t.corefileEdited = true
	if !t.upgrades() || coreDNSTag(live) == coreDNSTag(o.Deployment) { // otherwise, see followVersion
		t.tellCorefile(ctx, corefileKept)
	}
	return objs, nil
}

const (
	theCorefile  = "the Corefile in ConfigMap kube-system/coredns"
	corefileKept = theCorefile + " is not the one that hactl writes, and is kept; " +
		"delete the ConfigMap and run the same command again to get hactl's"
)

func (t *Task) tellCorefile(ctx context.Context, warning string) {
	if !t.corefileTold {
		workflow.Warn(ctx, warning)
		t.corefileTold = true
	}
}

// upgrades reports whether the run is an upgrade, or overwrites as one can.
func (t *Task) upgrades() bool { return t.Bases != nil || t.Overwrite }

// coreDNSTag returns "" if the Deployment has no such container, or names its image only by digest.
func coreDNSTag(d *appsv1.Deployment) string {
	for _, c := range d.Spec.Template.Spec.Containers {
		if c.Name == CoreDNS {
			return roster.Tag(c.Image)
		}
	}
	return ""
}

// nextCoreDNS returns the Deployment as it is about to be written, with manual changes. It returns
// nil if it stays as it is.
func (t *Task) nextCoreDNS(ctx context.Context, c carried) (*appsv1.Deployment, error) {
	for i, o := range slices.Concat(c.update, c.put) {
		d, ok := o.(*appsv1.Deployment)
		if !ok {
			continue
		}
		if i < len(c.update) {
			return d, nil
		}
		if stays, err := kube.MatchAll(ctx, t.API, t.Limit, d); err != nil || !stays { // an adopted one stays
			return d, err
		}
	}
	return nil, nil
}

// followVersion migrates an edited Corefile if CoreDNS is about to get another version. It comes
// before the Deployment, which has the only record of the previous version.
func (t *Task) followVersion(ctx context.Context, c carried) error {
	if !t.corefileEdited || !t.upgrades() {
		return nil
	}
	next, err := t.nextCoreDNS(ctx, c)
	if err != nil || next == nil {
		return err
	}
	meta := metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: templates.CoreDNSName}
	live, cm := &appsv1.Deployment{ObjectMeta: meta}, &corev1.ConfigMap{ObjectMeta: meta}
	if err := cmp.Or(t.API.Get(ctx, live), t.API.Get(ctx, cm)); apierrors.IsNotFound(err) {
		return nil
	} else if err != nil {
		return err
	}
	return t.migrate(ctx, cm, coreDNSTag(live), coreDNSTag(next))
}

// migrate keeps the previous Corefile beside the new one, in the same write.
func (t *Task) migrate(ctx context.Context, cm *corev1.ConfigMap, from, to string) error {
	if coreDNSVersion(from) == coreDNSVersion(to) {
		t.tellCorefile(ctx, corefileKept)
		return nil
	}
	previous, versions := cm.Data[templates.CorefileKey], textfile.Foreign(fmt.Sprintf("from CoreDNS %.40s to %.40s", cmp.Or(from, "without a tag"), to))
	migrated, err := migrateCorefile(previous, from, to)
	switch {
	case err != nil:
		t.tellCorefile(ctx, fmt.Sprintf("%s is not migrated %s, and stays as it is: %s; "+
			"compare it with the release notes of CoreDNS", theCorefile, versions, textfile.Foreign(err.Error())))
	case migrated == previous:
		t.tellCorefile(ctx, theCorefile+" is not the one that hactl writes, and is kept; it needs no migration "+versions)
	default:
		backup := templates.CorefileKey + "-" + coreDNSVersion(from)
		cm.Data[templates.CorefileKey], cm.Data[backup] = migrated, previous
		if err := t.API.Update(ctx, cm); err != nil {
			return fmt.Errorf("migrate %s: %w", theCorefile, err)
		}
		t.tellCorefile(ctx, fmt.Sprintf("this upgrade migrates %s %s; its key %s keeps the previous one", theCorefile, versions, backup))
	}
	return nil
}

// coreDNSAfter returns the CoreDNS that follows the live one. It keeps the replicas, a version that
// is later than the default and, while the version stays, the ports that another kubeadm wrote.
func (t *Task) coreDNSAfter(live *appsv1.Deployment) templates.CoreDNS {
	c := *t.Cluster
	traits := release.Nearest(c.Version).Traits
	for _, running := range live.Spec.Template.Spec.Containers {
		if running.Name != CoreDNS {
			continue
		}
		tag := roster.Tag(running.Image)
		if c.Running.CoreDNS == "" && release.Older(c.DNSTag(), tag) {
			c.Running.CoreDNS = tag
		}
		if t.asFound || tag == c.DNSTag() {
			named := slices.ContainsFunc(running.Ports, func(p corev1.ContainerPort) bool { return strings.HasSuffix(p.Name, "ness-probe") })
			traits = traits.With(release.NumberedProbePorts, !named)
		}
	}
	return templates.CoreDNS{
		Image: c.DNSImage(), Replicas: *cmp.Or(live.Spec.Replicas, new(int32(replicas))),
		DNSDomain: c.Networking.DNSDomain, Address: c.DNSAddress(), Traits: traits,
	}
}

// liveCoreDNS returns the Deployment and the Corefile that the cluster has. Both may be empty.
func (t *Task) liveCoreDNS(ctx context.Context) (*appsv1.Deployment, string, error) {
	if t.API == nil {
		return &appsv1.Deployment{}, "", nil
	}
	meta := metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: templates.CoreDNSName}
	deployment, cm := &appsv1.Deployment{ObjectMeta: meta}, &corev1.ConfigMap{ObjectMeta: meta}
	err := kube.Retry(ctx, t.API, t.Limit, "CoreDNS", func(ctx context.Context) error {
		for _, obj := range []kube.Object{deployment, cm} {
			if err := t.API.Get(ctx, obj); err != nil && !apierrors.IsNotFound(err) {
				return err
			}
		}
		return nil
	})
	return deployment, cm.Data[templates.CorefileKey], err
}
