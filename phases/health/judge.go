package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/certs/nodecerts"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/report"
)

const (
	// soonLeaf and soonCA are how long before its expiry a certificate needs
	// attention. A certificate with a short validity needs it in the last tenth
	// of that time.
	soonLeaf = 30 * 24 * time.Hour
	soonCA   = 180 * 24 * time.Hour
	// muchSkew is how far clocks may differ, in seconds. Certificates are
	// backdated by five minutes. etcd warns of one second (v3.7,
	// rafthttp/probing_status.go), less than a Date header can show.
	muchSkew = 5
	// muchLag is how many raft entries a member may be behind.
	muchLag = 1000
	// muchQuota is the part of its quota, in percent, that a database may have. One of
	// muchSize bytes may be free by the part muchFree: the next writes use that space.
	muchQuota = 80
	muchSize  = 100e6
	muchFree  = 50
)

// Judge returns what needs attention, the most urgent first. The list is empty,
// not nil, if nothing does.
func Judge(r *Report) []faults.Finding {
	if s := r.Etcd.Split; s != nil { // what the API says is only one side's view, and its advice would work against the other
		finding := faults.Finding{Code: split.Symptom, What: s.What(), Why: s.Error()}.With(s.OnNodes()...)
		return slices.Concat([]faults.Finding{finding}, r.expiries(), r.Services.Findings())
	}
	list := slices.Concat(r.etcd(), r.Datastore.findings(), r.unlisted(), r.machines(), r.planes(), r.endpointProblems(),
		r.kubeVIPProblems(), r.workloadProblems(), r.expiries(), r.renewal(), r.snapshots(), r.Services.Findings(), r.clocks(), r.versions(), r.joins)
	if list == nil {
		return []faults.Finding{}
	}
	return r.afterKubeVIP(list)
}

// workloadProblems leaves a pending request to the cluster's approver, which knows why it waits.
func (r *Report) workloadProblems() []faults.Finding {
	return slices.DeleteFunc(slices.Clone(r.workloads), func(f faults.Finding) bool {
		same := func(other faults.Finding) bool { return other.Code == f.Code && other.Node == f.Node }
		return f.Code == faults.ServingCertPending && slices.ContainsFunc(r.joins, same)
	})
}

// etcd judges the etcd cluster as a whole.
func (r *Report) etcd() []faults.Finding {
	e := &r.Etcd
	var list []faults.Finding
	add := func(code faults.Symptom, what string, fix ...faults.Action) {
		list = append(list, faults.Finding{Code: code, What: what}.With(fix...))
	}
	switch {
	case e.Error != "":
		list = append(list, faults.Finding{Code: faults.DatastoreDown, What: "etcd cannot be reached: " + e.Error}.With(
			faults.Here.Look("on this node", "crictl ps -a --name etcd"),
			faults.Here.Look("then its log", "crictl logs CONTAINER")))
	case e.Voters == 0:
		return nil
	case e.MayFail < 0:
		add(faults.NoQuorum,
			fmt.Sprintf("etcd has no quorum: %d of %d voting members answer, %d are needed; nothing can be written", e.Answering, e.Voters, e.Quorum),
			faults.Say("bring back the members that do not answer, or their machines: "+silent(e.Members)),
			faults.Here.Run("if they are lost, on the machine of the member with the latest data", "hactl recover"))
	case !slices.ContainsFunc(e.Members, func(m Member) bool { return m.Role == Leader }):
		add(faults.NoQuorum, "etcd has no leader",
			faults.Here.Look("wait a few seconds and check again; then see the members' logs", "crictl ps -a --name etcd"))
	}
	list = append(list, e.LinkFindings()...)
	for _, m := range e.Members {
		list = append(list, r.member(m)...)
	}
	if what, fix := e.space(); what != "" {
		add(faults.DatabaseLarge, what, fix...)
	}
	if e.Voters == 2 && e.MayFail >= 0 {
		add(faults.TwoMembers, "with two voting members, the failure of either stops etcd, which is worse than a single member",
			faults.Here.Run("add a third control plane; for its join command", "hactl token create --control-plane"))
	}
	return list
}

// member judges one member.
func (r *Report) member(m Member) (list []faults.Finding) {
	add := func(code faults.Symptom, what string, fix ...faults.Action) {
		list = append(list, faults.Finding{Code: code, Node: m.Name, What: what}.With(fix...))
	}
	name := "etcd member " + m.Title()
	for _, a := range m.Alarms {
		add(faults.MemberAlarm, name+" raises the alarm "+a, alarmFix(a, m))
	}
	switch {
	case m.Error != "" && r.Etcd.External && m.Role != Learner && !r.hasNode(m):
		// A member on a node is reported with the node.
		add(faults.MemberDown, fmt.Sprintf("etcd host %s does not answer", m.Title()),
			faults.RunOn(r.Etcd.firstAnswering(), "bring the machine back, or its etcd; on another etcd host", "hactl etcd status"),
			faults.AnyEtcdHost.Run("if the machine is gone for good, on another etcd host", "hactl etcd remove "+m.Title()).
				GivingUp(m.Title()))
	case m.Role == Learner:
		add(faults.MemberLearns, name+" has no vote yet: its node has not finished joining",
			faults.Say("wait for the join to end, or run it again"),
			faults.RemoveLost("if the join was abandoned", m.Title()))
	case m.Lag > muchLag:
		add(faults.MemberLags, fmt.Sprintf("%s is %d entries behind the leader", name, m.Lag),
			faults.Say("check the disk and the network of "+m.Title()))
	case !r.Etcd.External && len(r.Nodes.Items) > 0 && !r.hasNode(m):
		add(faults.MemberStray, name+" does not belong to a node of the cluster",
			faults.RunOn(m.Title(), "if only its Node was deleted, on its machine", restoreNode),
			faults.RemoveLost("if its machine is gone for good", m.Title()),
			faults.Here.Run("if etcd is moving to or from etcd hosts, finish that", "hactl etcd move --help"))
	}
	return list
}

// AlarmFix says what to do about a member's alarm: to free space, or else to replace
// the member. No API server can compact an etcd without space, because
// it writes a key before it does so (kubernetes v1.37,
// staging/src/k8s.io/apiserver/pkg/storage/etcd3/compact.go).
func AlarmFix(alarm string, m Member) []string { return []string{alarmFix(alarm, m).String()} }

func alarmFix(alarm string, m Member) faults.Action {
	if alarm == etcd.NoSpace {
		return faults.Here.Run("free space on all members and disarm the alarm", "hactl etcd alarm disarm")
	}
	return faults.RunOn(m.Title(), "give the member new data, on its machine", "hactl etcd member replace "+m.Title())
}

// Space returns what is wrong with the size of the largest database, and how to fix it;
// "" if nothing is. An alarm says it better.
func (e *Etcd) Space() (what string, fix []string) {
	what, actions := e.space()
	return what, faults.Fixes(actions).Texts()
}

func (e *Etcd) space() (what string, fix []faults.Action) {
	var m Member
	for _, other := range e.Members {
		if len(other.Alarms) > 0 {
			return "", nil
		}
		if other.Size > m.Size {
			m = other
		}
	}
	defrag := faults.Here.Run("give free space back", "hactl etcd defrag")
	switch {
	case m.Quota > 0 && m.Size*100 > m.Quota*muchQuota:
		return fmt.Sprintf("the database of etcd member %s has reached %s of its quota of %s; a full one accepts no writes",
				m.Title(), percent(m.Size, m.Quota), report.Size(m.Quota)),
			[]faults.Action{
				defrag, faults.Say("if that is not enough, delete what is not needed, or raise --quota-backend-bytes of every member"),
			}
	case m.Size > muchSize && (m.Size-m.InUse)*100 > m.Size*muchFree:
		return fmt.Sprintf("%s of the database of etcd member %s is free, of %s", percent(m.Size-m.InUse, m.Size), m.Title(), report.Size(m.Size)),
			[]faults.Action{defrag}
	}
	return "", nil
}

func (r *Report) hasNode(m Member) bool {
	return slices.ContainsFunc(r.Nodes.Items, func(n Node) bool { return runsOn(m, n) })
}

// runsOn says whether the member runs on the node.
func runsOn(m Member, n Node) bool {
	return m.Name == n.Name || m.Address != "" && m.Address == n.Address
}

// firstAnswering names a member that answers, "" if none does.
func (e *Etcd) firstAnswering() string {
	for _, m := range e.Members {
		if m.Error == "" {
			return m.Title()
		}
	}
	return ""
}

// silent lists the names of the voting members that do not answer.
func silent(members []Member) string {
	var names []string
	for _, m := range members {
		if m.Error != "" && m.Role != Learner {
			names = append(names, m.Title())
		}
	}
	return strings.Join(names, ", ")
}

// unlisted says why the nodes cannot be listed.
func (r *Report) unlisted() []faults.Finding {
	if r.Nodes.Error == "" {
		return nil
	}
	fix := []faults.Action{
		faults.Here.Look("check whether the API server of this node runs", "crictl ps -a --name kube-apiserver").
			Then("and whether etcd has a quorum (see above)"),
	}
	f := faults.Finding{Code: faults.APIDown, What: "the nodes cannot be listed: " + r.Nodes.Error}
	if r.Nodes.Forbidden {
		f.Code = faults.APIForbidden
		fix = []faults.Action{faults.Here.Run("the API works, but refuses this user; if that is an administrator, restore the binding",
			"hactl node repair")}
	}
	return []faults.Finding{f.With(fix...)}
}

// endpointProblems judges the control-plane endpoint.
func (r *Report) endpointProblems() []faults.Finding {
	s := r.probedEndpoint()
	if s.State == "" || s.State == OK {
		return nil
	}
	f := endpointDown(s)
	if blamed, is := r.blameKubeVIP(f, s); is {
		return []faults.Finding{blamed}
	}
	fix := faults.Say(endpointFix(s))
	if fix.Text == "" {
		fix = faults.Here.Look("query it", "curl -k "+s.URL+"/readyz?verbose")
	}
	f = f.With(fix)
	if s.State == Timeout || s.State == Unreachable { // no picture shows the address of a host that has left
		f = f.With(faults.Say("if the host that had its address is gone, " + survival.LostEndpointFix))
	}
	return []faults.Finding{f}
}

func endpointDown(s APIServer) faults.Finding {
	return faults.Finding{Code: faults.EndpointDown, What: fmt.Sprintf("the control-plane endpoint %s: %s", s.URL, s.State)}
}

// endpointFix returns "" if the state does not show the cause.
func endpointFix(s APIServer) string {
	at := strings.TrimPrefix(s.URL, "https://")
	switch s.State {
	case Refused:
		return "start the load balancer, or make it listen at " + at
	case Timeout:
		return "check whether " + at + " can be reached from this node, and whether a firewall drops the packets"
	case Closed:
		return "the load balancer has no healthy API server: check its health checks and its list of servers"
	case OtherCA:
		return "configure the load balancer to pass TCP through to this cluster's API servers; it must neither terminate TLS nor lead to another cluster"
	case OtherName:
		return "the API servers' certificates lack this name: add it to apiServer.certSANs and renew apiserver.crt on each control plane"
	case OutOfDate:
		return "compare the clocks (timedatectl) and the expiry of apiserver.crt on the control planes"
	}
	return ""
}

// expiries judges the certificates of this node.
func (r *Report) expiries() []faults.Finding {
	var list []faults.Finding
	for _, c := range r.Certificates.Items {
		if code, what := r.expiry(c); what != "" {
			list = append(list, faults.Finding{Code: code, What: what, Node: r.Node, Thing: c.Path}.With(c.RenewalActions()...))
		}
	}
	return list
}

func (r *Report) expiry(c nodecerts.Certificate) (_ faults.Symptom, what string) {
	if c.Error != "" {
		return faults.CertUnusable, c.Path + " cannot be used: " + c.Error
	}
	if wrong := c.Validity(r.At); wrong != "" {
		return faults.CertUnusable, c.Path + " " + wrong
	}
	soon := soonLeaf
	if c.Authority {
		soon = soonCA
	}
	if left := c.Expires.Sub(r.At); left < min(soon, c.Expires.Sub(*c.Begins)/10) {
		return faults.CertExpiring, fmt.Sprintf("%s expires in %s, at %s", c.Path, span(left), c.Expires.Format(time.RFC3339))
	}
	return "", ""
}

// clocks judges the clock that differs most from this node's.
func (r *Report) clocks() []faults.Finding {
	var worst APIServer
	most := 0
	for _, s := range r.APIServers.Items {
		if s.SkewSeconds != nil {
			if skew := max(*s.SkewSeconds, -*s.SkewSeconds); skew > most {
				worst, most = s, skew
			}
		}
	}
	if most <= muchSkew {
		return nil
	}
	return []faults.Finding{faults.Finding{
		Code: faults.ClockSkew,
		What: fmt.Sprintf("the clock of %s is %d s from this node's: certificates and tokens are checked by both clocks", worst.Title(), most),
	}.With(
		faults.EachControlPlane.Run("synchronize all nodes with the same time servers; on both", "timedatectl"))}
}

// versions reports an upgrade that is under way.
func (r *Report) versions() []faults.Finding {
	nodes := map[string][]string{}
	for _, s := range r.APIServers.Items {
		if s.Version != "" {
			nodes[s.Version] = append(nodes[s.Version], s.Name)
		}
	}
	if len(nodes) < 2 {
		return nil
	}
	var list []string
	for _, v := range slices.Sorted(maps.Keys(nodes)) {
		list = append(list, v+" on "+strings.Join(nodes[v], ", "))
	}
	return []faults.Finding{faults.Finding{
		Code: faults.VersionSkew, What: "the API servers have different versions: " + strings.Join(list, "; "),
	}.With(
		faults.EachControlPlane.Run("complete the upgrade, on one control plane after the other", "hactl upgrade node"))}
}

// Advice returns a hint about the number of members that needs no attention now,
// "" if there is none.
func (e *Etcd) Advice() string {
	if e.Voters > 2 && e.Voters%2 == 0 {
		return fmt.Sprintf("%d voting members tolerate no more failures than %d: one more would make it %d",
			e.Voters, e.Voters-1, e.Tolerance+1)
	}
	return ""
}

// SlowDisks names the members whose disks are too slow for etcd.
func (e *Etcd) SlowDisks() (list []string) {
	for _, m := range e.Members {
		if m.SyncSeconds > disk.Slow.Seconds() {
			device := ""
			if m.Device != "" {
				device = " (" + m.Device + ")"
			}
			list = append(list, fmt.Sprintf("on the disk of etcd member %s%s, fsync takes %s, and etcd wants less than %s. A busy machine also causes this; if it is idle, use a local SSD",
				m.Title(), device, milliseconds(m.SyncSeconds), disk.Slow))
		}
	}
	return list
}

func milliseconds(seconds float64) string { return fmt.Sprintf("%.0fms", seconds*1000) }

// span formats a length of time for people: "364d", "5h", "12m".
func span(d time.Duration) string {
	switch {
	case d >= 48*time.Hour:
		return fmt.Sprintf("%dd", int(d.Hours()/24))
	case d >= 2*time.Hour:
		return fmt.Sprintf("%dh", int(d.Hours()))
	}
	return fmt.Sprintf("%dm", int(d.Minutes()))
}
