package clustertest

import (
	"cmp"
	"slices"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/controlplane/profile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

var changes = commands{
	"node repair":             (*process).repair,
	"node prepare":            (*process).prepare,
	"node configure":          (*process).configure,
	"init":                    (*process).initialize,
	"init phase pod-network":  (*process).installFlannel,
	"node network-policies":   (*process).switchPolicies,
	"node update":             (*process).update,
	"node chart":              (*process).installChart,
	"etcd snapshot schedule":  (*process).schedule,
	"join":                    (*process).join,
	"token create":            (*process).createToken,
	"token delete":            (*process).deleteToken,
	"node drain":              (*process).drain,
	"reset":                   (*process).reset,
	"node wipe":               (*process).wipe,
	"node remove":             (*process).removeMember,
	"etcd remove":             (*process).removeMember,
	"etcd move in":            (*process).moveIn,
	"etcd move out":           (*process).moveOut,
	"etcd upgrade":            (*process).upgradeEtcdHost,
	"etcd init":               (*process).startEtcd,
	"etcd join":               (*process).startEtcd,
	"etcd credentials export": (*process).exportCredentials,
	"etcd snapshot save":      (*process).saveSnapshot,
	"etcd snapshot copy":      (*process).copySnapshot,
	"certs auto":              (*process).scheduleRenewal,
	"lb agent install":        always(func(p *process) { p.m.Disk["agent"] = p.value("--bind-port") }),
	"lb install":              (*process).installBalancer,
	"apply":                   (*process).apply,
	"endpoint set":            (*process).setEndpoint,
	"node refresh":            (*process).refresh,
	"upgrade":                 (*process).upgrade,
	"init phase addon":        always((*process).installAddon),
	"upgrade etcd":            (*process).restart,
	"encryption":              (*process).changeEncryption,
	"certs rotate-ca":         (*process).rotateCA,
	"certs renew":             (*process).restart,
	"certs renew all":         always(func(p *process) { p.m.Expired = false }),
	"node set-address":        (*process).setAddress,
	"datastore migrate":       always((*process).migrate),
	"node reload":             (*process).reload,
	"node adopt-kubelet":      always(func(p *process) { p.m.Kubelet.Packaged = false }),
	"node reboot":             (*process).reboot,
	"node resume":             (*process).resume,
	"node stop":               always((*process).stop),
	"recover":                 (*process).recover,
}

func always(do func(*process)) func(*process) error {
	return func(p *process) error {
		do(p)
		return nil
	}
}

// node returns a Node, or a blank for a host without one.
func (w *World) node(name string) *Node { return cmp.Or(w.Nodes[name], &Node{}) }

func (p *process) migrate() {
	p.Config.Datastore, p.Config.Etcd = nil, config.Etcd{}
	p.Config.Default()
}

func (p *process) mayRestart() error {
	if p.votes(p.m) && p.MayFail() < 1 && !p.has("--allow-outage") {
		return refusal("no other control plane can take over", seeStatus, "to accept that: --allow-outage")
	}
	return nil
}

func (p *process) restart() error {
	if p.m.Broken {
		return faults.CodePreflight.Fault("the container runtime does not answer", nil)
	}
	err := p.mayRestart()
	if err == nil {
		p.disrupt(p.m, 10*time.Second)
	}
	return err
}

func (p *process) refresh() error {
	err := p.restart()
	if err == nil {
		p.node(p.m.Hostname).Outdated = false
		p.node(p.m.Hostname).hasOtherTrust = false
		p.follow()
		p.tuneMember()
	}
	return err
}

func (p *process) beginRollout() error {
	for _, n := range p.Nodes {
		n.Outdated = true
	}
	p.IsSigned = !p.has("--unsigned")
	return p.refresh()
}

func (p *process) apply() error {
	docs, err := kubeadm.LoadShared("standard input", p.stdin)
	if err != nil {
		return err
	}
	to := rollout.Merge(p.Config, &docs.Init.Cluster, docs.Kinds)
	changed, err := rollout.Compare(p.Config, to)
	if p.has("--move-etcd") {
		to.Etcd, changed = docs.Init.Cluster.Etcd, rollout.BesidesEtcd(changed)
		defer p.checkMembers()
	}
	if rollout.WidensPods(p.Config, to) {
		changed = rollout.BesidesPodSubnet(changed)
	}
	if err := cmp.Or(err, rollout.Refuse(changed, false)); err != nil {
		return err
	}
	before, after := *p.Config, *to
	after.Kubelet, after.KubeletKeys, after.KubeProxy = before.Kubelet, before.KubeletKeys, before.KubeProxy
	after.PreviousPorts = before.PreviousPorts
	after.NextPort = before.NextPort
	ofControlPlane, err := rollout.Compare(&before, &after)
	if err != nil {
		return err
	}
	if profile.VerifiesKubelets(p.Config) != profile.VerifiesKubelets(to) {
		for _, n := range p.Nodes {
			n.hasOtherTrust = !n.hasOtherTrust
		}
	}
	p.Config = to
	if len(changed) > 0 && len(ofControlPlane) == 0 && p.MayFail() < 1 {
		p.argv = append(p.argv, "--allow-outage") // no component restarts, so there is none to refuse
	}
	return p.beginRollout()
}

func (p *process) setEndpoint() error {
	to, err := config.ParseHostPort(p.argv[3])
	to.Port = cmp.Or(to.Port, config.DefaultBindPort)
	if to == p.Config.ControlPlaneEndpoint {
		return p.refresh()
	}
	if to.Host == p.Config.ControlPlaneEndpoint.Host {
		p.argv = append(p.argv, "--allow-outage") // no component restarts, so there is none to refuse
	}
	if err := p.mayRestart(); err != nil {
		return err
	}
	for _, name := range []string{to.Host, p.Config.ControlPlaneEndpoint.Host} {
		if err == nil && name != "" && !slices.Contains(p.Config.APIServerSANs, name) {
			p.Config.APIServerSANs = append(p.Config.APIServerSANs, name)
			err = p.beginRollout()
		}
	}
	needsPort := p.Config.LoadBalancer != nil && to.Port != p.Config.ControlPlaneEndpoint.Port
	if err == nil && needsPort && p.Config.NextPort != to.Port {
		p.Config.NextPort = to.Port
		err = p.beginRollout()
	}
	for _, n := range p.Nodes {
		if err != nil || n.controlPlane && n.Outdated {
			p.code = 1
			return err
		}
	}
	p.previous = p.Endpoint()
	before := *p.Config
	p.Config.ControlPlaneEndpoint = to
	p.Config.NextPort = 0
	p.Config.PreviousPorts = p.Config.PortsKeptFrom(&before, config.DefaultBindPort)
	if before.LoadBalancer == nil && p.has("--virtual-ip") {
		p.Config.PreviousPorts = ""
	}
	return p.beginRollout()
}

// checkSkew refuses an API server version that a kubelet or another API server is too far from.
func (w *World) checkSkew(version string) error {
	for name := range w.Nodes {
		m := w.Machines[name]
		if k := m.Kubelet.Running; k != "" && k != version && !kubeletunit.Fits(k, version) {
			return refusal("the kubelet of " + name + " does not fit " + version)
		}
		if m.APIServerVersion == "" {
			continue
		}
		if next, ok := release.Nearest(m.APIServerVersion).Next(); ok && release.Older(next.Minor(), config.Minor(version)) {
			return refusal("the API server of " + name + " is too old for " + version)
		}
	}
	return nil
}

func (p *process) upgrade() error {
	to := p.Config.Version
	if p.has("apply") {
		to = p.argv[3]
	}
	if err := cmp.Or(p.checkSkew(to), p.restart()); err != nil {
		return err
	}
	if p.has("--emulate") {
		p.Config.Emulate(config.Minor(p.Config.Version))
	} else if !p.has("node") {
		p.Config.Emulate("")
	}
	p.Config.SetVersion(to)
	if p.m.Role == nodeinfo.ControlPlane {
		p.m.APIServerVersion, p.m.EmulatedVersion = to, p.Config.Emulated()
	}
	if p.has("--replace-kubelet") {
		return p.replaceKubelet(to)
	}
	return nil
}

func (p *process) replaceKubelet(to string) error {
	if k := p.m.Kubelet; k.Packaged && k.Installed != to {
		return refusal("the package's kubelet is " + k.Installed)
	}
	for name := range p.Nodes {
		if p.Machines[name].EmulatedVersion != "" {
			return refusal("the kubelet would be newer than the API server of " + name)
		}
	}
	p.m.Kubelet.Running, p.m.Kubelet.Installed, p.node(p.m.Hostname).Drained = to, to, false
	return nil
}

func (p *process) reload() error {
	for _, file := range p.argv[5:] {
		if content, staged := p.m.Disk[p.value("--from")+file]; staged {
			p.m.Disk[file] = content
		}
	}
	p.m.Unread = nil
	return p.restart()
}

func (p *process) reboot() error {
	m := p.m
	if m.BootID != p.value("--boot-id") {
		return nil
	}
	m.ResumePending, m.Rebooted = true, false
	if n := p.node(m.Hostname); !p.has("--skip-drain") && !n.Cordoned {
		n.Drained = true
	}
	time.AfterFunc(2*time.Second, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if m.Off {
			return
		}
		for l := range m.links {
			l.cut()
		}
		m.Off, m.holder, m.BootID = true, "", p.newID()
		m.spareLastRun = ""
		p.dropBorrowed(m)
		p.changed(m.Hostname + " goes down")
		p.disrupt(m, time.Minute)
		m.Off, m.Rebooted, m.RebootRequired, m.BootTime = m.StaysOff, true, false, time.Now()
		m.Boots++
		p.Applications.Advance()
	})
	return nil
}

func (p *process) resume() error {
	if p.m.stopped && p.m.previous != nil { // by its new software
		return faults.CodeTimeout.Fault("the Node is not Ready", nil)
	}
	p.m.stopped = false
	p.m.pods.isHeld = false
	if err := p.awaitQuorum(); err != nil {
		return err
	}
	p.settle()
	p.m.ResumePending = false
	p.m.StoppedByRecovery = false
	p.node(p.m.Hostname).Drained = false
	return nil
}
