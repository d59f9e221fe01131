package repair

import (
	"context"
	"encoding/json"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/cmdline"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/controlplane/profile"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/templates/lbfiles"
	"github.com/hactl/hactl/templates/staticpod"
)

// File is one that a machine must have.
type File struct {
	Path string
	Form Form
	Mode fs.FileMode
	// Want is the content that hactl writes, if that needs no configuration.
	Want []byte
	// Optional says that it may be missing, and Doubtful that only other hosts can tell.
	Optional, Doubtful bool
	// Readers are the units and components that fail without it.
	Readers []string
	// Remedy brings it back. Without one, Fix says how the user can.
	Remedy nodeinfo.Remedy
	Fix    []string
	// Action is a further fix, if it has a command.
	Action faults.Action
	// Partner is the key of a certificate, or the certificate or public key of a private key.
	Partner string
}

// Form is the format of a file, by which it is judged.
type Form int

// The forms.
const (
	Text Form = iota
	Program
	Unit
	Manifest
	Authority // a CA's certificate
	Certificate
	PrivateKey
	PublicKey
	Kubeconfig
	KubeletCertificate // with its key
	KubeletServing     // its self-signed certificate, which may expire
	KubeletConfig
	KubeletFlags
	Journal
	JSON
	Keyring
	BalancerConfig
	SandboxConfig // containerd's setting of the pause image
)

const (
	haproxyFile    = "/etc/haproxy/haproxy.cfg"
	keepalivedFile = "/etc/keepalived/keepalived.conf"
	nginxFile      = "/etc/nginx/nginx.conf"
	syncUnit       = "hactl-lb-sync.service"
	agentUnit      = "hactl-lb-agent.service"
	// IdentityKey identifies a machine to the cluster.
	IdentityKey = nodefiles.IdentityDir + "/identity.key"
)

// Inventory returns the files of this machine, each after those that it is made from.
func (t *Task) Inventory(ctx context.Context) []File {
	return slices.Concat(
		t.Software(ctx), t.sharedFiles(ctx), t.certificates(ctx), t.kubeconfigs(ctx), t.kubeletFiles(ctx),
		t.settingsFiles(ctx), t.balancerFiles(ctx), t.serviceFiles(ctx), t.manifests(ctx),
	)
}

// uses reports whether a component names a file. If its manifest is damaged, usual is the answer.
func (t *inspector) uses(ctx context.Context, component, file string, usual bool) bool {
	pod := t.pod(ctx, component)
	if pod == nil {
		return usual && slices.Contains(t.components(), component)
	}
	c := staticpod.Main(pod)
	return slices.ContainsFunc(slices.Concat(c.Command, c.Args), func(word string) bool {
		return word == file || strings.HasSuffix(word, "="+file)
	})
}

// readers returns the components that name a file, counting those among usual whose manifest is damaged.
func (t *inspector) readers(ctx context.Context, file string, usual ...string) (list []string) {
	for _, component := range t.components() {
		if t.uses(ctx, component, file, slices.Contains(usual, component)) {
			list = append(list, component)
		}
	}
	if slices.Contains(usual, roster.Etcd) && t.EtcdService {
		list = append(list, etcdUnit)
	}
	if slices.Contains(usual, roster.Etcd) && t.Kine && !strings.Contains(file, "/peer.") {
		list = append(list, nodefiles.KineUnit)
	}
	return list
}

func (t *inspector) pki(name string) string { return path.Join(t.CertDir, name) }

// signsEtcd reports whether the machine makes the certificates of etcd itself.
func (t *inspector) signsEtcd() bool { return t.Member || t.Kine }

// sharedFiles returns those that are the same on all hosts that have them.
func (t *inspector) sharedFiles(ctx context.Context) (list []File) {
	add := func(name string, form Form, partner string, usual ...string) *File {
		f := File{Path: t.pki(name), Form: form, Mode: 0o600, Remedy: nodeinfo.Copy, Readers: t.readers(ctx, t.pki(name), usual...)}
		if form == Authority {
			f.Mode = 0o644
		}
		if partner != "" {
			f.Partner = t.pki(partner)
		}
		f.Optional = len(f.Readers) == 0
		list = append(list, f)
		return &list[len(list)-1]
	}
	if t.IsNode() {
		ca := add("ca.crt", Authority, "ca.key", roster.APIServer, controllerManager)
		settings := t.text(ctx, config.KubeletDir+"/config.yaml")
		if strings.Contains(settings, ca.Path) || !strings.Contains(settings, "clientCAFile: /") {
			ca.Readers, ca.Optional = append(ca.Readers, config.KubeletUnit), false
		}
	}
	if t.Role == nodeinfo.ControlPlane {
		// Without the key, the CA is external. The controller manager is then not told to sign.
		key := add("ca.key", PrivateKey, "ca.crt")
		if t.pod(ctx, controllerManager) == nil {
			key.Optional, key.Doubtful = false, true
		}
		external := !t.exists(ctx, key.Path) && len(key.Readers) == 0
		add("front-proxy-ca.crt", Authority, "front-proxy-ca.key", roster.APIServer, controllerManager)
		key = add("front-proxy-ca.key", PrivateKey, "front-proxy-ca.crt")
		key.Optional, key.Doubtful = external, true
		add("sa.key", PrivateKey, "sa.pub", roster.APIServer, controllerManager)
		add("sa.pub", PublicKey, "sa.key", roster.APIServer)
		add(atrest.FileName, Keyring, "")
	}
	if t.Role == nodeinfo.ControlPlane || t.Member {
		add("etcd/ca.crt", Authority, "etcd/ca.key", roster.Etcd, roster.APIServer)
	}
	if t.signsEtcd() {
		key := add("etcd/ca.key", PrivateKey, "etcd/ca.crt")
		// The guides for etcd hosts keep it on only one of them.
		key.Optional, key.Doubtful = t.Role == nodeinfo.EtcdHost, true
	}
	return list
}

// certificates returns those that the machine has for itself, with their keys.
func (t *inspector) certificates(ctx context.Context) (list []File) {
	add := func(name string, remedy nodeinfo.Remedy, usual ...string) {
		cert, key := t.pki(name+".crt"), t.pki(name+".key")
		readers := t.readers(ctx, cert, usual...)
		if len(usual) > 0 && len(readers) == 0 {
			return // the component was given another one
		}
		list = append(list,
			File{Path: key, Form: PrivateKey, Mode: 0o600, Readers: readers, Remedy: remedy, Partner: cert},
			File{Path: cert, Form: Certificate, Mode: 0o644, Readers: readers, Remedy: remedy, Partner: key})
	}
	if t.signsEtcd() {
		add("etcd/server", nodeinfo.Issue, roster.Etcd)
		add("etcd/peer", nodeinfo.Issue, roster.Etcd)
		if t.exists(ctx, t.pki("etcd/server.crt"), t.pki("etcd/peer.crt")) {
			add("etcd/healthcheck-client", nodeinfo.Issue)
		}
	}
	if t.Role == nodeinfo.EtcdHost && t.exists(ctx, t.pki("apiserver-etcd-client.crt"), t.pki("apiserver-etcd-client.key")) {
		add("apiserver-etcd-client", nodeinfo.Issue)
	}
	if t.Role != nodeinfo.ControlPlane {
		return list
	}
	for _, name := range []string{"apiserver", "apiserver-kubelet-client", "front-proxy-client"} {
		add(name, nodeinfo.Issue, roster.APIServer)
	}
	if t.signsEtcd() {
		add("apiserver-etcd-client", nodeinfo.Issue, roster.APIServer)
	} else if t.pod(ctx, roster.APIServer) != nil {
		add("apiserver-etcd-client", nodeinfo.EtcdClient, roster.APIServer)
	}
	return list
}

func (t *inspector) kubeconfigs(ctx context.Context) (list []File) {
	if t.Role != nodeinfo.ControlPlane {
		return nil
	}
	conf := func(file string, readers ...string) File {
		return File{Path: file, Form: Kubeconfig, Mode: 0o600, Readers: readers, Remedy: nodeinfo.Issue}
	}
	// Only the first control plane has it, and its owner is advised to move it elsewhere.
	super := conf(nodefiles.Conf("super-admin.conf"))
	super.Optional = true
	list = append(list, conf(nodefiles.Conf("admin.conf")), super)
	for _, component := range []string{controllerManager, scheduler} {
		if file := nodefiles.Conf(strings.TrimPrefix(component, "kube-") + ".conf"); t.uses(ctx, component, file, true) {
			list = append(list, conf(file, component))
		}
	}
	if strings.Contains(t.text(ctx, units.Dir+syncUnit), config.FollowerConf) {
		list = append(list, conf(config.FollowerConf, syncUnit))
	}
	return list
}

// checkpoints are the files in the kubelet's directory that it writes again if they are missing.
var checkpoints = []string{
	"cpu_manager_state", "memory_manager_state", "dra_manager_state", "allocated_pods_state", "actuated_pods_state",
}

func (t *inspector) kubeletFiles(ctx context.Context) (list []File) {
	if !t.IsNode() {
		return nil
	}
	add := func(file string, form Form, remedy nodeinfo.Remedy, optional bool) {
		list = append(list, File{Path: file, Form: form, Mode: 0o600, Remedy: remedy, Optional: optional, Readers: []string{config.KubeletUnit}})
	}
	k, hasJournal := t.Kubelet, t.Journal.Use != ""
	list = append(list,
		File{Path: nodefiles.JournalPath, Form: Journal, Mode: 0o600, Remedy: nodeinfo.Rebuild, Optional: true},
		File{Path: IdentityKey, Form: PrivateKey, Mode: 0o600, Remedy: nodeinfo.Issue, Optional: !hasJournal || !t.exists(ctx, nodefiles.IdentityDir)})

	conf, err := nodefiles.ReadKubeconfig(ctx, t.Host, k.Kubeconfig)
	embedded := err == nil && conf.User != nil && conf.User.ClientCertificate != k.ClientCert() && t.judgeKubeconfig(ctx, k.Kubeconfig).condition == ""
	add(k.ClientCert(), KubeletCertificate, nodeinfo.Issue, embedded)
	add(k.Kubeconfig, Kubeconfig, nodeinfo.Write, false)

	const settings = config.KubeletDir + "/config.yaml"
	if used, set := k.Command.Flag("config"); !set || used == settings {
		add(settings, KubeletConfig, nodeinfo.Write, false)
	}
	add(kubeletconf.FlagsFile, KubeletFlags, nodeinfo.Write, !hasJournal && t.exists(ctx, "/etc/kubernetes/kubelet.env")) // kubespray's
	_, socketInFlag := k.Command.Flag("container-runtime-endpoint")
	hasInstance := hasJournal && !socketInFlag && strings.Contains(t.text(ctx, settings), "containerRuntimeEndpoint: unix")
	list = append(list, File{Path: config.KubeletDir + "/instance-config.yaml", Form: KubeletConfig, Mode: 0o600, Remedy: nodeinfo.Write, Optional: !hasInstance})

	if !k.ServerTLSBootstrap && k.TLSCertFile == "" {
		key := path.Join(k.CertDir, "kubelet.key")
		add(k.SelfSignedCert(), KubeletServing, nodeinfo.Rebuild, true)
		list[len(list)-1].Partner, list[len(list)-1].Mode = key, 0o644
		add(key, PrivateKey, nodeinfo.Rebuild, true)
		list[len(list)-1].Partner = k.SelfSignedCert()
	}
	for _, name := range checkpoints {
		add(path.Join(k.RootDir, name), JSON, nodeinfo.Rebuild, true)
	}
	return append(list, t.kubeletUnitFiles(ctx)...)
}

// kubeletUnitFiles returns hactl's unit and drop-in. They may be missing while those of a package do their job.
func (t *inspector) kubeletUnitFiles(ctx context.Context) []File {
	unit, dropIn, err := kubeletunit.Own(ctx, t.Host)
	have, unreadable := kubeletconf.ReadUnit(ctx, t.Host)
	if err != nil || unreadable != nil {
		return nil
	}
	status, err := t.Host.Services().Status(ctx, config.KubeletUnit)
	ownsUnit := strings.HasPrefix(string(have.Main), "# Written by hactl")
	lostUnit := have.Main == nil && (err == nil && !status.Exists || hasUnit(ctx, t.Host, config.KubeletUnit))
	unconfigured := len(have.DropIns) == 0 && (ownsUnit || lostUnit) || have.Command(ctx, t.Host).Unconfigured()
	readers := []string{config.KubeletUnit}
	// Another installer's unit may have lost a line or a file. hactl's drop-in would hide its settings for good.
	recorded := readRecord(ctx, t.Host, config.KubeletUnit).Files
	if recorded != nil && recorded[kubeletunit.DropInFile] == "" || t.exists(ctx, "/etc/kubernetes/kubelet.env") && !ownsUnit {
		return []File{{Path: kubeletunit.UnitFile, Mode: 0o644, Readers: readers, Optional: recorded[kubeletunit.UnitFile] == "" && !lostUnit,
			Fix: []string{"restore it with the tool or the package that has installed the kubelet"}}}
	}
	return []File{
		// The drop-in comes first: the unit alone would start a kubelet that admits everyone.
		{Path: kubeletunit.DropInFile, Mode: 0o644, Want: dropIn, Remedy: nodeinfo.Write, Readers: readers, Optional: !unconfigured},
		{Path: kubeletunit.UnitFile, Mode: 0o644, Want: unit, Remedy: nodeinfo.Write, Readers: readers, Optional: !lostUnit},
	}
}

// settingsFiles returns those of hactl node configure, whose content only the cluster's file has.
func (t *inspector) settingsFiles(ctx context.Context) (list []File) {
	var record struct {
		Sysctls       map[string]string
		RegistryFiles []string
	}
	_ = json.Unmarshal([]byte(t.text(ctx, nodeinfo.SettingsFile)), &record) // most machines have none
	if len(record.Sysctls) > 0 {
		record.RegistryFiles = append(record.RegistryFiles, state.ConfiguredSysctls)
	}
	for _, file := range record.RegistryFiles {
		list = append(list, File{Path: file, Mode: 0o644, Remedy: nodeinfo.Configure, Fix: []string{"hactl cluster repair"}})
	}
	return list
}

// balances reports whether a file of a load balancer was written by hactl.
func (t *inspector) balances(ctx context.Context, file string) bool {
	return lbfiles.OriginOf([]byte(t.text(ctx, file))) != lbfiles.Foreign
}

func (t *inspector) balancerFiles(ctx context.Context) (list []File) {
	ofNode := t.Role == nodeinfo.ControlPlane && (t.exists(ctx, config.FollowerConf) ||
		lbfiles.OfNode([]byte(t.text(ctx, haproxyFile))) || lbfiles.OfNode([]byte(t.text(ctx, keepalivedFile))))
	ofNode = ofNode && (hasUnit(ctx, t.Host, syncUnit) || t.balances(ctx, haproxyFile))
	for _, file := range []string{haproxyFile, keepalivedFile, nginxFile} {
		unit := path.Base(path.Dir(file)) + ".service"
		f := File{Path: file, Form: BalancerConfig, Mode: 0o644, Readers: []string{unit}, Remedy: nodeinfo.Balance}
		f.Action = faults.Action{Text: "set it up again, with the same flags as before", Command: "hactl lb install " + path.Base(path.Dir(file))}
		switch {
		case ofNode && file != nginxFile:
			f.Remedy, f.Action = nodeinfo.Write, faults.Action{}
		case t.balances(ctx, file), t.Balancer && t.exists(ctx, recordFile(unit)):
		case t.Balancer && file != nginxFile && hasUnit(ctx, t.Host, unit) && t.wasBalancer(ctx, file):
		default:
			continue
		}
		list = append(list, f)
	}
	return list
}

// wasBalancer reports whether a file that hactl does not recognize is what is left of its own. The
// packages bring a file for HAProxy, and none for Keepalived.
func (t *inspector) wasBalancer(ctx context.Context, file string) bool {
	if file == keepalivedFile && !t.exists(ctx, file) {
		status, _ := t.Host.Services().Status(ctx, "keepalived.service")
		return !status.Started.IsZero()
	}
	return strings.TrimSpace(t.text(ctx, file)) == ""
}

// serviceFiles returns the units whose program is hactl, etcd or kine, and what they need.
func (t *inspector) serviceFiles(ctx context.Context) (list []File) {
	add := func(remedy nodeinfo.Remedy, names ...string) {
		if !slices.ContainsFunc(names, func(name string) bool { return hasUnit(ctx, t.Host, name) }) {
			return
		}
		for _, name := range names {
			list = append(list, File{Path: units.Dir + name, Form: Unit, Mode: 0o644, Remedy: remedy, Readers: names[len(names)-1:]})
		}
	}
	add(nodeinfo.Write, "hactl-certs.service", "hactl-certs.timer")
	reschedule := nodeinfo.Schedule
	if len(cmdline.OfUnit([]byte(t.text(ctx, state.KeylessUnitFile)))) > 0 {
		reschedule = nodeinfo.Write
	}
	add(reschedule, "hactl-snapshots.service", "hactl-snapshots.timer")
	for _, name := range []string{agentUnit, syncUnit, "hactl-node-approver.service"} {
		add(nodeinfo.Write, name)
	}
	if len(list) > 0 {
		list = slices.Insert(list, 0, File{
			Path: units.Program, Form: Program, Mode: 0o755, Remedy: nodeinfo.Write, Readers: []string{agentUnit, syncUnit},
			Optional: !slices.ContainsFunc(list, func(f File) bool { return strings.Contains(t.text(ctx, f.Path), "ExecStart="+units.Program) }),
		})
		add(nodeinfo.Write, updateService, updateTrigger)
	}
	add(nodeinfo.Write, etcdUnit)
	if t.Kine {
		readers := []string{nodefiles.KineUnit}
		list = append(list,
			File{Path: nodefiles.KineSettings, Form: KubeletFlags, Mode: 0o600, Remedy: nodeinfo.Write, Readers: readers},
			File{Path: units.Dir + nodefiles.KineUnit, Form: Unit, Mode: 0o644, Remedy: nodeinfo.Write, Readers: readers})
	}
	return list
}

// manifests returns those of the static pods, and the files of the hardened profile.
func (t *inspector) manifests(ctx context.Context) (list []File) {
	for _, f := range profile.AllFiles() {
		if t.uses(ctx, roster.APIServer, f.Path, t.exists(ctx, f.Path)) {
			list = append(list, File{Path: f.Path, Mode: 0o644, Want: f.Data, Remedy: nodeinfo.Write, Readers: []string{roster.APIServer}})
		}
	}
	for _, component := range t.components() {
		file := manifest(component)
		// The kubelet may run the component from another file, which status reports.
		elsewhere := !t.exists(ctx, file) && nodefiles.CheckManifests(ctx, t.Host, component) != nil
		if !elsewhere && !t.exists(ctx, etcdmember.PodAt(file).BeforeReplacement) {
			list = append(list, File{Path: file, Form: Manifest, Mode: 0o600, Remedy: nodeinfo.Write, Readers: []string{component}})
		}
	}
	return list
}
