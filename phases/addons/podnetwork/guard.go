package podnetwork

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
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
			workflow.WarnAs(ctx, nodeinfo.WarnPublicFlannel, vxlanguard.Advice(node.Name+" ("+address.String()+")"))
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

// flannelObjects returns the objects with the version and the guard that this cluster is to have.
func (t *Task) flannelObjects(ctx context.Context) ([]kube.Object, error) {
	guard, err := t.presentGuard(ctx)
	if err != nil {
		return nil, err
	}
	guard.Routes = cmp.Or(t.Routes, guard.Routes)
	api := kube.Patient(t.API, t.Config.Timeouts.KubernetesAPI)
	cluster := t.Config.Cluster
	cluster.Networking.ServiceSubnets, err = guardedServices(ctx, api, guard.Routes, cluster.Networking.ServiceSubnets)
	if err != nil {
		return nil, err
	}
	return objects(&cluster, t.version(ctx), guard.Completed())
}

// presentGuard returns the settings of the DaemonSet or, if that is lost, those with which flannel has last run on this
// node. Only a cluster without a trace of flannel gets the defaults that could break a working one.
func (t *Task) presentGuard(ctx context.Context) (vxlanguard.Settings, error) {
	api := kube.Patient(t.API, t.Config.Timeouts.KubernetesAPI)
	meta := metav1.ObjectMeta{Name: ObjectName, Namespace: metav1.NamespaceSystem}
	set := &appsv1.DaemonSet{ObjectMeta: meta}
	err := api.Get(ctx, set)
	if !apierrors.IsNotFound(err) {
		return vxlanguard.SettingsOf(&set.Spec.Template.Spec), err
	}
	settings := &corev1.ConfigMap{ObjectMeta: meta}
	err = api.Get(ctx, settings)
	if err != nil && !apierrors.IsNotFound(err) {
		return vxlanguard.Settings{}, err
	}
	hasEarlierScript := err == nil && !strings.Contains(settings.Data["start.sh"], vxlanguard.RoutesVariable)
	if hasEarlierScript || t.hasRunHere(ctx, api) {
		return vxlanguard.ReadRecord(ctx, t.Host).Settings, nil
	}
	return vxlanguard.NewSettings(), nil
}

// hasRunHere reports whether this cluster's flannel has configured this node. kubeadm reset leaves the files of an
// earlier cluster behind.
func (t *Task) hasRunHere(ctx context.Context, api kube.API) bool {
	file, err := t.Host.Stat(ctx, ConfigFile)
	if err != nil {
		return false
	}
	system := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: metav1.NamespaceSystem}}
	return api.Get(ctx, system) != nil || !file.Changed.Before(system.CreationTimestamp.Time)
}

// linkVolume is the host's directory of vxlanguard.LinkFile.
const linkVolume = "links"

// setGuard gives flannel's pods the variables and the volume that the start script needs. Services matter only
// for the rule for routes; if there are none, the pods keep theirs.
func setGuard(pod *corev1.PodSpec, s vxlanguard.Settings, services []netip.Prefix) {
	c := &pod.Containers[0]
	set := func(name, value string) {
		v := corev1.EnvVar{Name: name, Value: value}
		switch i := slices.IndexFunc(c.Env, func(old corev1.EnvVar) bool { return old.Name == name }); {
		case value == "":
		case i < 0:
			c.Env = append(c.Env, v)
		case c.Env[i].ValueFrom == nil:
			c.Env[i] = v
		}
	}
	dir := path.Dir(vxlanguard.LinkFile)
	set(vxlanguard.SwitchVariable, s.Switch)
	set(vxlanguard.SendersVariable, s.Senders)
	set("LINK_DIR", dir)
	set(vxlanguard.RoutesVariable, string(s.Routes))
	if s.Routes != "" && len(services) > 0 {
		set(vxlanguard.ServicesVariable, servicesValue(services))
	}
	if !slices.ContainsFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Name == linkVolume }) {
		source := &corev1.HostPathVolumeSource{Path: dir, Type: new(corev1.HostPathDirectoryOrCreate)}
		pod.Volumes = append(pod.Volumes, corev1.Volume{Name: linkVolume, VolumeSource: corev1.VolumeSource{HostPath: source}})
		c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: linkVolume, MountPath: dir})
	}
}

// wantedGuard returns the settings that flannel has after the update.
func (u *Update) wantedGuard(pod *corev1.PodSpec) vxlanguard.Settings {
	s := vxlanguard.SettingsOf(pod).Completed()
	s.Routes = cmp.Or(u.Routes, s.Routes)
	return s
}

// updateGuard gives flannel's pods the update's settings, and the present ranges of Services.
func (u *Update) updateGuard(ctx context.Context, pod *corev1.PodSpec) error {
	guard := u.wantedGuard(pod)
	services, err := guardedServices(ctx, u.API, guard.Routes, u.Services)
	if err == nil {
		setGuard(pod, guard, services)
	}
	return err
}

// isGuarded is false for the flannel of a release that lacks a rule, for other routes than the update's, and after
// a change of the ranges of Services.
func (u *Update) isGuarded(ctx context.Context, d *appsv1.DaemonSet) (bool, error) {
	if u.part() != podparts.Flannel {
		return true, nil
	}
	settings, err := u.readSettings(ctx)
	if err != nil {
		return false, err
	}
	pod := &d.Spec.Template.Spec
	hasScript := strings.Contains(settings.Data["start.sh"], vxlanguard.SendersVariable)
	if !hasScript || vxlanguard.SettingsOf(pod) != u.wantedGuard(pod) {
		return false, nil
	}
	changed, err := ServiceRangesChanged(ctx, kube.Patient(u.API, time.Minute), pod)
	return !changed, err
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

// removeGuard only warns of rules that stay, so that the reset can end.
func removeGuard(ctx context.Context, h host.Host) {
	record := vxlanguard.ReadRecord(ctx, h)
	for _, family := range vxlanguard.Families() {
		rules, err := record.Rules(ctx, h, family)
		isClosed := func(c vxlanguard.Chain) bool { return record.State(family, c) == vxlanguard.Closed }
		if !slices.ContainsFunc(vxlanguard.Chains(), isClosed) {
			err = nil // the machine may lack the family
		}
		for _, command := range rules.Removal(vxlanguard.Chains()...) {
			_, failure := h.Exec(ctx, command...)
			err = cmp.Or(err, failure)
		}
		if err != nil {
			workflow.Warn(ctx, fmt.Sprintf("flannel's chains HACTL-* in the iptables table mangle may stay until the next boot: %v", err))
		}
	}
}
