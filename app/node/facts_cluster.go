package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/etcdservice"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/lb/vrrp"
	"github.com/hactl/hactl/internal/machine/jobstatus"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/ownaddress"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases/bootstrap/unfinished"
	"github.com/hactl/hactl/phases/certs/rotateca"
	"github.com/hactl/hactl/phases/etcd/etcdhost"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
	"github.com/hactl/hactl/phases/machine/prepare"
	"github.com/hactl/hactl/phases/repair"
	"github.com/hactl/hactl/templates/lbfiles"
	"github.com/hactl/hactl/templates/staticpod"
)

// readCluster reads the machine's part in a cluster. Later sources override earlier ones.
func (s *survey) readCluster(ctx context.Context) {
	// The files that show the role and the name may be the damaged ones.
	meant := repair.Identify(ctx, s.m.Host, s.Hostname)
	s.readPending(ctx, meant.CertDir)
	record := s.readJournal(ctx)
	s.certDir = cmp.Or(record.Config["clusterConfiguration.certificatesDir"], config.DefaultCertsDir)
	s.readKubelet(ctx)
	etcdCA := s.readEtcd(ctx, cmp.Or(record.EtcdDataDir, config.DefaultEtcdDir))
	etcdCA = cmp.Or(etcdCA, s.readServer(ctx), path.Join(s.certDir, "etcd/ca.crt"))
	if s.Address == "::" || s.Address == "0.0.0.0" { // these only select a family
		s.Address = ""
	}
	s.EtcdCACertHash = s.pin(etcdCA, s.text(ctx, etcdCA))
	ca := path.Join(s.certDir, "ca.crt")
	s.CACertHash = cmp.Or(s.pin(ca, s.text(ctx, ca)), s.CACertHash)
	s.RotatedCACertHashes = rotateca.Lineage(ctx, s.m.Host, s.certDir)
	if s.Role == nodeinfo.None && meant.IsNode() || s.Role == nodeinfo.Worker && meant.Role == nodeinfo.ControlPlane {
		s.Role = meant.Role
	}
	if s.Role == nodeinfo.None && meant.EtcdService && s.Etcd.HasData {
		s.Role, s.unit = nodeinfo.EtcdHost, etcdmember.UnitName
	}
	if s.Role != nodeinfo.None {
		s.unit = cmp.Or(s.unit, config.KubeletUnit)
		s.NodeName = cmp.Or(append(health.Names(ctx, s.m.Host), record.Node, s.NodeName, meant.Name)...)
	}
	s.judgeAddress(ctx)
}

// judgeAddress replaces the address of the manifests with the one that the cluster knows this host by.
func (s *survey) judgeAddress(ctx context.Context) {
	named, err := netip.ParseAddr(s.Address)
	if err != nil || s.Role != nodeinfo.ControlPlane && s.Role != nodeinfo.EtcdHost {
		return
	}
	prefixes, _ := s.m.Addresses() // without them, the manifests count
	own := ownaddress.Host{Files: s.m.Host, Name: s.NodeName, CertDir: s.certDir, Held: ownaddress.Held(prefixes)}.Judge(ctx, named)
	if own.Known != named {
		s.Address, s.MovedByHand = own.Known.String(), own.ByHand
	}
}

func (s *survey) readJournal(ctx context.Context) nodefiles.Record {
	record, err := nodefiles.ReadJournal(ctx, s.m.Host)
	if !s.ok(err) || record == nil {
		return nodefiles.Record{}
	}
	role, err := unfinished.Role(ctx, s.m.Host)
	s.ok(err)
	s.Journal, s.Unfinished, s.Role = record.Use, role != "", nodeinfo.Worker
	// An interrupted reset may have removed the manifests.
	reset := s.pending.Of(state.Reset)
	external := reset != nil && strings.Contains(s.text(ctx, reset.Mark), "externalEtcd: true")
	if role == nodeinfo.ControlPlane || record.Use == nodefiles.UseInit || record.EtcdDataDir != "" || external {
		s.Role = nodeinfo.ControlPlane
	}
	return *record
}

var nodeIP = regexp.MustCompile(`--node-ip[= ]([0-9a-fA-F.:,]+)`)

func (s *survey) readKubelet(ctx context.Context) {
	for _, file := range []string{nodefiles.Conf("bootstrap-kubelet.conf"), nodefiles.Conf("kubelet.conf")} {
		if s.Role == nodeinfo.None && nodefiles.Any(ctx, s.m.Host, file) {
			s.Role = nodeinfo.Worker
		}
		k, err := nodefiles.ReadKubeconfig(ctx, s.m.Host, file)
		if !s.ok(err) || k.Cluster == nil {
			continue
		}
		ca, err := nodefiles.Content(ctx, s.m.Host, path.Dir(file), k.Cluster.CertificateAuthorityData, k.Cluster.CertificateAuthority)
		s.ok(err)
		s.Kubelet.Server, s.CACertHash = k.Cluster.Server, s.pin(file, string(ca))
	}
	for _, file := range []string{config.KubeletDir + "/kubeadm-flags.env", "/etc/default/kubelet", "/etc/sysconfig/kubelet"} {
		for line := range strings.Lines(s.text(ctx, file)) {
			if flag := nodeIP.FindStringSubmatch(line); flag != nil && !strings.HasPrefix(strings.TrimSpace(line), "#") {
				s.Address = flag[1]
			}
		}
	}
}

// readEtcd returns the file of the member's CA, "" without a member.
func (s *survey) readEtcd(ctx context.Context, dataDir string) (ca string) {
	files := s.m.Host
	unit := etcdmember.Unit()
	pod := etcdmember.Pod()
	var err error
	if nodefiles.Any(ctx, files, unit.File, unit.BeforeRecovery) {
		s.unit = etcdmember.UnitName
		s.member, err = etcdhost.UnitFlags(ctx, files)
	} else {
		s.member, err = pod.ReadFlags(ctx, files, pod.File)
	}
	s.ok(err)
	if s.Etcd.Recovering || nodefiles.Any(ctx, files, unit.File, pod.File) {
		if s.Role == nodeinfo.None {
			s.Role = nodeinfo.EtcdHost
		}
	}
	s.Etcd.Service = etcdservice.Find(ctx, files) != nil
	s.Etcd.StaticPod = nodefiles.Any(ctx, files, pod.File)
	s.logDir = nodefiles.WAL(dataDir)
	if s.member != nil {
		s.logDir, ca = s.member.LogDir(dataDir), s.member("trusted-ca-file")
		s.NodeName, s.Address = s.member("name"), etcd.HostOf(s.member("initial-advertise-peer-urls"))
	}
	if ca != "" {
		s.certDir = path.Dir(path.Dir(ca))
	}
	owner, log, err := membership.ReadOwner(ctx, files, s.logDir)
	s.Etcd.HasData = log != ""
	if s.ok(err) && owner != nil {
		s.owner = owner
		s.Etcd.ClusterID = strconv.FormatUint(owner.Cluster, 16)
		s.Etcd.MemberID = strconv.FormatUint(owner.Member, 16)
	}
	return ca
}

func (s *survey) readEtcdVersion(ctx context.Context) {
	program := nodefiles.Program(ctx, s.m.Host, etcdmember.PodName, kubeletunit.ProgramDirs())
	if s.unit != etcdmember.UnitName || program == "" {
		return
	}
	service := etcdhost.Task{Host: s.m.Host, Runtime: etcdhost.Systemd, Program: program}
	if version, err := service.Version(ctx); s.ok(err) {
		s.Etcd.Installed, s.Etcd.Packaged = version, program != prepare.EtcdProgram
	}
}

func (s *survey) readLogEnd() {
	if !s.Etcd.HasData {
		return
	}
	end, err := database.LogEnd(database.Dirs{Log: s.logDir})
	if s.ok(err) {
		s.Etcd.Term, s.Etcd.Index = end.Term, end.Index
	}
}

// readServer returns the file of the CA that the API server trusts for etcd, "" without a server.
func (s *survey) readServer(ctx context.Context) (etcdCA string) {
	dir := nodefiles.ComponentsDir(ctx, s.m.Host)
	if dir != config.ManifestsDir || nodefiles.Any(ctx, s.m.Host, nodefiles.Manifests()[1:]...) {
		s.Role, s.unit = nodeinfo.ControlPlane, config.KubeletUnit
	}
	pod, err := staticpod.Read(ctx, s.m.Host, dir, roster.APIServer)
	if !s.ok(err) {
		return ""
	}
	file := func(flag string) string {
		inside, _ := staticpod.Flag(pod, flag)
		outside, _ := staticpod.HostPath(pod, inside)
		return outside
	}
	if address, set := staticpod.Flag(pod, "advertise-address"); set {
		s.Address = address
	}
	if ca := file("client-ca-file"); path.Base(ca) == "ca.crt" {
		s.certDir = path.Dir(ca)
	}
	image, _, _ := strings.Cut(staticpod.Main(pod).Image, "@")
	_, tag, _ := strings.Cut(path.Base(image), ":")
	s.APIServerVersion = strings.ReplaceAll(tag, "_", "+") // a tag cannot have a plus
	emulated, _ := staticpod.Flag(pod, config.EmulatedVersion)
	s.EmulatedVersion = strings.TrimPrefix(emulated, "kube=")
	return file("etcd-cafile")
}

func (s *survey) pin(file, pem string) string {
	if pem == "" {
		return ""
	}
	list, err := certs.ParseCerts([]byte(pem))
	if err != nil {
		s.ok(fmt.Errorf("read the CA in %s: %w", file, err))
		return ""
	}
	for _, other := range list[1:] {
		if hash := certs.Pin(other); !slices.Contains(s.OtherCACertHashes, hash) {
			s.OtherCACertHashes = append(s.OtherCACertHashes, hash)
		}
	}
	return certs.Pin(list[0])
}

func (s *survey) readBalancer(ctx context.Context) {
	lb := &s.LoadBalancer
	for _, p := range []loadbalancer.Program{loadbalancer.HAProxy, loadbalancer.Nginx, loadbalancer.Keepalived} {
		data, err := s.m.Host.ReadFile(ctx, p.File())
		if !s.ok(err) || lbfiles.OriginOf(data) == lbfiles.Foreign {
			continue
		}
		s.balancers = append(s.balancers, p.Unit())
		lb.Outdated = lb.Outdated || lbfiles.Outdated(data)
		if group := vrrp.Configured(data); group.Address.IsValid() {
			lb.VirtualIP = group.Address.String()
			lb.RouterID = group.ID
			lb.RouterIDTaken = !lbfiles.OfNode(data) && vrrp.HasRival(ctx, s.m.Host, s.m.Addresses, s.m.Now())
		}
		if p.Balances() {
			lb.Installed, lb.Port = true, lbfiles.Port(data)
			lb.OtherPorts = slices.DeleteFunc(lbfiles.Ports(data), func(port uint16) bool { return port == lb.Port })
			for _, server := range lbfiles.Servers(data) {
				lb.Servers = append(lb.Servers, server.String())
			}
		}
	}
	lb.Running = lb.Installed
	for _, unit := range s.balancers {
		status, err := s.m.Host.Services().Status(ctx, unit)
		known := s.ok(err)
		lb.Running = lb.Running && known && status.Active
		lb.Enabled = lb.Enabled || known && (status.Active || status.Enabled)
	}
}

func (s *survey) readFailingServices(ctx context.Context) {
	services, _ := units.ListOwn(ctx, s.m.Host) // the search for damage names a unit that cannot be read
	for _, service := range services {
		if service.Trigger != "" {
			continue
		}
		if f := jobstatus.Read(ctx, s.m.Host, service.Name); f != nil {
			s.FailingServices = append(s.FailingServices, nodeinfo.FailingService{Unit: service.Name, Since: f.First, Error: f.Error})
		}
	}
}

func (s *survey) readKubeletVersions(ctx context.Context) {
	version := func(argv ...string) string {
		out, err := s.probe(ctx, argv...)
		if !s.ok(err) {
			return ""
		}
		return strings.TrimPrefix(out, "Kubernetes ")
	}
	program := kubeletunit.Program(ctx, s.m.Host)
	installed, err := s.m.Host.Stat(ctx, program)
	if program == "" || err != nil {
		return
	}
	s.Kubelet.Installed = version(program, "--version")
	s.Kubelet.Packaged = program != kubeletunit.OwnProgram
	if s.Role == nodeinfo.None { // such a kubelet exits and restarts all the time
		return
	}
	pid, _ := s.probe(ctx, "systemctl", "show", "--property=MainPID", "--value", config.KubeletUnit)
	process := "/proc/" + pid + "/exe"
	switch running, err := s.m.Host.Stat(ctx, process); {
	case err != nil:
	case running.Size == installed.Size && running.Changed.Equal(installed.Changed):
		s.Kubelet.Running = s.Kubelet.Installed
	case s.text(ctx, "/proc/"+pid+"/comm") == "kubelet":
		// The binary was replaced. One that contains several programs needs its name.
		s.Kubelet.Running = version("bash", "-c", `exec -a kubelet "$0" --version`, process)
	}
}

func (s *survey) readKubeletExpiry(ctx context.Context) {
	k, err := nodefiles.ReadKubeconfig(ctx, s.m.Host, nodefiles.Conf("kubelet.conf"))
	if err != nil || k.User == nil { // readKubelet has noted why
		return
	}
	data, err := nodefiles.Content(ctx, s.m.Host, config.KubernetesDir, k.User.ClientCertificateData, k.User.ClientCertificate)
	list, unusable := certs.ParseCerts(data)
	s.ok(err)
	damaged := err == nil && k.User.ClientCertificate != "" && unusable != nil
	s.Kubelet.Expired = errors.Is(err, fs.ErrNotExist) || damaged || len(list) > 0 && s.m.Now().After(list[0].NotAfter)
}
