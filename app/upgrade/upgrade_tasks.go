package upgrade

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/release"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/claim"
	"github.com/hactl/hactl/phases/controlplane"
	"github.com/hactl/hactl/phases/drift"
	"github.com/hactl/hactl/phases/kubeconfig"
	"github.com/hactl/hactl/phases/kubelet"
	"github.com/hactl/hactl/phases/member"
	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/phases/port/kube"
	"github.com/hactl/hactl/phases/prepare"
	"github.com/hactl/hactl/phases/publish"
	"github.com/hactl/hactl/phases/rollout"
	"github.com/hactl/hactl/phases/rootless"
	"github.com/hactl/hactl/phases/shared/membership"
	"github.com/hactl/hactl/phases/shared/nodefiles"
	"github.com/hactl/hactl/phases/shared/staticpods"
	"github.com/hactl/hactl/phases/token"
	"github.com/hactl/hactl/phases/upgrade"
	"github.com/hactl/hactl/templates/patch"
	"github.com/hactl/hactl/templates/staticpod"
)

// upgradeTasks makes the tasks of an upgrade.
func (x *session) upgradeTasks(ctx context.Context, in UpgradeInput) (*Upgrading, error) {
	if err := x.m.LoadJournal(ctx); err != nil {
		return nil, err
	}
	c, err := upgradeConfig(ctx, x.m, in, x.own, x.notify)
	if err != nil {
		return nil, err
	}
	if err := refuseWhileEmulating(in, &c.Cluster); err != nil {
		return nil, err
	}
	if err := x.chooseEtcd(ctx, &c.Cluster, in); err != nil {
		return nil, err
	}
	s, err := x.tasks(ctx, c, in)
	if err != nil {
		return nil, err
	}
	if s.download, err = x.downloadTask(&c.Cluster, in); err != nil {
		return nil, err
	}
	if err := x.chooseDNS(ctx, s); err != nil {
		return nil, err
	}
	if err := x.carryEdits(ctx, s, in); err != nil {
		return nil, err
	}
	if err := x.renewalTask(ctx, s, in); err != nil {
		return nil, err
	}
	x.setChecks(s)
	x.addVersionChecks(ctx, s, in)
	s.Preflight.Images = s.keptImages(s.Preflight.Images)
	s.Preflight.Extra = append(s.Preflight.Extra, phases.Check{Name: manualCheck, Run: s.conflicts})
	if !s.pods.Worker {
		s.Preflight.Extra = append(s.Preflight.Extra, addons.AdmissionCheck(&s.addons))
	}
	return s, nil
}

// chooseDNS keeps the version of CoreDNS, unless this run belongs to a minor upgrade.
func (x *session) chooseDNS(ctx context.Context, s *Upgrading) error {
	if s.pods.Worker || x.rises(ctx, &s.config.Cluster) || upgrade.CameFromEarlierMinor(ctx, x.m.Host, s.target) {
		return nil
	}
	return addons.AdoptVersion(ctx, x.m.API, s.addons.Limit, s.addons.Cluster)
}

// addVersionChecks adds the preflight checks of what a new version no longer supports.
func (x *session) addVersionChecks(ctx context.Context, s *Upgrading, in UpgradeInput) {
	t, c := &s.Preflight, &s.config.Cluster
	t.Extra = append(t.Extra, s.kubeletCheck())
	if in.Emulate || x.rises(ctx, c) {
		t.Extra = append(t.Extra, s.removedAPIsCheck())
	}
	if in.Version != "" && x.rises(ctx, c) {
		t.Extra = append(t.Extra, x.etcdSpreadCheck(c))
	}
	if s.emulated != "" { // no kubelet may be newer
		t.KubernetesVersion = release.Nearest(s.emulated).Version
	}
}

// tasks makes the tasks that all commands share. The journal is loaded.
func (x *session) tasks(ctx context.Context, c *config.Init, in UpgradeInput) (*Upgrading, error) {
	m, limit := x.m, c.Timeouts.KubernetesAPI
	set, err := m.Patches(ctx, in.Config.PatchesDir, x.notify)
	if err != nil {
		return nil, err
	}
	s := &Upgrading{config: c, target: c.Cluster.Version, emulated: c.Cluster.Emulated()}
	if s.adopted, err = drift.ReadObjects(ctx, m.API, limit); err != nil {
		return nil, err
	}
	m.OpenRuntime(c.Node.CRISocket)
	environ := proxies(ctx, m, c.Cluster.APIServer.ExtraEnvs)
	stored, running := c.Cluster, c.Cluster
	s.member = m.PlaneTasks(&s.NodeTasks, c, environ, m.API, false)
	s.local = kubeconfig.Local{Host: m.Host, Endpoint: "https://" + c.Endpoint().String(), Own: x.own, Cluster: &c.Cluster}
	s.publish = publish.Task{Host: m.Host, Cluster: &stored, Limit: limit, Now: m.Now}
	s.token = token.Task{Limit: limit, Approver: c.Cluster.NodeIdentity == config.IdentityStrict}
	s.addons = addons.Task{Cluster: &running, Endpoint: c.ProxyEndpoint(), Environ: environ, Limit: limit, Now: m.Now}
	s.rollout = rollout.Task{API: m.API, Limit: limit, Node: c.Node.Name, Files: m.Host, Config: &stored, DryRun: m.Files != nil}
	s.Kubelet = kubelet.Task{
		Host: m.Host, Cluster: &c.Cluster, Node: &c.Node, Dir: config.KubeletDir, ConfDir: config.KubernetesDir,
		Healthy: m.Healthy, HealthLimit: c.Timeouts.Kubelet,
	}
	if m.Files != nil {
		s.Kubelet.Healthy = assumeHealthy
	}
	if in.Kubelet {
		s.Kubelet.Program = &kubelet.Program{API: m.API, Version: s.target, Drain: in.Drain, DrainLimit: in.DrainLimit, DryRun: in.Config.DryRun}
	}
	s.pods = upgrade.Task{Host: m.Host, Worker: x.own == "", Cluster: &c.Cluster}
	s.pods.Manifests = func(ctx context.Context) (map[string][]byte, error) {
		return changedPods(ctx, m, s, in.Config.Etcd)
	}
	s.pods.JudgeEtcd = func(ctx context.Context) error { return x.judgeEtcd(ctx, s) }
	s.pods.PrepareEtcd = func(ctx context.Context) error { return x.prepareEtcd(ctx, s) }
	s.backup = x.backupTask(s)
	s.survey = survey(m, x.kubeconfig)
	s.Journal = claim.Journal{Files: m.Host, Record: upgradedRecord(m, s.target)}
	s.setPatches(set)
	s.leaveAlone(m.API, s.adopted.Leave)
	if s.pods.Worker {
		return s, nil
	}
	return s, x.planeTasks(ctx, s, in)
}

func (s *Upgrading) setPatches(set *patch.Set) {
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
func (s *Upgrading) leaveAlone(api kube.API, leave func(kube.Object) bool) {
	api = kube.Except{API: api, Leave: leave}
	s.publish.API, s.token.API, s.addons.API = api, api, api
}

// planeTasks completes the tasks of a control plane.
func (x *session) planeTasks(ctx context.Context, s *Upgrading, in UpgradeInput) error {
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
	if m.Files != nil {
		return nil // a dry run restarts nothing
	}
	r, err := m.Restarter(ctx, s.config.Cluster.CertificatesDir, in.AllowOutage)
	if err != nil {
		return err
	}
	r.Timeouts = restartTimeouts(in.Timeouts)
	s.pods.Restarter = r
	if s.Kubelet.Program != nil {
		s.Kubelet.Program.Replace = r.RestartKubelet
	}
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

// setChecks makes the task of the preflight checks that all commands share.
func (x *session) setChecks(s *Upgrading) {
	t := x.m.PreflightOf(s.config, !s.pods.Worker)
	t.AlreadyInitialised = func(context.Context) (bool, error) { return true, nil }
	var etcd *member.Task
	if !s.pods.Worker {
		etcd = &s.member
		t.Extra = append(upgrade.Checks(s.target, s.survey), upgrade.SpaceCheck(&s.backup))
		t.Images = s.addons.Cluster.Images()
	}
	if s.download != nil {
		t.Extra = append(t.Extra, prepare.KubeletCheck(s.download))
	} else if s.Kubelet.Program != nil {
		t.Extra = append(t.Extra, kubelet.InstalledCheck(&s.Kubelet))
	}
	t.Extra = append(t.Extra, x.m.StartupChecks(&s.NodeTasks, s.config, etcd, false)...)
	x.m.Checks(&t)
	s.Preflight = t
}

// renewalTask chooses the certificates to renew: those whose components restart anyway.
func (x *session) renewalTask(ctx context.Context, s *Upgrading, in UpgradeInput) error {
	if s.keep = s.pods.NoPods(); s.keep != "" {
		return nil
	}
	m := x.m
	changed, err := s.pods.Manifests(ctx)
	switch {
	case err != nil:
		return err
	case in.EtcdStep:
		s.keep = "only etcd is upgraded"
	case !in.Config.RenewCertificates:
		s.keep = "--certificate-renewal=false"
	case len(changed) == 0:
		s.keep = "the control plane does not change"
	}
	own := *s.config
	certs, _, err := certs.NewRenewal(ctx, m, certs.RenewInput{Config: &own})
	if err != nil {
		return err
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
	return nil
}

// changedPods returns the static pods of this node that the tasks would write differently.
func changedPods(ctx context.Context, m *app.Machine, s *Upgrading, withEtcd bool) (map[string][]byte, error) {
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
	err := phases.Run(ctx, []phases.Phase[controlplane.Task]{controlplane.Phase()}, &plane, phases.Options{Now: m.Now})
	if err == nil && withEtcd {
		err = phases.Run(ctx, []phases.Phase[member.Task]{member.Phase()}, &etcd, phases.Options{Now: m.Now})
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

// proxies returns the proxy settings that the API server has, as environment variables:
// those of the user who upgrades the node may be others. Its own ones are for it alone.
func proxies(ctx context.Context, m *app.Machine, own []corev1.EnvVar) []string {
	pod, err := staticpod.Read(ctx, m.Host, config.ManifestsDir, controlplane.APIServer)
	if err != nil {
		return nil // a worker; a control plane's error is found later
	}
	var list []string
	for _, e := range staticpod.Main(pod).Env {
		if !slices.ContainsFunc(own, func(o corev1.EnvVar) bool { return o.Name == e.Name }) {
			list = append(list, e.Name+"="+e.Value) // staticpod.Env chooses the proxies
		}
	}
	return list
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
