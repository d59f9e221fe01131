package certs

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"path"
	"strings"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/certs/usercopy"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/certs/kubeconfig"
	"github.com/hactl/hactl/phases/certs/pki"
	"github.com/hactl/hactl/phases/certs/renewal"
	"github.com/hactl/hactl/phases/controlplane/ready"
	"github.com/hactl/hactl/phases/health"
)

// RenewInput is what Renew needs from its caller.
type RenewInput struct {
	// Config has no defaults set yet. Nil means that of the cluster, or else what
	// this node knows.
	Config *config.Init
	// CertDir is the certificates directory; "" means that of the configuration, or
	// else of this node's control plane.
	CertDir string
	// Kubeconfig is an administrator's file; "" means this node's.
	Kubeconfig string
	// Items are names of RenewableItems; none means all.
	Items []string
	// Past renews only certificates of whose validity this part has passed, from 0
	// to 1; 0 renews all.
	Past float64
	// Scheduled says that the timer renews them, so that other commands wait for it.
	Scheduled bool
	// Exact drops names that the configuration does not have.
	Exact bool
	// Requests is a directory for signing requests; then nothing is renewed. From is
	// a directory with the signed certificates. Restore is a backup to put back.
	Requests, From, Restore string
	DryRun                  bool
}

// renewalBackups is where kubeadm keeps its backups, too.
const renewalBackups = config.KubernetesDir + "/tmp"

// renewing is the data of one run of Renew.
type renewing struct {
	Renewal renewal.Task
	ready   ready.Task
}

// RenewableItems returns the names of all certificates that Renew can renew, in
// its order.
func RenewableItems() []string {
	var names []string
	for _, it := range renewalItems(&pki.Task{}, &kubeconfig.Task{}) {
		names = append(names, it.Name)
	}
	return names
}

// RenewPhases is certs renew, from top to bottom.
func RenewPhases() []workflow.Phase[renewing] {
	part := func(r *renewing) *renewal.Task { return &r.Renewal }
	var list []workflow.Phase[renewing]
	for _, p := range append(renewal.Phases(RenewableItems()), renewal.RestartPhases()...) {
		list = append(list, workflow.Lift(p, part))
	}
	wait := workflow.Lift(ready.Phase(), func(r *renewing) *ready.Task { return &r.ready })
	wait.Skip = func(r *renewing) string { return r.Renewal.Down() }
	list = append(list, wait, workflow.Lift(renewal.MountsPhase(), part))
	for _, p := range renewal.FinishPhases() {
		list = append(list, workflow.Lift(p, part))
	}
	return list
}

// renewalItems returns the certificates of a control-plane node.
func renewalItems(p *pki.Task, k *kubeconfig.Task) []renewal.Item {
	ca := func(base string) keypair.Files {
		f := keypair.Pair(path.Join(p.Dir, base))
		f.CN = map[string]string{"ca": "kubernetes", "etcd/ca": "etcd-ca"}[base]
		f.CN = cmp.Or(f.CN, base)
		return f
	}
	var list []renewal.Item
	for _, l := range pki.Leaves(p) {
		f := keypair.Pair(path.Join(p.Dir, l.Base))
		list = append(list, renewal.Item{Name: l.Name, File: f.Cert, Key: f.Key, CA: ca(l.Authority), Want: l.Want})
	}
	readers := map[string]string{"controller-manager.conf": "kube-controller-manager", "scheduler.conf": "kube-scheduler"}
	var kubelet renewal.Item
	for _, l := range kubeconfig.Leaves(k) {
		it := renewal.Item{Name: l.Name, File: l.Base, CA: ca(l.Authority), Want: l.Want, Reader: readers[l.Name]}
		if l.Name == "kubelet.conf" {
			kubelet = it
			continue
		}
		list = append(list, it)
	}
	kubelet.Name, kubelet.Reader, kubelet.Itself = renewal.KubeletClient, "kubelet", true
	serving := kubelet
	serving.Name = renewal.KubeletServing
	serving.Want.Usages = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	return append(list, kubelet, serving)
}

// Renew renews certificates of this node. It needs no other machine.
func Renew(ctx context.Context, a *app.App, in RenewInput, notify func(workflow.Event)) (*RenewResult, error) {
	command := "hactl certs renew"
	if in.Scheduled {
		command = app.RenewalCommand
	}
	m, err := a.Begin(ctx, in.DryRun, command)
	if err != nil {
		return nil, err
	}
	defer m.Close()
	s, source, err := NewRenewal(ctx, m, in)
	if err != nil {
		return nil, err
	}
	notify(workflow.Event{Phase: "config", Kind: workflow.Progress, At: m.Now(), Reason: "settings: " + source})
	if in.Requests != "" {
		if err := workflow.Run(ctx, renewal.RequestPhases(), &s.Renewal, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
			return nil, err
		}
		return &RenewResult{Settings: source, Requests: s.Renewal.Requested(), DryRun: m.Report()}, nil
	}
	list := RenewPhases()
	if err := workflow.Run(ctx, list, s, workflow.Options{Notify: app.Visible(list, notify), Now: m.Now}); err != nil {
		return nil, err
	}
	s.ready.WarnOfProbes(workflow.Reporting(ctx, "probes", notify, m.Now))
	outcome := s.Renewal.Outcome()
	r := &RenewResult{
		Settings: source, Items: s.Renewal.Report(ctx), Restarted: outcome.Restarted, Served: outcome.Served,
		KubeletDown: outcome.KubeletDown, Waiting: outcome.Waiting, Silent: outcome.Silent, External: outcome.External, DryRun: m.Report(),
	}
	if r.renewed() > 0 {
		r.Backup = s.Renewal.Backup()
		for _, warning := range staleReaders(ctx, m.Host, &s.Renewal) {
			notify(m.Warning(warning))
		}
	}
	if !in.DryRun {
		usercopy.Warn(ctx, m.Host, m.Now(), notify)
	}
	return r, nil
}

// NewRenewal makes the tasks, and says where their settings come from.
func NewRenewal(ctx context.Context, m *app.Machine, in RenewInput) (*renewing, string, error) {
	if err := m.LoadJournal(ctx); err != nil {
		return nil, "", err
	}
	plane, err := nodefiles.Cluster(ctx, m.Host, in.CertDir)
	if err != nil {
		return nil, "", err
	}
	own := staticpods.ServerURL(ctx, m.Host)
	c, source, err := renewalConfig(ctx, m, in, own)
	if err != nil {
		return nil, "", err
	}
	known := c != nil
	if c == nil {
		if in.Exact {
			return nil, "", faults.CodeUsage.Fault("--exact needs the configuration, and the cluster does not answer", nil, "name the file: --config FILE")
		}
		c = config.NewInit()
	}
	if plane == nil {
		plane = &config.Cluster{CertificatesDir: in.CertDir}
	}
	plane.Default()
	c.Cluster.Datastore = plane.Datastore
	names, err := m.Names(ctx)
	if err != nil {
		return nil, "", err
	}
	c.Node.Name = cmp.Or(c.Node.Name, names[0])
	c.Cluster.CertificatesDir = cmp.Or(in.CertDir, c.Cluster.CertificatesDir, plane.CertificatesDir)
	p, k := m.CertificateTasks(ctx, c, func(*pki.Task) []string { return nil }, func(*kubeconfig.Task) []string { return nil })
	p.Keys.Close()
	s := &renewing{}
	t := &s.Renewal
	*t = renewal.Task{
		Host: m.Host, Only: in.Items, Backups: renewalBackups, Exact: in.Exact, Past: in.Past,
		From: in.From, Requests: in.Requests, Restore: in.Restore, Now: m.Now,
	}
	if known {
		t.Algorithm, t.Validity = p.Algorithm, p.Validity
	} else {
		// Without the configuration, only the names count that every cluster has.
		p = pki.Task{Dir: c.Cluster.CertificatesDir}
		t.Algorithm, t.Validity, source = recordedKeys(m, source)
	}
	t.Items = renewalItems(&p, &k)
	t.Running.Node = names[0]
	t.External = map[string]string{}
	if x := plane.ForeignEtcd(); x != nil {
		t.Running.EtcdClient = keypair.Files{Cert: x.CertFile, Key: x.KeyFile}
		for _, it := range t.Items {
			signsClient := it.File == x.CertFile && it.CA.Cert == x.CAFile && nodefiles.Any(ctx, m.Host, it.CA.Key)
			if it.CA.CN == "etcd-ca" && !signsClient {
				t.External[it.Name] = "etcd is external"
			}
		}
		locateEtcdService(ctx, m.Host, t)
	}
	locateKubelet(ctx, m.Host, t)
	return s, source, renewalPlane(ctx, m, s, plane, own)
}

// locateKubelet points the kubelet's items to the files that it really uses.
func locateKubelet(ctx context.Context, files host.Files, t *renewal.Task) {
	settings := kubeletconf.Read(ctx, files)
	for i := range t.Items {
		switch it := &t.Items[i]; it.Name {
		case renewal.KubeletClient:
			it.File = settings.Kubeconfig
		case renewal.KubeletServing:
			it.File, it.Key = settings.ServingPair(ctx, files)
			if it.File == settings.TLSCertFile && it.File != settings.SelfSignedCert() {
				t.External[it.Name] = "the kubelet's tlsCertFile names it: renew it with its issuer"
			}
		}
	}
}

// renewalPlane completes the tasks with the control plane that runs here.
func renewalPlane(ctx context.Context, m *app.Machine, s *renewing, plane *config.Cluster, own string) error {
	t := &s.Renewal
	show := func(ctx context.Context, address string) (*apiprobe.Contact, error) {
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		return apiprobe.Reach(ctx, m.DialTCP, address, host)
	}
	r := &t.Running
	if own != "" && m.Files == nil { // an etcd host has nothing to restart, and perhaps no runtime
		restarter, err := m.Restarter(ctx, plane.CertificatesDir, false)
		if err != nil {
			return err
		}
		r.Restarter = restarter
		if m.Program == "kubeadm" { // which only writes files, and so needs no runtime
			_, err := m.Runtime.Status(ctx)
			r.NoRuntime = err != nil
		}
	}
	r.Show = func(ctx context.Context, address string) (*x509.Certificate, error) {
		c, err := show(ctx, address)
		if c == nil {
			return nil, err
		}
		return c.Leaf, nil
	}
	addresses := map[string]string{}
	if own != "" {
		addresses["apiserver"] = strings.TrimPrefix(own, "https://")
		r.Serves = func(ctx context.Context) bool {
			c, err := show(ctx, addresses["apiserver"])
			return err == nil && c.Ready()
		}
	}
	if a := health.LocalEtcd(ctx, m.Host); a.External == nil && len(a.Endpoints) > 0 {
		peer := etcd.PeerURL(etcd.HostOf(a.Endpoints[0]))
		addresses["etcd-server"] = strings.TrimPrefix(a.Endpoints[0], "https://")
		addresses["etcd-peer"] = strings.TrimPrefix(peer, "https://")
		r.Voters = func(ctx context.Context) ([]etcd.Member, []etcd.Member, error) {
			return m.EtcdPresence(ctx, m.Host, a.CertDir, peer)
		}
	}
	for i, it := range t.Items {
		t.Items[i].Address = addresses[it.Name]
	}
	if own != "" {
		ca := keypair.Pair(path.Join(plane.CertificatesDir, "ca"))
		r.Ahead = clocks{m, show, ca, addresses["apiserver"], r.Voters}.ahead
	}
	r.API = m.DialAPI(m.Host, own, app.AdminKubeconfigs)
	s.ready = ready.Task{
		Host: m.Host, API: r.API, Runtime: m.Runtime, Cluster: plane,
		Dir: config.ManifestsDir, Healthy: m.Healthy,
	}
	s.ready.Timeouts.Default()
	return nil
}

// renewalConfig returns the configuration, nil if neither a file nor the cluster has
// it, and where it comes from.
func renewalConfig(ctx context.Context, m *app.Machine, in RenewInput, own string) (*config.Init, string, error) {
	c, source := in.Config, "the configuration file"
	if c == nil {
		cluster := renewalCluster(ctx, m, in, own)
		if cluster == nil {
			return nil, "the old certificates, because the cluster does not answer", nil
		}
		c, source = config.NewInit(), "ConfigMap kube-system/kubeadm-config"
		c.Cluster = *cluster
	}
	names, err := m.Names(ctx)
	if err != nil {
		return nil, "", err
	}
	c.Node.Name = cmp.Or(c.Node.Name, names[0])
	if at, err := netip.ParseAddrPort(strings.TrimPrefix(own, "https://")); err == nil && !c.Local.Address.IsValid() {
		c.Local.Address, c.Local.Port = at.Addr(), at.Port()
	}
	return c, source, m.CompleteOffline(ctx, c)
}

// renewalCluster asks this node's API server and that of the kubeconfig at the same time. It
// returns the first answer, nil if neither answers within wait.Busy.
func renewalCluster(ctx context.Context, m *app.Machine, in RenewInput, own string) *config.Cluster {
	servers := []string{own, ""}
	if own == "" || in.Kubeconfig != "" {
		servers = servers[1:]
	}
	ctx, cancel := context.WithTimeout(ctx, wait.Busy)
	defer cancel()
	answers := make(chan *config.Cluster, len(servers))
	for _, server := range servers {
		api := m.DialAPI(m.Host, server, app.Kubeconfigs(in.Kubeconfig, app.AdminKubeconfigs))
		go func() {
			c, err := publish.FetchCluster(ctx, api)
			if err != nil {
				c = nil
			}
			answers <- c
		}()
	}
	for range servers {
		if c := <-answers; c != nil {
			return c
		}
	}
	return nil
}

// recordedKeys returns the algorithm and the validity that this node's journal has,
// zero values if it has none.
func recordedKeys(m *app.Machine, source string) (certs.Algorithm, time.Duration, string) {
	if m.Record == nil {
		return "", 0, source
	}
	algorithm, err := certs.ParseAlgorithm(m.Record.Config["clusterConfiguration.encryptionAlgorithm"])
	validity, err2 := time.ParseDuration(m.Record.Config["clusterConfiguration.certificateValidityPeriod"])
	if err != nil || err2 != nil {
		return "", 0, source
	}
	return algorithm, validity, fmt.Sprintf("%s and the old certificates, because the cluster does not answer", nodefiles.JournalPath)
}

// Restore puts back the certificates of a backup, by default the newest one.
func Restore(ctx context.Context, a *app.App, in RenewInput, dir string, notify func(workflow.Event)) (*RenewResult, error) {
	if dir == "" {
		t := &renewal.Task{Host: a.Host, Backups: renewalBackups}
		var err error
		if dir, err = renewal.Latest(ctx, t); err != nil {
			return nil, err
		}
		if dir == "" {
			return nil, faults.CodeFailed.Fault("there is no backup in "+renewalBackups, nil).With(
				faults.Here.Run("name the directory", "hactl certs restore DIRECTORY"))
		}
	}
	in.Restore = dir
	return Renew(ctx, a, in, notify)
}
