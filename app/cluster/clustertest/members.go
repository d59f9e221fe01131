package clustertest

import (
	"cmp"
	"encoding/base64"
	"strings"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/lb/vrrp"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases/bootstrap/token"
)

// The secrets of every simulated cluster.
const (
	TokenSecret    = "0123456789secret"
	CertificateKey = "5ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2"
)

// IdentityKey is the file with which a test lets a machine keep its Node.
const IdentityKey = "/etc/kubernetes/node/identity.key"

const (
	flannel   = "flannel"
	seeStatus = "see what is wrong: hactl status"
	etcdCA    = "/etc/kubernetes/pki/etcd/ca.crt"
	etcdCAKey = "/etc/kubernetes/pki/etcd/ca.key"
)

func (p *process) prepare() error {
	if p.has("firewall") {
		return p.openFirewall()
	}
	if p.has("images") || p.has("--dry-run") {
		return nil
	}
	docs, err := kubeadm.Load("standard input", p.stdin)
	if err == nil {
		p.m.prepared = true
		p.m.EtcdVersion, _, _ = strings.Cut(docs.Init.Cluster.NewestEtcdTag(), "-")
	}
	if err == nil && p.value("--role") != "etcd" {
		p.installSoftware()
		if p.has("--replace-kubelet") {
			p.m.Kubelet.Installed = ""
		}
		p.m.Kubelet.Installed = cmp.Or(p.m.Kubelet.Installed, docs.Init.Cluster.Version)
	}
	return err
}

func (p *process) initialize() error {
	docs, err := kubeadm.Load("standard input", p.stdin)
	if err != nil {
		return err
	}
	p.forgetDestroyed()
	switch external := docs.Init.Cluster.Etcd.External; {
	case p.m.Journal == "init":
	case p.hasRouteInRange(docs.Init):
		return faults.CodePreflight.Fault("a range contains a route of this machine", nil)
	case len(p.Members) > 0 && external == nil:
		panic("a second cluster is created on " + p.m.Hostname)
	case docs.Init.Cluster.Datastore != nil: // it counts as an etcd of one member
		p.etcdID = p.newID()
		p.addMember()
	case external != nil && (p.m.Disk[external.KeyFile] == "" || p.MayFail() < 0):
		return refusal("the external etcd cannot be used")
	case external == nil:
		p.etcdID = p.newID()
	}
	p.Config, p.m.Journal, p.founder, p.created = &docs.Init.Cluster, "init", p.m.Addresses[0], time.Now()
	p.Config.LoadBalancer = vrrp.Complete(p.Config.LoadBalancer, nil)
	failover.Add(p.Config)
	p.m.patches = docs.Init.PatchesDir
	if p.Config.WantsEncryption() {
		atrest.Set(p.Config, atrest.Enabled)
	}
	return p.register(docs.Init.Node, nodeinfo.ControlPlane)
}

// forgetDestroyed empties the API of a cluster whose machines have all been reset.
func (w *World) forgetDestroyed() {
	for _, m := range w.Machines {
		if m.Role != nodeinfo.None || w.Config == nil {
			return
		}
	}
	clear(w.Nodes)
	clear(w.Members)
	clear(w.Tokens)
	clear(w.objects)
	w.Policies = Policies{}
	w.change = nil
	w.LabelRecord = ""
	w.previous = ""
}

func (p *process) register(n config.Node, role nodeinfo.Role) error {
	if !p.m.prepared {
		return refusal("the kubelet is not installed")
	}
	m := p.m
	m.Role, m.NodeName, m.CACertHash, m.Unfinished = role, n.Name, p.ca, false
	m.pods.isHeld = false
	m.Address, m.Journal, m.Kubelet.Running = m.Addresses[0], cmp.Or(m.Journal, "join"), m.Kubelet.Installed
	if waiting := p.Nodes[n.Name]; waiting != nil && waiting.vacant {
		waiting.vacant, waiting.controlPlane = false, role == nodeinfo.ControlPlane
	} else if p.Nodes[n.Name] == nil || m.Disk[IdentityKey] == "" {
		p.Nodes[n.Name] = &Node{controlPlane: role == nodeinfo.ControlPlane, Created: time.Now()}
	}
	p.startKubelet(n)
	m.Remembers = Memories{}
	if p.follow(); role == nodeinfo.ControlPlane {
		p.planes[m.Addresses[0]] = true
		m.APIServerVersion = p.Config.Version
		if p.Config.Etcd.External == nil {
			p.addMember()
		}
	}
	return cmp.Or(p.startRenewal(), p.checkSkew(p.Config.Version))
}

func (p *process) addMember() {
	if p.Learner == p.m.Hostname {
		p.Learner = ""
	}
	p.Members[p.m.Hostname] = true
	p.m.behind = nil
	p.shareRecords()
	p.m.Etcd = nodeinfo.Etcd{HasData: true, ClusterID: p.etcdID, Term: 2, Index: 100, StaticPod: p.m.Role == nodeinfo.ControlPlane}
	p.m.Etcd.MemberID = Sum(p.m.Hostname)[:16]
	p.tuneMember()
}

// tuneMember gives a stacked member the flags of the cluster's configuration.
func (p *process) tuneMember() {
	if !p.m.Etcd.StaticPod || p.Config.Etcd.Local == nil {
		return
	}
	p.m.EtcdTuning = map[string]string{}
	for _, arg := range p.Config.Etcd.Local.ExtraArgs {
		p.m.EtcdTuning[arg.Name] = arg.Value
	}
}

func (p *process) join() error {
	docs, err := kubeadm.Load("standard input", p.stdin)
	if err != nil {
		return err
	}
	j := docs.Join
	p.m.patches = j.PatchesDir
	id, _, _ := config.SplitToken(j.Discovery.TLSBootstrapToken)
	trusted := p.m.Disk[j.Discovery.File.Kubeconfig]
	switch {
	case id == "" && j.ControlPlane == nil && strings.Contains(trusted, "https://"): // with a loan
		if p.Nodes[j.Node.Name] != nil && !p.Nodes[j.Node.Name].vacant && p.m.Disk[IdentityKey] == "" {
			return refusal("another machine has this name")
		}
		return p.register(j.Node, nodeinfo.Worker)
	case p.Tokens[id] == "" || !strings.Contains(trusted, base64.StdEncoding.EncodeToString([]byte(p.ca))):
		return refusal("the token or the CA is wrong")
	case p.Nodes[j.Node.Name] != nil && !p.Nodes[j.Node.Name].vacant && p.m.Role == nodeinfo.None:
		return refusal("another machine has this name")
	case j.ControlPlane == nil:
		return p.register(j.Node, nodeinfo.Worker)
	case j.ControlPlane.CertificateKey != CertificateKey || p.Config.ControlPlaneEndpoint.IsZero() || !p.admitsPlane():
		return refusal("no control plane can join", seeStatus)
	}
	if err := p.halfway(); err != nil {
		p.m.Role, p.m.NodeName = nodeinfo.ControlPlane, j.Node.Name
		p.m.Journal, p.m.Unfinished = "join", true
		return err
	}
	if err := p.register(j.Node, nodeinfo.ControlPlane); err != nil {
		return err
	}
	p.followSnapshots(j.SkipPhases)
	return nil
}

func (p *process) createToken() error {
	id := p.newID()
	created := token.Created{Shown: token.Shown{Token: id + "." + TokenSecret}}
	if p.has("--control-plane") {
		created.CertificateKey = CertificateKey
	}
	p.Tokens[id], p.result = p.value("--description"), encode(created)
	return nil
}

func (p *process) deleteToken() (err error) {
	for _, id := range p.argv[3:] {
		if _, exists := p.Tokens[id]; !exists {
			err = faults.CodeFailed.Fault("the cluster has no bootstrap token with the ID "+id, nil)
		}
		delete(p.Tokens, id)
	}
	return err
}

func (p *process) reset() error {
	m := p.m
	if n := p.Nodes[m.Hostname]; n != nil && !n.unschedulable() && !p.has("--force") {
		panic(m.Hostname + " is reset with its pods")
	}
	if err := p.halfway(); err != nil {
		m.resetting = m.Role != nodeinfo.None
		return err
	}
	if p.has("--force") {
		delete(m.Disk, state.RemovalFile)
	}
	m.resetting = false
	m.restoring = ""
	m.HasTraces = false
	m.Remembers = Memories{}
	if p.votes(m) && !p.has("--skip-phases=remove-etcd-member") {
		delete(p.Members, m.Hostname)
	}
	m.Role, m.CACertHash, m.Journal, m.APIServerVersion, m.Kubelet.Running = nodeinfo.None, "", "", "", ""
	m.Kubelet.Server, m.Cluster, m.Unfinished, m.MemberDown = "", nodeinfo.Cluster{}, false, false
	m.Address, m.EtcdTuning, m.LoadBalancer = "", nil, nodeinfo.LoadBalancer{}
	m.Etcd, m.stopped, m.ResumePending, m.Snapshots = nodeinfo.Etcd{}, false, false, nil
	m.StoppedByRecovery = false
	m.Renewal = nil
	m.removeTimer(defaults.Renewal)
	m.removeTimer(defaults.Snapshots)
	if p.Config == nil || p.Config.Etcd.External == nil { // whose credentials stay
		p.remove("/etc/kubernetes/pki")
	}
	return nil
}

// hostOfMember returns the host whose member has that name. Where that is not the host's own name,
// etcd does not know the host's.
func (w *World) hostOfMember(name string) string {
	for host, m := range w.Machines {
		if m.MemberName == name {
			return host
		}
	}
	if m := w.Machines[name]; m != nil && m.MemberName != "" && w.Nodes[name] == nil {
		return ""
	}
	return name
}

func (p *process) removeMember() error {
	switch name := p.hostOfMember(p.argv[3]); {
	case p.split() != nil:
		return refusal("members of another etcd cluster answer")
	case p.has("etcd") && !p.Members[name]:
		return nil
	case p.Nodes[name] == nil && !p.Members[name]:
		return faults.CodeUsage.Fault("found no node named "+name, nil)
	case name == p.m.Hostname || !p.m.runs():
		return refusal("cannot remove " + name + " from here")
	case p.Machines[name].runs() && !p.has("--force"):
		return refusal(name + " is alive")
	default:
		delete(p.Nodes, name)
		delete(p.Members, name)
		return nil
	}
}

func (p *process) startEtcd() error {
	if p.has("init") && p.m.Role == nodeinfo.None {
		p.etcdID = p.newID()
		p.m.Disk[etcdCA], p.m.Disk[etcdCAKey] = "CA "+p.etcdID, "key"
	} else if p.m.Disk[etcdCAKey] == "" || !p.allVote() {
		return refusal("this host cannot join etcd", seeStatus)
	}
	p.m.EtcdTuning = map[string]string{}
	for _, arg := range p.values("--etcd-arg") {
		name, value, _ := strings.Cut(arg, "=")
		p.m.EtcdTuning[name] = value
	}
	p.m.NodeName, p.m.Address = p.m.Hostname, p.m.Addresses[0]
	p.m.Role, p.m.Disk["/etc/systemd/system/hactl-etcd.service"] = nodeinfo.EtcdHost, "unit"
	p.addMember()
	return nil
}

func (p *process) exportCredentials() error {
	dir, disk := p.value("--directory"), p.m.Disk
	if disk[dir+"etcd/ca.crt"] != "" {
		return refusal(dir + " exists")
	}
	disk[dir+"etcd/ca.crt"] = disk[etcdCA]
	disk[dir+"apiserver-etcd-client.crt"], disk[dir+"apiserver-etcd-client.key"] = "certificate", "key"
	return nil
}

// installBalancer keeps its arguments in a file with the name of the program.
func (p *process) installBalancer() error {
	file, content := p.argv[3], strings.TrimSuffix(p.line(), " --dry-run")
	if !p.has("--dry-run") {
		p.m.Disk[file] = content
		p.startBalancer()
	} else if p.m.Disk[file] != content {
		p.result = encode(map[string]report.DryRun{"dryRun": {Machine: []report.MachineChange{{Action: "write", Target: file}}}})
	}
	return nil
}
