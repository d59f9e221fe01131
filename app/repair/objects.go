package repair

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/addons/podnetwork"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/bootstrap/token"
	"github.com/hactl/hactl/phases/controlplane/drift"
	"github.com/hactl/hactl/phases/health/check"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
	"github.com/hactl/hactl/phases/repair"
)

const (
	flannelName          = "hactl-flannel"
	kubeletClientBinding = "kubeadm:apiserver-kubelet-client"
)

// removedToHarden are the rights that kubeadm's reference of join says to take away, under "Securing
// your installation even more". Only new nodes need them.
var removedToHarden = []string{"kubeadm:node-autoapprove-bootstrap", "kubeadm:bootstrap-signer-clusterinfo"}

var addonNames = []string{addons.CoreDNS, addons.KubeProxy, podnetwork.Flannel}

func (s *session) objects(ctx context.Context) (*repair.Objects, error) {
	api, err := s.connect(ctx)
	if err != nil {
		return nil, err
	}
	wanted := func(ctx context.Context) ([]repair.Wanted, error) { return s.wanted(ctx, api) }
	return &repair.Objects{API: api, Wanted: wanted, Now: s.m.Now}, nil
}

// collect returns the objects that a phase would write. The phase only reads, through the API that
// task is given.
func collect[T any](ctx context.Context, s *session, api kube.API, p workflow.Phase[T], task func(kube.API) *T, only ...string) (list []kube.Object, _ error) {
	recorder := kube.Except{API: kube.NewOverlay(api), Leave: func(o kube.Object) bool {
		if !slices.ContainsFunc(list, func(seen kube.Object) bool { return kube.Title(seen) == kube.Title(o) }) {
			list = append(list, o)
		}
		return true
	}}
	err := run(ctx, s, p, task(recorder), only...)
	return list, err
}

func (s *session) configObjects(ctx context.Context, api kube.API, c *config.Cluster) ([]kube.Object, error) {
	return collect(ctx, s, api, publish.ConfigPhase(), func(api kube.API) *publish.Task {
		return &publish.Task{API: api, Host: s.m.Host, Cluster: c, Limit: wait.Busy, Now: s.m.Now}
	})
}

// wanted returns the objects of init that the cluster must have, without those that were removed on purpose.
func (s *session) wanted(ctx context.Context, api kube.API) (list []repair.Wanted, _ error) {
	cluster, err := s.fetch(ctx, api)
	if err != nil {
		return s.wantedWithoutConfig(ctx, api, err)
	}
	stored := *cluster
	c, err := s.complete(ctx, cluster)
	if err != nil {
		return nil, err
	}
	adopted, err := drift.ReadObjects(ctx, api, wait.Busy)
	if err != nil {
		return nil, err
	}
	add := func(addon string, objects []kube.Object, problem error) {
		err = errors.Join(err, problem)
		for _, o := range objects {
			if !adopted.Leave(o) {
				list = append(list, repair.Wanted{Object: o, Addon: addon})
			}
		}
	}
	objects, problem := s.configObjects(ctx, api, &stored)
	add("", objects, problem)
	objects, problem = s.rights(ctx, api, c)
	add("", objects, problem)
	for _, name := range addonNames {
		if !slices.Contains(s.in.Without, name) {
			objects, problem = s.addon(ctx, api, c, adopted, name)
			add(name, objects, problem)
		}
	}
	return append(list, nodeDNS(ctx, api)...), err
}

// nodeDNS returns the DaemonSet of fast failover as it is, so that its pods follow a new ServiceAccount. If it
// is missing, no damage has been done, and status says how to restore it.
func nodeDNS(ctx context.Context, api kube.API) []repair.Wanted {
	set := &appsv1.DaemonSet{ObjectMeta: configMap(failover.DNSName).ObjectMeta}
	if api.Get(ctx, set) != nil {
		return nil
	}
	return []repair.Wanted{{Object: set, Addon: addons.CoreDNS}}
}

// wantedWithoutConfig returns only the objects of the configuration, on which all others depend.
func (s *session) wantedWithoutConfig(ctx context.Context, api kube.API, why error) (list []repair.Wanted, _ error) {
	lost := lostConfigMaps(ctx, api)
	if len(lost) == 0 {
		return nil, why
	}
	for _, name := range lost {
		list = append(list, repair.Wanted{Object: configMap(name), Unknown: unknownConfig(why)})
	}
	usual := &config.Cluster{}
	usual.Default()
	objects, err := s.configObjects(ctx, api, usual)
	for _, o := range objects {
		if _, isConfig := o.(*corev1.ConfigMap); !isConfig {
			list = append(list, repair.Wanted{Object: o})
		}
	}
	return list, err
}

// rights returns what nodes need to join, and what hactl's services need.
func (s *session) rights(ctx context.Context, api kube.API, c *config.Init) ([]kube.Object, error) {
	list, err := collect(ctx, s, api, token.RightsPhase(), func(api kube.API) *token.Task {
		return &token.Task{
			API: api, Host: s.m.Host, Kubeconfig: nodefiles.Conf("admin.conf"), Limit: wait.Busy, Now: s.m.Now,
			Approver: c.Cluster.NodeIdentity == config.IdentityStrict,
		}
	})
	list = slices.DeleteFunc(list, func(o kube.Object) bool { return slices.Contains(removedToHarden, o.GetName()) })
	if s.reachesKubeletsByGroup(ctx) {
		list = slices.DeleteFunc(list, func(o kube.Object) bool { return o.GetName() == kubeletClientBinding })
	}
	if c.Cluster.LoadBalancer != nil {
		list = append(list, loadbalancer.FollowerRights()...)
	}
	// Damaged keys are reported with the host.
	if sealed, _ := atrest.Unpublished(ctx, api, s.m.Host); sealed != nil {
		list = append(list, sealed)
	}
	return list, err
}

// reachesKubeletsByGroup reports whether the API server has the certificate of an older kubeadm, whose
// group gives it its rights. Such a cluster has never had kubeletClientBinding.
func (s *session) reachesKubeletsByGroup(ctx context.Context) bool {
	data, _ := s.m.Host.ReadFile(ctx, path.Join(s.task.CertDir, "apiserver-kubelet-client.crt"))
	list, err := certs.ParseCerts(data)
	return err == nil && len(list[0].Subject.Organization) > 0
}

// addon returns the objects of one, none if it is disabled or something else does its work.
func (s *session) addon(ctx context.Context, api kube.API, c *config.Init, adopted *drift.Objects, name string) ([]kube.Object, error) {
	if name == podnetwork.Flannel {
		return s.flannel(ctx, api, c)
	}
	cluster, probe := c.Cluster, c.Cluster
	reasons, err := addons.LeaveForeign(ctx, api, &probe)
	if err != nil {
		return nil, err
	}
	var workload kube.Object = &appsv1.Deployment{ObjectMeta: configMap(name).ObjectMeta}
	if name == addons.KubeProxy {
		workload = &appsv1.DaemonSet{ObjectMeta: configMap(name).ObjectMeta}
	}
	if reasons[name] != "" && (!isMissing(ctx, api, workload) || adopted.Leave(workload) || isReplaced(ctx, api, &cluster, name)) {
		return nil, nil
	}
	if name == addons.KubeProxy && isMissing(ctx, api, configMap(name)) {
		if given, _ := s.fallback(ctx); given != nil && given.KubeProxyGiven {
			own, err := s.complete(ctx, given)
			if err != nil {
				return nil, err
			}
			cluster.KubeProxy, cluster.KubeProxyGiven = own.Cluster.KubeProxy, true
		}
	}
	_ = s.m.LoadJournal(ctx) // a damaged one has no patches to give
	patches, err := s.m.Patches(ctx, "", func(workflow.Event) {})
	if err != nil {
		return nil, err
	}
	objects, err := collect(ctx, s, api, addons.Phase(), func(api kube.API) *addons.Task {
		return &addons.Task{
			API: api, Cluster: &cluster, Endpoint: c.ProxyEndpoint(), Environ: s.environ(ctx), Limit: wait.Busy,
			Patch: func(_ context.Context, target string, manifest []byte) ([]byte, error) {
				manifest, err := patches.Apply(target, manifest)
				if err != nil {
					return nil, err
				}
				return adopted.Patches.Apply(target, manifest)
			},
		}
	}, "addon/"+name)
	return slices.DeleteFunc(objects, func(o kube.Object) bool {
		_, isService := o.(*corev1.Service)
		return isService && isMissing(ctx, api, o) && dnsService(ctx, api, &cluster) != nil
	}), err
}

// dnsService returns the Service that has the address of cluster DNS, or nil.
func dnsService(ctx context.Context, api kube.API, c *config.Cluster) *corev1.Service {
	var services corev1.ServiceList
	_ = api.List(ctx, &services, metav1.NamespaceSystem, "") // what cannot be read is not known to be a replacement
	for i, service := range services.Items {
		if service.Spec.ClusterIP == c.DNSAddress().String() || service.Labels["k8s-app"] == "kube-dns" && len(service.Spec.Selector) > 0 {
			return &services.Items[i]
		}
	}
	return nil
}

// isReplaced reports whether something else does the work of an addon whose workload is gone.
func isReplaced(ctx context.Context, api kube.API, c *config.Cluster, name string) bool {
	if name == addons.KubeProxy {
		// The instructions of these networks for replacing kube-proxy; any other has at least its ConfigMap removed.
		return slices.ContainsFunc(otherNetworks(ctx, api), func(network string) bool {
			return isMissing(ctx, api, configMap(name)) || slices.ContainsFunc([]string{"cilium", "kube-router", "antrea", "ovn"}, func(word string) bool {
				return strings.Contains(network, word)
			})
		})
	}
	var pods corev1.PodList
	service := dnsService(ctx, api, c)
	if service == nil || len(service.Spec.Selector) == 0 {
		return service != nil
	}
	selector := metav1.FormatLabelSelector(&metav1.LabelSelector{MatchLabels: service.Spec.Selector})
	_ = api.List(ctx, &pods, metav1.NamespaceSystem, selector)
	return slices.ContainsFunc(pods.Items, func(p corev1.Pod) bool {
		own := p.GenerateName == name+"-"+p.Labels[appsv1.DefaultDeploymentUniqueLabelKey]+"-"
		return p.DeletionTimestamp == nil && !own && p.GenerateName != failover.DNSName+"-"
	})
}

func otherNetworks(ctx context.Context, api kube.API) []string {
	return slices.DeleteFunc(check.PodNetworks(ctx, api), func(name string) bool { return name == flannelName })
}

// flannel returns its objects if the cluster has had them, and has no other pod network in their place.
func (s *session) flannel(ctx context.Context, api kube.API, c *config.Init) ([]kube.Object, error) {
	if isMissing(ctx, api, &appsv1.DaemonSet{ObjectMeta: configMap(flannelName).ObjectMeta}) {
		remains := nodefiles.Any(ctx, s.m.Host, podnetwork.ConfigFile) || !isMissing(ctx, api, configMap(flannelName))
		if !remains || len(otherNetworks(ctx, api)) > 0 {
			return nil, nil
		}
	}
	own := *c
	own.DryRun = true // so that the phase waits for nothing
	if len(own.Cluster.Networking.PodSubnets) == 0 || own.Cluster.ProxyDisabled {
		return nil, nil
	}
	versions, _ := s.in.versions()                                          // validate has read them
	if err := addons.Adopt(ctx, api, wait.Busy, &own.Cluster); err != nil { // flannel follows the mode of kube-proxy
		return nil, err
	}
	own.Cluster.ProxyDisabled = false
	objects, err := collect(ctx, s, api, podnetwork.Phase(), func(api kube.API) *podnetwork.Task {
		return &podnetwork.Task{
			Host: s.m.Host, API: api, Runtime: s.m.Runtime, Config: &own, Wanted: true, Version: versions[nodeinfo.Flannel],
			Policies: podnetwork.Policies{Version: versions[nodeinfo.KubeRouter]},
		}
	})
	fitEarlierScript(ctx, api, objects)
	return objects, err
}

// fitEarlierScript keeps flannel's DaemonSet from claiming a rule that the cluster's start script cannot add. The next
// apply then replaces the script.
func fitEarlierScript(ctx context.Context, api kube.API, objects []kube.Object) {
	settings := configMap(flannelName)
	if api.Get(ctx, settings) != nil {
		return
	}
	isUnknown := func(v corev1.EnvVar) bool {
		isOfGuard := slices.Contains([]string{vxlanguard.SwitchVariable, vxlanguard.SendersVariable, vxlanguard.RoutesVariable}, v.Name)
		return isOfGuard && !strings.Contains(settings.Data["start.sh"], v.Name)
	}
	for _, o := range objects {
		if set, is := o.(*appsv1.DaemonSet); is && set.Name == flannelName {
			c := &set.Spec.Template.Spec.Containers[0]
			c.Env = slices.DeleteFunc(c.Env, isUnknown)
		}
	}
}
