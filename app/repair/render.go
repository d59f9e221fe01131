package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/certs/autorenew"
	"github.com/hactl/hactl/phases/certs/kubeconfig"
	"github.com/hactl/hactl/phases/certs/pki"
	"github.com/hactl/hactl/phases/controlplane"
	"github.com/hactl/hactl/phases/datastore"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/etcd/etcdhost"
	"github.com/hactl/hactl/phases/etcd/member"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
	"github.com/hactl/hactl/phases/lb/localbalancer"
	"github.com/hactl/hactl/phases/node/identity"
	"github.com/hactl/hactl/phases/node/kubelet"
	"github.com/hactl/hactl/phases/repair"
	"github.com/hactl/hactl/templates/staticpod"
)

// renderer runs the phase that writes a file on a copy of the machine, in memory, which lacks that file.
type renderer struct {
	*session
	dry  *app.Machine
	file repair.File
}

// render is repair.Remedies.Render.
func (s *session) render(ctx context.Context, f repair.File) (list []host.Content, _ error) {
	r := &renderer{session: s, dry: app.NewMachine(s.app.Ports, true), file: f}
	defer r.dry.Close()
	r.dry.Runtime = s.m.Runtime
	paths := []string{f.Path}
	switch {
	case f.Form == repair.KubeletCertificate:
		paths = []string{nodefiles.Conf("kubelet.conf")}
	case f.Partner != "":
		paths = append(paths, f.Partner)
	}
	for _, file := range paths {
		if err := r.dry.Files.RemoveAll(ctx, file); err != nil {
			return nil, err
		}
	}
	// A later part of a phase may fail for other damage, when the file is already written.
	failure := r.write(ctx, paths[0])
	for _, file := range paths {
		data, err := r.dry.Files.ReadFile(ctx, file)
		if err != nil {
			return nil, cmp.Or(failure, fmt.Errorf("the cluster's configuration makes no %s", file))
		}
		list = append(list, host.Content{Path: file, Data: data})
	}
	return list, nil
}

func (r *renderer) write(ctx context.Context, file string) error {
	switch f := r.file; {
	case file == repair.IdentityKey:
		key, err := identity.Load(ctx, r.dry.Host)
		return errors.Join(err, run(ctx, r.session, identity.KeepPhase(), &identity.Task{Host: r.dry.Host, Key: key}))
	case f.Form == repair.Certificate, f.Form == repair.PrivateKey:
		return r.certificate(ctx, strings.TrimSuffix(file, path.Ext(file)))
	case f.Path == r.task.Kubelet.Kubeconfig:
		return r.kubeletKubeconfig(ctx)
	case f.Form == repair.Kubeconfig, f.Form == repair.KubeletCertificate:
		return r.kubeconfig(ctx, file)
	case file == kubeletconf.FlagsFile:
		return r.kubeletFlags(ctx)
	case file == etcdmember.UnitFile:
		return r.etcdUnit(ctx)
	case strings.HasPrefix(file, units.Dir+"hactl-certs."):
		timer := r.dry.RenewalTimer(&config.Cluster{CertificatesDir: r.task.CertDir}, "")
		timer.Recorded(ctx)
		return run(ctx, r.session, autorenew.EnablePhase(), &timer)
	case strings.HasPrefix(file, units.Dir+"hactl-snapshots."):
		timer := autosnapshot.Setup{Host: r.dry.Host, Executable: r.dry.Executable}
		timer.FromCopy(ctx)
		return run(ctx, r.session, autosnapshot.EnablePhase(), &timer)
	case file == units.Dir+identity.Unit:
		return run(ctx, r.session, identity.ApproverPhase(), &identity.Task{Host: r.dry.Host, Strict: true, Executable: r.dry.Executable})
	case file == units.Dir+localbalancer.Unit:
		return r.agentUnit(ctx)
	}
	return r.configured(ctx, file)
}

// configured writes the files that follow from the cluster's configuration.
func (r *renderer) configured(ctx context.Context, file string) error {
	c, err := r.config(ctx)
	if err != nil {
		return err
	}
	if version := r.ownVersion(ctx); version != "" { // the upgrade of this node may be yet to come
		c.Cluster.Version = version
	}
	_ = r.dry.LoadJournal(ctx) // a damaged one has no patches to give
	patches, err := r.dry.Patches(ctx, "", r.warnings())
	if err != nil {
		return err
	}
	switch form := r.file.Form; {
	case form == repair.Manifest:
		var tasks app.NodeTasks
		etcdTask := r.dry.PlaneTasks(&tasks, c, r.environ(ctx), nil, true)
		etcdTask.Patches, tasks.ControlPlane.Patches = patches, patches
		if component := r.file.Readers[0]; component != roster.Etcd {
			return run(ctx, r.session, controlplane.Phase(), &tasks.ControlPlane, "control-plane/"+strings.TrimPrefix(component, "kube-"))
		}
		return r.etcdManifest(ctx, &etcdTask)
	case form == repair.KubeletConfig:
		return run(ctx, r.session, kubelet.StartPhase(), &kubelet.Task{
			Host: r.dry.Host, Cluster: &c.Cluster, Node: &c.Node, Dir: config.KubeletDir, ConfDir: config.KubernetesDir,
			Patches: patches, StartEarly: true,
		})
	case form == repair.SandboxConfig:
		for _, own := range r.preparation(&c.Cluster).OwnFiles(ctx) {
			err = errors.Join(err, r.dry.Files.WriteFile(ctx, own.Path, own.Data, 0o644))
		}
		return err
	case form == repair.BalancerConfig, file == loadbalancer.SyncFile:
		return r.balancer(ctx, c)
	}
	return run(ctx, r.session, datastore.Phase(), &datastore.Task{
		Host: r.dry.Host, Datastore: c.Cluster.Datastore, CertDir: c.Cluster.CertificatesDir, Imagined: true, Now: r.m.Now,
		Program: nodefiles.Program(ctx, r.m.Host, datastore.Program, r.m.Programs),
	})
}

// certificate issues one, with the names that it has had.
func (r *renderer) certificate(ctx context.Context, base string) error {
	name := strings.ReplaceAll(strings.TrimPrefix(base, r.task.CertDir+"/"), "/", "-")
	task := pki.Task{Host: r.dry.Host, Dir: r.task.CertDir, NodeName: r.task.Name, Algorithm: certs.RSA2048, Now: r.m.Now}
	task.AdvertiseAddress = r.memberAddress(ctx)
	if r.task.Role == nodeinfo.ControlPlane {
		c, err := r.config(ctx)
		switch {
		case err == nil:
			none := func(*pki.Task) []string { return nil }
			task, _ = r.dry.CertificateTasks(ctx, c, none, func(*kubeconfig.Task) []string { return nil })
			task.Keys.Close()
			task.Keys = nil
		case name == "apiserver" && len(r.formerNames(ctx, base)) == 0: // only this one has names of the cluster
			return err
		default:
			task.AdvertiseAddress = r.local(ctx).Address
		}
	}
	names := r.formerNames(ctx, base)
	for _, list := range []*[]string{&task.APIServerSANs, &task.EtcdServerSANs, &task.EtcdPeerSANs} {
		*list = slices.Concat(*list, names)
	}
	return run(ctx, r.session, pki.Phase(), &task, "certs/"+name)
}

// formerNames returns those of a certificate that can still be read, or that were adopted.
func (r *renderer) formerNames(ctx context.Context, base string) (names []string) {
	data, _ := r.m.Host.ReadFile(ctx, base+".crt")
	list, err := certs.ParseCerts(data)
	if err != nil {
		if list, err = certs.ParseCerts([]byte(r.task.Journal.Adopted[base+".crt"])); err != nil {
			return nil
		}
	}
	for _, ip := range list[0].IPAddresses {
		names = append(names, ip.String())
	}
	return append(names, list[0].DNSNames...)
}

// memberAddress returns the address of this machine's etcd member.
func (r *renderer) memberAddress(ctx context.Context) netip.Addr {
	candidates := append([]string{etcd.HostOf(repair.EtcdFlags(ctx, r.m.Host)("initial-advertise-peer-urls"))},
		r.formerNames(ctx, path.Join(r.task.CertDir, "etcd/peer"))...)
	for _, text := range candidates {
		if address, err := netip.ParseAddr(text); err == nil && address.IsGlobalUnicast() {
			return address
		}
	}
	return r.local(ctx).Address
}

// kubeconfig issues one. It can do without the configuration, which takes a kubeconfig to read.
func (r *renderer) kubeconfig(ctx context.Context, file string) error {
	own := r.ownServer(ctx)
	task := kubeconfig.Task{
		Host: r.dry.Host, Dir: config.KubernetesDir, CertDir: r.task.CertDir, ClusterName: "kubernetes",
		Endpoint: own, LocalEndpoint: own, NodeName: r.task.Name, Algorithm: certs.RSA2048, Now: r.m.Now,
	}
	c, err := r.config(ctx)
	if err == nil {
		task.ClusterName, task.Endpoint = c.Cluster.Name, "https://"+c.Endpoint().String()
		task.Algorithm, task.Validity = app.AlgorithmOf(&c.Cluster), c.Cluster.CertificateValidity
	}
	// One that has only expired keeps its server.
	if server := r.serverOf(ctx, file); server != "" {
		task.Endpoint, task.LocalEndpoint = server, server
	}
	if file == config.FollowerConf {
		return run(ctx, r.session, kubeconfig.FollowerPhase(), &task)
	}
	return run(ctx, r.session, kubeconfig.Phase(), &task, "kubeconfig/"+strings.TrimSuffix(path.Base(file), ".conf"))
}

// kubeletFlags restores the recorded flags, or else those that only the running kubelet still has.
func (r *renderer) kubeletFlags(ctx context.Context) error {
	content := cmp.Or(r.task.Journal.Adopted[kubeletconf.FlagsFile], r.task.Journal.KubeletFlags)
	if content == "" {
		c, err := r.config(ctx)
		if err != nil {
			return err
		}
		unit, _ := kubeletconf.ReadUnit(ctx, r.dry.Host)
		next := unit.Command(ctx, r.dry.Host)
		for _, word := range r.task.Kubelet.Command {
			name, value, _ := strings.Cut(strings.TrimPrefix(word, "--"), "=")
			if _, has := next.Flag(name); strings.HasPrefix(word, "--") && !has {
				c.Node.KubeletArgs = append(slices.DeleteFunc(slices.Clone(c.Node.KubeletArgs), func(a config.Arg) bool { return a.Name == name }),
					config.Arg{Name: name, Value: cmp.Or(value, "true")})
			}
		}
		content = (&kubelet.Task{Cluster: &c.Cluster, Node: &c.Node}).FlagsFile()
	}
	return r.dry.Files.WriteFile(ctx, kubeletconf.FlagsFile, []byte(content), 0o600)
}

// etcdManifest writes that of a member which never founds a cluster, in the version that it has had.
func (r *renderer) etcdManifest(ctx context.Context, task *member.Task) error {
	local := task.Cluster.Etcd.Local
	if local == nil {
		return errors.New("the cluster's configuration has no stacked etcd")
	}
	task.Initial = new(etcd.Founding(task.NodeName, etcd.PeerURL(task.Local.Address.String())))
	task.Initial.State = etcd.StateExisting
	if flags := repair.EtcdFlags(ctx, r.m.Host); flags("name") != "" {
		task.Initial = flags.Initial()
	}
	pods := []*corev1.Pod{repair.ReadPod(ctx, r.m.Host, roster.Etcd)}
	if api := r.ownAPI(ctx); api != nil {
		others, _ := roster.Pods(ctx, api, roster.Etcd) // without them, the configuration has the version
		for i := range others {
			pods = append(pods, &others[i])
		}
	}
	if i := slices.IndexFunc(pods, func(p *corev1.Pod) bool { return p != nil && len(p.Spec.Containers) > 0 }); i >= 0 {
		task.Cluster.Running.Etcd = roster.Tag(staticpod.Main(pods[i]).Image)
	} else if back, isNewer := r.m.PreferNewEtcd(task.Cluster); isNewer && !r.m.HasImage(ctx, task.Cluster.EtcdImage()) {
		back.Take() // the image on this node is all that says which release it has run
	}
	if other := r.newerEtcdData(ctx, local.DataDir); other != "" {
		return faults.CodeUnsafe.Fault("etcd would start on "+local.DataDir+", but "+other+" has newer data", nil,
			"move the one that is out of date away, and the other to "+local.DataDir, "then repair again")
	}
	return run(ctx, r.session, member.Phase(), task)
}

// newerEtcdData returns a directory next to the configured one whose database was written later, as
// after a manual restore; "" if there is none.
func (r *renderer) newerEtcdData(ctx context.Context, dataDir string) string {
	const db = "member/snap/db"
	own, _ := r.m.Host.Stat(ctx, path.Join(dataDir, db))
	parent, _ := r.m.Host.Stat(ctx, path.Dir(dataDir))
	for _, name := range parent.Names {
		dir := path.Join(path.Dir(dataDir), name)
		if info, err := r.m.Host.Stat(ctx, path.Join(dir, db)); err == nil && info.Changed.After(own.Changed) && dir != dataDir {
			return dir
		}
	}
	return ""
}

func (r *renderer) etcdUnit(ctx context.Context) error {
	task := &etcdhost.Task{
		Host: r.dry.Host, Name: r.task.Name, Address: r.memberAddress(ctx), Runtime: etcdhost.Systemd,
		Program: nodefiles.Program(ctx, r.m.Host, roster.Etcd, kubeletunit.ProgramDirs()),
		CertDir: r.task.CertDir, DataDir: r.task.EtcdDataDir(ctx), Etcd: r.m.EtcdWith(r.task.CertDir, etcd.OverlayConfig{}),
	}
	for _, peer := range r.in.Peers { // which know the quota
		task.Endpoints = append(task.Endpoints, etcd.ClientURL(peer))
	}
	data, err := task.RestoredUnit(ctx)
	if err != nil {
		return err
	}
	return r.dry.Files.WriteFile(ctx, etcdmember.UnitFile, data, 0o644)
}

// balancer writes the files of a control plane's load balancer, with the servers that the API names.
func (r *renderer) balancer(ctx context.Context, c *config.Init) error {
	api, err := r.connect(ctx)
	if err != nil {
		return err
	}
	objects := kube.NewOverlay(api)
	task := r.dry.Balancing(c, func() kube.API { return objects })
	task.Force = true
	return run(ctx, r.session, loadbalancer.NodePhase(), &task)
}
