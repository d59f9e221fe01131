package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/controlplane/profile"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/repair"
	"github.com/hactl/hactl/phases/upgrade/rollout"
	"github.com/hactl/hactl/templates/staticpod"
)

const ownConfigMap = "hactl-config"

// config returns the complete configuration of this node. It believes the cluster first, then what
// the node has last applied, and only then the user's file.
func (s *session) config(ctx context.Context) (*config.Init, error) {
	api, err := s.connect(ctx)
	var cluster *config.Cluster
	if err == nil {
		cluster, err = s.fetch(ctx, api)
	}
	if err != nil {
		var unusable error
		if cluster, unusable = s.fallback(ctx); cluster == nil {
			return nil, cmp.Or(unusable, unknownConfig(err))
		}
	}
	return s.complete(ctx, cluster)
}

func unknownConfig(why error) error {
	return faults.CodeFailed.Fault("the cluster's configuration is not known", fmt.Errorf("%w", why),
		"name it: hactl node repair --config FILE", "or use the cluster's file: hactl cluster repair")
}

// lostConfigMaps returns the ConfigMaps of the configuration that the cluster must have, and lacks.
func lostConfigMaps(ctx context.Context, api kube.API) (names []string) {
	for _, name := range []string{rollout.ClusterConfigMap, rollout.KubeletConfigMap, ownConfigMap} {
		// Not every cluster has hactl's, but the right to read it shows that this one has had it.
		right := &rbacv1.Role{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: "hactl:nodes-" + name}}
		if isMissing(ctx, api, configMap(name)) && (name != ownConfigMap || api.Get(ctx, right) == nil) {
			names = append(names, name)
		}
	}
	return names
}

// fetch reads the cluster's configuration. Only a ConfigMap that is lost comes from the fallback.
func (s *session) fetch(ctx context.Context, api kube.API) (*config.Cluster, error) {
	if lost := lostConfigMaps(ctx, api); len(lost) > 0 {
		fallback, err := s.fallback(ctx)
		if fallback == nil {
			return nil, cmp.Or(err, errors.New("ConfigMap kube-system/"+lost[0]+" is missing"))
		}
		objects, err := s.configObjects(ctx, api, fallback)
		if err != nil {
			return nil, err
		}
		completed := kube.NewOverlay(api)
		for _, o := range objects {
			if _, is := o.(*corev1.ConfigMap); is && slices.Contains(lost, o.GetName()) {
				err = errors.Join(err, completed.Set(o))
			}
		}
		if api = completed; err != nil {
			return nil, err
		}
	}
	cluster, _, err := publish.FetchJoin(ctx, api, wait.Busy)
	if err != nil {
		return nil, err
	}
	return cluster, publish.FetchOwn(ctx, api, wait.Busy, cluster)
}

// fallback returns the configuration for a node whose cluster cannot say, nil if there is none.
func (s *session) fallback(ctx context.Context) (*config.Cluster, error) {
	if applied, _ := rollout.ReadApplied(ctx, s.m.Host); applied.Config != nil { // a damaged record is of no use
		return applied.Config, nil
	}
	if s.in.Config == nil {
		return nil, nil
	}
	given := *s.in.Config
	given.Default()
	c := &given.Cluster
	if conf, err := nodefiles.ReadKubeconfig(ctx, s.m.Host, nodefiles.Conf("admin.conf")); err == nil && conf.Usable() == nil {
		name, endpoint := conf.Contexts[conf.CurrentContext].Cluster, c.ControlPlaneEndpoint.Host
		if name != c.Name || endpoint != "" && !strings.Contains(conf.Cluster.Server, endpoint) {
			return nil, faults.CodeUnsafe.Fault("the file describes another cluster",
				fmt.Errorf("admin.conf is for %s at %s", textfile.Foreign(name), textfile.Foreign(conf.Cluster.Server)),
				"use the file with which the cluster was last changed")
		}
	}
	if version := s.ownVersion(ctx); version != "" {
		c.Version = version
	}
	s.addDefaultsOfInit(ctx, c)
	return c, nil
}

// addDefaultsOfInit adds to a user's configuration what init has added to it.
func (s *session) addDefaultsOfInit(ctx context.Context, c *config.Cluster) {
	s.m.CompleteRouterID(ctx, c)
	profile.Add(c)
	failover.Add(c)
	if !atrest.FollowNode(ctx, s.m.Host, c) && nodefiles.Any(ctx, s.m.Host, atrest.File(c)) {
		atrest.Set(c, atrest.Enabled)
	}
	withoutProfiling := slices.ContainsFunc(s.survivors(ctx), func(pod *corev1.Pod) bool {
		value, _ := staticpod.Flag(pod, "profiling")
		return value == "false"
	})
	for _, component := range []*config.Component{&c.APIServer, &c.ControllerManager, &c.Scheduler} {
		if _, set := config.LastArg(component.ExtraArgs, "profiling"); withoutProfiling && !set {
			component.ExtraArgs = append(slices.Clip(component.ExtraArgs), config.Arg{Name: "profiling", Value: "false"})
		}
	}
}

// survivors returns the intact manifests of Kubernetes' components.
func (s *session) survivors(ctx context.Context) (pods []*corev1.Pod) {
	for _, component := range nodefiles.StaticPods()[1:] {
		if pod := repair.ReadPod(ctx, s.m.Host, component); pod != nil {
			pods = append(pods, pod)
		}
	}
	return pods
}

// ownVersion returns the version of this control plane, "" if no manifest has it.
func (s *session) ownVersion(ctx context.Context) string {
	for _, pod := range s.survivors(ctx) {
		if tag := roster.Tag(staticpod.Main(pod).Image); config.Minor(tag) != "" {
			return strings.ReplaceAll(tag, "_", "+") // a tag cannot have a plus
		}
	}
	return ""
}

// complete adds what is known of this node to the cluster's configuration.
func (s *session) complete(ctx context.Context, cluster *config.Cluster) (*config.Init, error) {
	c := config.NewInit()
	c.Cluster = *cluster
	if given := s.in.Config; given != nil {
		c.Node.KubeletArgs, c.Timeouts = given.Node.KubeletArgs, given.Timeouts
	}
	c.Node.Name, c.Node.CRISocket = s.task.Name, s.task.Socket
	if s.task.Role == nodeinfo.ControlPlane {
		c.Local = s.local(ctx)
	} else { // a worker's address is not needed, and it may have no default route
		c.Default()
		c.Local.Address = c.Cluster.FirstServiceAddress()
	}
	for _, pod := range s.survivors(ctx) {
		if probe := staticpod.Main(pod).StartupProbe; probe != nil {
			c.Timeouts.ControlPlane = time.Duration(probe.FailureThreshold*probe.PeriodSeconds) * time.Second
		}
	}
	err := s.m.CompleteInit(ctx, c, func(label string) (string, error) {
		return "", faults.CodeUsage.Fault("the configuration has the label "+label+" instead of a version", nil,
			"set kubernetesVersion to the one that the cluster runs")
	})
	return c, err
}

// environ returns the proxy settings that the remaining components have. A login may be meant for only one of them.
func (s *session) environ(ctx context.Context) (list []string) {
	for _, pod := range s.survivors(ctx) {
		for _, e := range staticpod.Main(pod).Env {
			if variable := e.Name + "=" + e.Value; !slices.Contains(list, variable) {
				list = append(list, variable) // staticpod.Env chooses the proxies
			}
		}
	}
	return s.m.PodEnviron(list)
}
