package clustertest

import (
	"cmp"
	"encoding/json"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases/controlplane/drift"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/upgrade"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// Files of a machine with which a test sets what a command prints.
const (
	ChangesFile    = "changes"
	DiffFile       = "diff"
	LogFile        = "log"
	KubeconfigFile = "kubeconfig"
	VersionFile    = "version"
)

var queries = commands{
	"certs rotate-ca --status": (*process).reportRotation,
	"encryption status":        (*process).reportRotation,
	"node support": func(p *process) error {
		p.result = encode(p.m.Support)
		return nil
	},
	"check start":       (*process).startCheck,
	"check pod-network": (*process).awaitNetwork,
	"check probe":       (*process).probe,
	"check finish":      func(*process) error { return nil },
	// Images are nothing that a plan depends on.
	"config images pull":    (*process).pullImages,
	"etcd inventory":        (*process).inventory,
	"etcd snapshot list":    (*process).listSnapshots,
	"etcd snapshot inspect": (*process).openSnapshot,
	"etcd snapshot get":     (*process).getObjects,
	"etcd snapshot verify":  (*process).openSnapshot,
	"etcd move check":       func(*process) error { return nil },
	"node await-workloads":  (*process).awaitWorkloads,
	"node remember":         func(*process) error { return nil },
	"node changes": func(p *process) error {
		p.result = cmp.Or(p.m.Disk[ChangesFile], "{}")
		return nil
	},
	"node facts":   (*process).facts,
	"status":       (*process).status,
	"upgrade plan": (*process).upgradePlan,
	"etcd status": func(p *process) error {
		p.result = encode(p.seenEtcd())
		return nil
	},
	"config print cluster": func(p *process) error {
		text, err := rollout.Documents(p.Config)
		p.result = encode(map[string]string{"config": string(text)})
		return err
	},
	"diff": func(p *process) error {
		if p.has("--adopt") || p.has("--drop") {
			p.record()
			delete(p.m.Disk, DiffFile)
		}
		if diff := p.m.Disk[DiffFile]; diff != "" {
			p.result, p.code = encode(map[string][]drift.Item{"differences": {{Name: "kube-apiserver.yaml", Diff: diff}}}), 1
		}
		return nil
	},
	"kubeconfig user": func(p *process) error {
		p.result = encode(map[string]string{"kubeconfig": p.m.Disk[KubeconfigFile]})
		return nil
	},
}

func (p *process) facts() error {
	f := p.m.Facts
	f.Time, f.Files, f.EtcdCACertHash = time.Now().Add(p.m.ClockAhead), map[string]string{}, p.m.Disk[etcdCA]
	for _, name := range p.argv[3:] {
		if content, exists := p.m.Disk[name]; exists {
			f.Files[name] = Sum(content)
		}
	}
	p.addPolicyFacts(f.Files)
	if p.m.pods.isHeld {
		f.Kubelet.Running = ""
	}
	if f.Role == nodeinfo.EtcdHost {
		f.Etcd.Installed, f.EtcdClients = p.m.EtcdVersion, p.etcdClients()
	}
	_ = json.Unmarshal([]byte(p.m.Disk[nodeinfo.MovesFile]), &f.Moves) // mostly there is none
	f.Defaults = p.m.defaults()
	f.Held = p.m.holder != ""
	p.addKubeVIPFacts(&f)
	p.addRecoveryFacts(&f)
	p.addLeavingFacts(&f)
	f.EtcdStalled = p.stalledPeers(p.m)
	if !p.has("--software") {
		f.Software = nil
	}
	if !p.has("--diagnose") {
		f.Damage, f.Shared = nil, nil
	}
	if p.has("--etcd-data") && f.Etcd.HasData && !p.sideOf(p.m).Quorum {
		f.Etcd.Extent = p.extent()
	}
	if !p.has("--etcd-log") {
		f.Etcd.Term, f.Etcd.Index = 0, 0
	} else {
		p.addMembership(&f.Etcd)
	}
	if p.m.Lie != nil {
		var own nodeinfo.Facts // without the machine's lists and maps
		_ = json.Unmarshal([]byte(encode(f)), &own)
		p.m.Lie(&own)
		f = own
	}
	p.result = encode(f)
	return nil
}

func (w *World) etcd() health.Etcd {
	e := health.Etcd{Voters: len(w.Members), MayFail: w.MayFail(), External: w.Config == nil || w.Config.Etcd.External != nil}
	if s := w.split(); s != nil {
		return health.Etcd{Error: s.What(), Split: s, External: e.External}
	}
	for _, name := range slices.Sorted(maps.Keys(w.Members)) {
		m := health.Member{Name: cmp.Or(w.Machines[name].MemberName, name), Role: "follower", Address: w.Machines[name].Addresses[0]}
		if w.Machines[name].Role == nodeinfo.EtcdHost {
			m.Version = w.Machines[name].EtcdVersion
		} else {
			m.Version, _, _ = strings.Cut(w.Config.EtcdTag(), "-")
		}
		if !w.votes(w.Machines[name]) {
			m.Role, m.Error = "", "no answer"
		}
		e.Members = append(e.Members, m)
	}
	if w.Learner != "" {
		e.Members = append(e.Members, health.Member{Name: w.Learner, Role: health.Learner, Address: w.Machines[w.Learner].Addresses[0]})
	}
	return e
}

func (p *process) status() error {
	r := &health.Report{At: time.Now(), Node: p.m.Hostname, Etcd: p.seenEtcd()}
	if url := p.m.Cluster.Server; url != "" {
		r.APIServers.Items = []health.APIServer{{URL: url, State: health.OK}}
		if !p.Leads(url) {
			r.APIServers.Items[0].State, p.code = health.Refused, 1
			if p.Drops {
				r.APIServers.Items[0].State = health.Timeout
			}
			if p.Borrowed {
				r.APIServers.Items[0].State = health.NotReady
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(p.Tokens)) {
		r.Tokens.Items = append(r.Tokens.Items, health.Token{ID: id, Description: p.Tokens[id]})
	}
	var outdated []string
	p.Applications.NodesListed += len(p.Nodes)
	for _, name := range slices.Sorted(maps.Keys(p.Nodes)) {
		m := p.Machines[name]
		isReady := p.isReady(m)
		n := health.Node{Name: name, Ready: isReady, Version: m.Kubelet.Running, Address: m.Addresses[0]}
		if !isReady {
			n.Reason = p.whyUnready(m)
			p.code = 1
		}
		n.Cordoned, n.Volumes = p.Nodes[name].unschedulable(), p.Nodes[name].Volumes
		n.Drained, n.Suspect = p.Nodes[name].Drained, p.Nodes[name].Annotations[state.SuspectAnnotation] != ""
		n.Zone = p.Nodes[name].Labels[corev1.LabelTopologyZone]
		if p.Nodes[name].controlPlane {
			server := health.APIServer{Name: name, URL: "https://" + net.JoinHostPort(n.Address, "6443"), State: health.Timeout}
			if p.serves(p.answersAt(n.Address)) {
				server.State = health.OK
			}
			n.Roles, r.APIServers.Items = []string{"control-plane"}, append(r.APIServers.Items, server)
		}
		if p.Nodes[name].Outdated {
			outdated = append(outdated, name)
			r.Rollout = &health.Rollout{Remaining: outdated, Server: p.previous}
		}
		r.Nodes.Items = append(r.Nodes.Items, n)
	}
	if p.Slow && !p.has("--timeout") {
		r.Nodes, r.Incomplete, p.code = health.Nodes{Error: "no answer within 2s"}, true, 1
	}
	byEndpoint := p.m.Cluster.Server != "" && p.Leads(p.m.Cluster.Server) && slices.ContainsFunc(slices.Collect(maps.Values(p.Machines)), p.serves)
	if !p.serves(p.m) && !byEndpoint {
		r.Nodes, p.code = health.Nodes{Error: "the API does not answer"}, 1
	}
	status := health.Status{Report: r, Rotation: p.Rotation(), Awaited: p.awaited()}
	status.NodeDNS = p.NodeDNS
	status.Snapshots = p.snapshotState()
	status.Origin = p.origin()
	status.ServiceRangesChanged = p.ServiceRangesChanged
	p.addPolicyStatus(&status)
	p.addKubeVIPStatus(&status)
	p.judge(&status)
	if p.serves(p.m) && (!p.has("--skip-diff") || p.has("--diagnose-objects")) {
		status.Explain(p.Damage, "hactl node repair")
	}
	p.result = encode(status)
	return nil
}

func (w *World) isReady(m *Machine) bool {
	return m.runs() && !m.pods.isHeld && !m.Broken && len(w.objects) > 0
}

// watchNodes is kubectl wait for Nodes that are to become Ready.
func (p *process) watchNodes() bool {
	isLate := func(word string) bool {
		name, isNode := strings.CutPrefix(word, "node/")
		return isNode && p.Nodes[name] != nil && !p.isReady(p.Machines[name])
	}
	left, _ := time.ParseDuration(p.value("--timeout"))
	for ; left > 0 && slices.ContainsFunc(p.argv, isLate); left -= time.Second {
		p.sleep(time.Second)
	}
	return left > 0
}

func (p *process) whyUnready(m *Machine) string {
	if m.runs() && !m.pods.isHeld && !m.Broken {
		return "NetworkPluginNotReady"
	}
	return "the kubelet is silent"
}

// judge adds the real findings for the parts of a report that are simulated, and then those of the test.
func (p *process) judge(s *health.Status) {
	simulated := []faults.Symptom{
		faults.MachineDown, faults.MemberDown, faults.MemberLearns, faults.EndpointDown, faults.KubeVIPFailing, faults.KubeVIPMissing,
	}
	s.Findings = slices.DeleteFunc(health.Judge(s.Report), func(f faults.Finding) bool { return !slices.Contains(simulated, f.Code) })
	if p.Diagnosis != nil && p.has("--diagnose-objects") {
		p.Diagnosis(s)
	}
	if len(s.Findings) > 0 {
		p.code = 1
	}
	s.Healthy = p.code == 0
}

// upgradePlan has a hop for each minor version, with a round for etcd where its minor changes.
func (p *process) upgradePlan() error {
	var plan upgrade.Plan
	now, target := p.Config.Version, p.argv[3]
	stops := []string{target}
	behind := func(m *Machine) bool { return m.APIServerVersion != "" && m.APIServerVersion != target }
	if p.Config.Emulated() == "" && !slices.ContainsFunc(slices.Collect(maps.Values(p.Machines)), behind) {
		stops = nil // kubelets alone make no path
	}
	for _, r := range slices.Backward(release.All()) {
		if release.Older(config.Minor(now), r.Minor()) && release.Older(r.Minor(), config.Minor(target)) {
			stops = slices.Insert(stops, 0, r.Version)
		}
	}
	if release.Older(config.Minor(now), config.Minor(target)) {
		stops = slices.Insert(stops, 0, now)
	}
	for _, version := range stops {
		hop := upgrade.Hop{Version: version}
		if release.Nearest(now).Etcd[:3] < release.Nearest(version).Etcd[:3] {
			hop.EtcdRounds = 1
		}
		plan.Path, now = append(plan.Path, hop), version
	}
	p.result = encode(plan)
	return nil
}

// Ask returns the result of a command of hactl that changes nothing, in JSON, or else its error.
func (w *World) Ask(host string, args ...string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := &process{World: w, m: w.Machines[host], argv: append([]string{"hactl"}, args...)}
	if err := p.find(queries)(p); err != nil {
		return err.Error()
	}
	return p.result
}
