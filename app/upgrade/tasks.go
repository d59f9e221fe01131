package upgrade

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/bootstrap/claim"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/bootstrap/token"
	"github.com/hactl/hactl/phases/certs/kubeconfig"
	"github.com/hactl/hactl/phases/controlplane"
	"github.com/hactl/hactl/phases/controlplane/drift"
	"github.com/hactl/hactl/phases/controlplane/rootless"
	"github.com/hactl/hactl/phases/etcd/member"
	"github.com/hactl/hactl/phases/node/kubelet"
	"github.com/hactl/hactl/phases/upgrade"
	"github.com/hactl/hactl/phases/upgrade/rollout"
	"github.com/hactl/hactl/templates/patch"
	"github.com/hactl/hactl/templates/staticpod"
)

// options are what users can choose in all commands.
type options struct {
	config.UpgradeNode
	Timeouts    config.Timeouts
	AllowOutage bool
}

func (in *UpgradeInput) options() options { return options{in.Config, in.Timeouts, in.AllowOutage} }

func (in *ReconfigureInput) options() options {
	return options{UpgradeNode: config.UpgradeNode{Etcd: true, DryRun: in.DryRun, IgnorePreflight: in.IgnorePreflight}, AllowOutage: in.AllowOutage}
}

// fillTasks makes the tasks that all commands share. The journal is loaded.
func (x *session) fillTasks(ctx context.Context, s *common, c *config.Init, o options) error {
	m, limit := x.m, c.Timeouts.KubernetesAPI
	set, err := m.Patches(ctx, o.PatchesDir, x.notify)
	if err != nil {
		return err
	}
	s.config, s.target, s.emulated, s.dryRun = c, c.Cluster.Version, c.Cluster.Emulated(), m.Files != nil
	if s.adopted, err = drift.ReadObjects(ctx, m.API, limit); err != nil {
		return err
	}
	m.OpenRuntime(c.Node.CRISocket)
	environ := proxies(ctx, m, c.Cluster.APIServer.ExtraEnvs)
	stored, running := c.Cluster, c.Cluster
	s.member = m.PlaneTasks(s.NodeTasks, c, planeProxies(ctx, m, environ), m.API, false)
	s.local = kubeconfig.Local{Host: m.Host, Endpoint: "https://" + c.Endpoint().String(), Own: x.own, Cluster: &c.Cluster}
	s.publish = publish.Task{Host: m.Host, Cluster: &stored, Limit: limit, Now: m.Now}
	s.token = token.Task{Limit: limit, Approver: c.Cluster.NodeIdentity == config.IdentityStrict}
	s.addons = addons.Task{Cluster: &running, Endpoint: c.ProxyEndpoint(), Limit: limit, Now: m.Now}
	if s.addons.Environ, err = addonProxies(ctx, m, environ, limit); err != nil {
		return err
	}
	s.rollout = rollout.Task{API: m.API, Limit: limit, Node: c.Node.Name, Files: m.Host, Config: &stored, DryRun: s.dryRun}
	s.Kubelet = kubelet.Task{
		Host: m.Host, Cluster: &c.Cluster, Node: &c.Node, Dir: config.KubeletDir, ConfDir: config.KubernetesDir,
		Healthy: m.Healthy, HealthLimit: c.Timeouts.Kubelet,
	}
	if s.dryRun {
		s.Kubelet.Healthy = assumeHealthy
	}
	s.pods = upgrade.Task{Host: m.Host, Worker: x.own == "", Cluster: &c.Cluster}
	s.pods.Manifests = func(ctx context.Context) (map[string][]byte, error) {
		return changedPods(ctx, m, s, o.Etcd)
	}
	s.pods.JudgeEtcd = func(ctx context.Context) error { return x.judgeEtcd(ctx, s) }
	s.pods.JudgeSwitch = x.judgeSwitch
	s.pods.PrepareEtcd = func(ctx context.Context) error { return x.prepareEtcd(ctx, s) }
	s.backup = x.backupTask(s)
	s.survey = survey(m, x.kubeconfig)
	s.Journal = claim.Journal{Files: m.Host, Record: upgradedRecord(m, s.target)}
	s.setPatches(set)
	s.leaveAlone(m.API, s.adopted.Leave)
	if s.pods.Worker {
		return nil
	}
	return x.planeTasks(ctx, s, o)
}

func (s *common) setPatches(set *patch.Set) {
	s.member.Patches, s.ControlPlane.Patches, s.Kubelet.Patches = set, set, set
	s.addons.Patch = func(_ context.Context, target string, manifest []byte) ([]byte, error) {
		manifest, err := set.Apply(target, manifest)
		if err != nil {
			return nil, err
		}
		return s.adopted.Patches.Apply(target, manifest)
	}
}

// leaveAlone sets which objects the phases neither compare nor write.
func (s *common) leaveAlone(api kube.API, leave func(kube.Object) bool) {
	if own, wrapped := s.Node.API.(kube.Except); wrapped {
		s.Node.API = own.API
	}
	s.Node.API = kube.Except{API: s.Node.API, Leave: leave}
	api = kube.Except{API: api, Leave: leave}
	s.publish.API, s.token.API, s.addons.API = api, api, api
}

// planeTasks completes the tasks of a control plane.
func (x *session) planeTasks(ctx context.Context, s *common, o options) error {
	m := x.m
	flags, err := membership.ReadFlags(ctx, m.Host, config.ManifestsDir)
	if err != nil {
		return err
	}
	if flags != nil {
		s.member.Initial = flags.Initial()
	}
	if err := addons.Adopt(ctx, m.API, s.addons.Limit, s.addons.Cluster); err != nil {
		return err
	}
	api := kube.Patient(m.API, s.addons.Limit)
	if s.foreign, err = addons.LeaveForeign(ctx, api, s.addons.Cluster); err != nil {
		return err
	}
	if err := addons.KeepNewerDNS(ctx, api, s.addons.Cluster); err != nil {
		return err
	}
	if s.dryRun {
		return nil // a dry run restarts nothing
	}
	r, err := m.Restarter(ctx, s.config.Cluster.CertificatesDir, o.AllowOutage)
	if err != nil {
		return err
	}
	r.Timeouts = restartTimeouts(o.Timeouts)
	s.pods.Restarter, s.restarter = r, r
	return nil
}

// restartTimeouts lets timeouts.upgradeManifests limit the start of a new pod, unless only
// timeouts.controlPlaneComponentHealthCheck was changed.
func restartTimeouts(t config.Timeouts) config.Timeouts {
	var defaults config.Timeouts
	defaults.Default()
	if t.Default(); t.UpgradeManifests != defaults.UpgradeManifests || t.ControlPlane == defaults.ControlPlane {
		t.ControlPlane = t.UpgradeManifests
	}
	return t
}

// setChecks makes the task of the preflight checks that all commands share, with the command's own.
func (x *session) setChecks(s *common, own ...faults.Check) {
	t := x.m.PreflightOf(s.config, !s.pods.Worker)
	t.AlreadyInitialised = func(context.Context) (bool, error) { return true, nil }
	var etcd *member.Task
	if !s.pods.Worker {
		etcd = &s.member
		t.Extra = append(upgrade.Checks(s.target, s.survey), upgrade.SpaceCheck(&s.backup))
		t.Extra = append(t.Extra, x.m.ProbesCheck(s.NodeTasks, s.config, x.recorded))
		t.Images = s.addons.Cluster.Images()
	}
	t.Extra = slices.Concat(t.Extra, own, x.m.StartupChecks(s.NodeTasks, s.config, etcd, false))
	x.m.Checks(&t)
	s.Preflight = t
}

// renewalTask chooses the certificates to renew: those whose components restart anyway. It reports
// whether any does.
func (x *session) renewalTask(ctx context.Context, s *common) (restarts bool, _ error) {
	if s.pods.NoPods() != "" {
		return false, nil
	}
	m := x.m
	changed, err := s.pods.Manifests(ctx)
	if err != nil {
		return false, err
	}
	own := *s.config
	certs, _, err := certs.NewRenewal(ctx, m, certs.RenewInput{Config: &own})
	if err != nil {
		return false, err
	}
	s.certs = certs.Renewal
	not := maps.Clone(s.certs.External)
	if not == nil {
		not = map[string]string{}
	}
	for _, it := range s.certs.Items {
		switch {
		case not[it.Name] != "":
		case !nodefiles.Any(ctx, m.Host, it.CA.Key):
			not[it.Name] = "an external CA signs it"
		case slices.Contains(staticpods.Components(), it.Reader) && changed[it.Reader] == nil:
			not[it.Name] = it.Reader + ", which would have to restart for it, does not change"
		}
	}
	s.certs.External = not
	return len(changed) > 0, nil
}

// changedPods returns the static pods of this node that the tasks would write differently.
func changedPods(ctx context.Context, m *app.Machine, s *common, withEtcd bool) (map[string][]byte, error) {
	files := host.NewOverlay(m.Host)
	if local := s.member.Cluster.Etcd.Local; local != nil {
		// The data may have moved. That the configured directory is gone changes no manifest.
		if err := files.Mkdir(ctx, local.DataDir, 0o700); err != nil {
			return nil, err
		}
	}
	plane, etcd := s.ControlPlane, s.member
	plane.Files, plane.Replace, plane.Accounts = files, nil, rootless.For(files, plane.Cluster)
	etcd.Files, etcd.Replace, etcd.Accounts = files, nil, plane.Accounts
	err := workflow.Run(ctx, []workflow.Phase[controlplane.Task]{controlplane.Phase()}, &plane, workflow.Options{Now: m.Now})
	if err == nil && withEtcd {
		err = workflow.Run(ctx, []workflow.Phase[member.Task]{member.Phase()}, &etcd, workflow.Options{Now: m.Now})
	}
	if err != nil {
		return nil, err
	}
	changed := map[string][]byte{}
	for _, c := range files.Changes() {
		component := strings.TrimSuffix(path.Base(c.Path), ".yaml")
		if c.Path == staticpod.Path(config.ManifestsDir, component) {
			if changed[component], err = files.ReadFile(ctx, c.Path); err != nil {
				return nil, err
			}
		}
	}
	return changed, nil
}

// upgradedRecord returns the journal with the new version and patches.
func upgradedRecord(m *app.Machine, version string) nodefiles.Record {
	if m.Record == nil {
		return nodefiles.Record{}
	}
	r := *m.Record
	r.Config, r.Patches = maps.Clone(r.Config), m.PatchFiles
	const setting = "clusterConfiguration.kubernetesVersion"
	if r.Config[setting] != "" { // only init records it
		r.Config[setting] = version
	}
	return r
}

func survey(m *app.Machine, kubeconfig string) upgrade.Survey {
	return upgrade.Survey{API: m.API, Through: func(url string) kube.API {
		return m.DialAPI(m.Host, url, app.Kubeconfigs(kubeconfig, app.AdminKubeconfigs))
	}}
}
