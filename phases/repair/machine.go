package repair

import (
	"cmp"
	"context"
	"net/netip"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/etcdservice"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/templates/staticpod"
)

const (
	controllerManager = "kube-controller-manager"
	scheduler         = "kube-scheduler"
	etcdUnit          = etcdmember.UnitName
	// textLimit is how much of a file is read, in bytes.
	textLimit = 4 << 20
)

// Machine is what a machine is meant to be. No single file decides that, because any may be damaged.
type Machine struct {
	Role nodeinfo.Role
	// Name is that of its Node or its etcd member, or else of the host.
	Name            string
	Hostname        string
	CertDir, Socket string
	// Member says that it runs a member of etcd, as a static pod or with EtcdService as hactl's service.
	Member, EtcdService bool
	// Kine says that it runs kine.
	Kine bool
	// Balancer says that it is meant to run HAProxy, even if no file shows that.
	Balancer bool
	// Journal is the zero value if there is none.
	Journal nodefiles.Record
	Kubelet kubeletconf.Settings
}

// IsNode reports whether the machine's kubelet belongs to a cluster.
func (m *Machine) IsNode() bool { return m.Role == nodeinfo.ControlPlane || m.Role == nodeinfo.Worker }

// Identify reads from the files of a machine what it is.
func Identify(ctx context.Context, files host.Files, hostname string) Machine {
	m := Machine{Role: nodeinfo.None, Hostname: hostname, Kubelet: kubeletconf.Read(ctx, files)}
	if record, _ := nodefiles.ReadJournal(ctx, files); record != nil { // a damaged one is found later
		m.Journal = *record
	}
	m.Socket = cmp.Or(m.Kubelet.CRISocket, m.Journal.Config["initConfiguration.nodeRegistration.criSocket"])
	// A misspelled socket is the kubelet's fault, and not the runtime's.
	listens := func(socket string) bool { return nodefiles.Any(ctx, files, strings.TrimPrefix(socket, "unix://")) }
	worked := readRecord(ctx, files, config.KubeletUnit).Socket
	if worked != "" && !listens(m.Socket) && listens(worked) {
		m.Socket = worked
	}
	if m.Socket == "" {
		detected, _ := cri.Detect(ctx, files)
		m.Socket = cmp.Or(detected, cri.DefaultSocket)
	}
	m.CertDir = m.findCertDir(ctx, files)
	unit := etcdmember.Unit()
	m.EtcdService = hasUnit(ctx, files, etcdUnit) || nodefiles.Any(ctx, files, unit.BeforeRecovery, unit.BeforeReplacement)
	m.Role = m.findRole(ctx, files)
	m.Kine = m.Role == nodeinfo.ControlPlane && (hasUnit(ctx, files, nodefiles.KineUnit) || nodefiles.Any(ctx, files, nodefiles.KineSettings))
	m.Member = m.Role == nodeinfo.EtcdHost || m.Role == nodeinfo.ControlPlane && !m.Kine && m.hasStackedEtcd(ctx, files)

	override, _ := m.Kubelet.Command.Flag("hostname-override")
	m.Name = cmp.Or(kubeletconf.NodeName(ctx, files), m.Journal.Node, strings.ToLower(override))
	if m.Name == "" && m.Member {
		m.Name = cmp.Or(EtcdFlags(ctx, files)("name"), commonName(ctx, files, path.Join(m.CertDir, "etcd/peer.crt")))
	}
	m.Name = cmp.Or(m.Name, strings.ToLower(hostname))
	return m
}

func (m *Machine) findRole(ctx context.Context, files host.Files) nodeinfo.Role {
	count := func(paths ...string) (n int) {
		for _, file := range paths {
			if nodefiles.Any(ctx, files, file) {
				n++
			}
		}
		return n
	}
	ofPlane := count(nodefiles.Manifests()[1:]...) +
		count(nodefiles.Conf("controller-manager.conf"), nodefiles.Conf("scheduler.conf"), path.Join(m.CertDir, "apiserver.crt"))
	started := count(nodefiles.JournalPath, m.Kubelet.ClientCert(), config.KubeletDir+"/config.yaml")
	joined := started+count(m.Kubelet.Kubeconfig) >= 2 || m.hasRotated(ctx, files)
	wasPlane := m.Journal.Use == nodefiles.UseInit || m.Journal.EtcdDataDir != ""
	switch {
	case joined && (ofPlane >= 2 || wasPlane):
		return nodeinfo.ControlPlane
	case joined:
		return nodeinfo.Worker
	case m.EtcdService, count(manifest(roster.Etcd)) == 1 && ofPlane == 0:
		return nodeinfo.EtcdHost
	}
	return nodeinfo.None
}

// hasRotated reports whether kubelet.conf names the kubelet's own certificate, as it does only after a start.
func (m *Machine) hasRotated(ctx context.Context, files host.Files) bool {
	conf, err := nodefiles.ReadKubeconfig(ctx, files, m.Kubelet.Kubeconfig)
	return err == nil && conf.User != nil && conf.User.ClientCertificate == m.Kubelet.ClientCert()
}

func (m *Machine) findCertDir(ctx context.Context, files host.Files) string {
	for _, component := range []string{roster.APIServer, controllerManager} {
		if pod := ReadPod(ctx, files, component); pod != nil {
			if ca := flagFile(pod, "client-ca-file"); path.Base(ca) == "ca.crt" && nodefiles.Any(ctx, files, path.Dir(ca)) {
				return path.Dir(ca)
			}
		}
	}
	if ca := EtcdFlags(ctx, files)("trusted-ca-file"); strings.HasSuffix(ca, "/etcd/ca.crt") && nodefiles.Any(ctx, files, path.Dir(ca)) {
		return path.Dir(path.Dir(ca))
	}
	return cmp.Or(m.Journal.Config["clusterConfiguration.certificatesDir"], config.DefaultCertsDir)
}

// hasStackedEtcd reports whether a control plane has, or has lost, a static pod of etcd.
func (m *Machine) hasStackedEtcd(ctx context.Context, files host.Files) bool {
	pod := etcdmember.Pod()
	if nodefiles.Any(ctx, files, pod.File, pod.BeforeReplacement) {
		return true
	}
	hasPeer := nodefiles.Any(ctx, files, path.Join(m.CertDir, "etcd/peer.crt"), path.Join(m.CertDir, "etcd/peer.key"))
	lostAll := m.Journal.EtcdDataDir != "" && !nodefiles.Any(ctx, files, path.Join(m.CertDir, "etcd/ca.crt"))
	if etcdservice.Find(ctx, files) != nil || !hasPeer && !lostAll {
		return false
	}
	server := ReadPod(ctx, files, roster.APIServer)
	if server == nil {
		return nodefiles.Any(ctx, files, nodefiles.WAL(cmp.Or(m.Journal.EtcdDataDir, config.DefaultEtcdDir)))
	}
	urls, _ := staticpod.Flag(server, "etcd-servers")
	address, _ := netip.ParseAddr(etcd.HostOf(urls))
	return !strings.Contains(urls, ",") && address.IsLoopback()
}

// components returns the static pods that the machine must run.
func (m *Machine) components() (list []string) {
	if m.Member && !m.EtcdService {
		list = append(list, roster.Etcd)
	}
	if m.Role == nodeinfo.ControlPlane {
		list = append(list, roster.APIServer, controllerManager, scheduler)
	}
	return list
}

// RunsPods reports whether the machine needs a kubelet and a container runtime.
func (m *Machine) RunsPods() bool { return m.IsNode() || len(m.components()) > 0 }

func manifest(component string) string { return staticpod.Path(config.ManifestsDir, component) }

// ReadPod returns the manifest of a component, nil if it is missing or damaged. Like the kubelet, it
// accepts unknown fields.
func ReadPod(ctx context.Context, files host.Files, component string) *corev1.Pod {
	data, _ := files.ReadHead(ctx, manifest(component), textLimit)
	return parsePod(data)
}

func (t *inspector) pod(ctx context.Context, component string) *corev1.Pod {
	return ReadPod(ctx, t.Host, component)
}

func (t *inspector) etcdFlags(ctx context.Context) membership.Flags { return EtcdFlags(ctx, t.Host) }

// flagFile returns the path on the machine of the file that a flag names, "" without the flag.
func flagFile(pod *corev1.Pod, flag string) string {
	inside, _ := staticpod.Flag(pod, flag)
	outside, _ := staticpod.HostPath(pod, inside)
	return outside
}

// EtcdFlags returns those of this machine's member. They are all "" if its manifest or unit is damaged.
// An intact manifest counts before a unit, and no copy of an unfinished operation counts.
func EtcdFlags(ctx context.Context, files host.Files) membership.Flags {
	if pod := ReadPod(ctx, files, roster.Etcd); pod != nil {
		return etcdmember.OfPod(pod).Flag
	}
	unit, _ := files.ReadHead(ctx, etcdmember.UnitFile, textLimit)
	if judgeUnit(unit).condition != "" {
		return etcdmember.Member{}.Flag
	}
	return etcdmember.OfUnit(unit).Flag
}

// hasUnit reports whether a unit is installed, or is still enabled although its file is gone.
func hasUnit(ctx context.Context, files host.Files, unit string) bool {
	return slices.ContainsFunc([]string{"", "multi-user.target.wants", "timers.target.wants"}, func(dir string) bool {
		info, _ := files.Stat(ctx, units.Dir+dir)
		return slices.Contains(info.Names, unit)
	})
}

func commonName(ctx context.Context, files host.Files, file string) string {
	data, _ := files.ReadHead(ctx, file, textLimit)
	list, err := certs.ParseCerts(data)
	if err != nil {
		return ""
	}
	return list[0].Subject.CommonName
}

// text returns the content of a file, "" if it cannot be read.
func (t *inspector) text(ctx context.Context, file string) string {
	data, _ := t.Host.ReadHead(ctx, file, textLimit)
	return string(data)
}

func (t *inspector) exists(ctx context.Context, paths ...string) bool {
	return nodefiles.Any(ctx, t.Host, paths...)
}

// names returns the entries of a directory, none if it cannot be read.
func (t *inspector) names(ctx context.Context, dir string) []string {
	info, _ := t.Host.Stat(ctx, dir)
	return info.Names
}
