package plan

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/lb/kubevip"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

const (
	bootstrapConf = config.KubernetesDir + "/bootstrap-kubelet.conf"
	hasCA         = "it has the CA's certificate"
)

// renewer plans hactl cluster renew.
type renewer struct{ *builder }

// Renew returns the plan that renews all certificates, or one CA as hactl certs renew names it.
// It needs no API, because expired certificates take that down.
func Renew(s *spec.Spec, state *view.State, o Options, name string) (*step.Plan, error) {
	return build(s, state, o, view.Rescue, func(b *builder) {
		r := &renewer{b}
		r.plan(name)
	})
}

func (r *renewer) plan(name string) {
	if members := MembersOf(r.Spec, r.State); name == "all" && members.AwaitsRecovery() {
		r.renewForRecovery(members)
		return
	}
	r.checkOneEtcd()
	r.skipSilent()
	switch planes := r.joined(spec.ControlPlane); {
	case len(planes) == 0:
		r.failUnavailable()
	case name == "all":
		r.setLead(planes[0])
		r.renewAll()
	default:
		r.renewCA(name)
	}
	r.prove()
}

// renewForRecovery renews what a recovery needs, and waits for no API. A host that is stopped stays so.
func (r *renewer) renewForRecovery(members Members) {
	hosts := r.inService(spec.Etcd, spec.ControlPlane)
	if r.memberRole() == spec.Etcd && !members.couldHaveQuorum() { // a running control plane would wait for its API server
		hosts = where(hosts, func(h spec.Host) bool { return h.Role == spec.Etcd || r.Facts(h).ResumePending })
	}
	run := members.Unfinished()
	switch {
	case len(hosts) == 0 && run == nil:
		r.failUnavailable()
		return
	case len(hosts) == 0:
		r.fail(members.Refusal())
		return
	case run == nil:
		r.checkOneEtcd()
		r.skip("etcd has no quorum", "no answer from "+report.Names(members.silent(), report.Most),
			members.withLost(recoverCommand, nil).String())
	default:
		r.caveat(titleOf(run.Kind) + " is still open; " + members.finish(run).String())
	}
	r.renewOn(hosts)
	r.caveat("afterwards, to renew what has to wait for the API: hactl cluster renew all")
}

func (r *renewer) renewOn(hosts []spec.Host) {
	r.add(step.Stage{Name: "renew", Pace: step.Serial}, tasks(hosts, "it has certificates", func(h spec.Host) []step.Step {
		renew := hactl(h, "certs", "renew", "all").does(step.RestartsServices)
		if r.Facts(h).ResumePending {
			renew = renew.Muting(nodeinfo.WarnKubeletDown)
		}
		if h.Role == spec.Etcd {
			return []step.Step{renew}
		}
		return append(r.etcdClientCredentials(h), renew)
	})...)
}

func (r *renewer) renewAll() {
	r.noteKubeVIPRestarts()
	r.renewOn(r.inService(spec.Etcd, spec.ControlPlane))
	missing := func(h spec.Host) bool { return r.Facts(h) == nil || !r.Facts(h).Serves() }
	if !slices.ContainsFunc(r.Spec.Present(spec.Etcd, spec.ControlPlane), missing) {
		r.awaitControlPlane(r.lead)
	}
	r.readmitWorkers()
}

// readmitWorkers lends each expired kubelet a short-lived certificate, with which it requests its
// own. Another join would do that too, but replace the kubelet's settings.
func (r *renewer) readmitWorkers() {
	expired := where(r.joined(spec.Worker), func(h spec.Host) bool { return r.Facts(h).Kubelet.Expired && !h.Absent })
	stage := step.Stage{Name: "renew kubelets", Pace: step.Parallel}
	r.add(stage, tasks(expired, "its kubelet's certificate has expired", func(h spec.Host) []step.Step {
		return []step.Step{
			lend(r.lead, h), command(h, "systemctl", "restart", "kubelet").does(step.RestartsServices),
			watch(h, step.AwaitKubelet, nil), removeFile(h, bootstrapConf),
		}
	})...)
}

// lend returns the step with which a control plane lends a node a certificate of its own name.
func lend(signer, node spec.Host) step.Step {
	s := hactl(signer, "kubeconfig", "user", "--client-name", "system:node:"+node.Name,
		"--org", "system:nodes", "--validity-period", "1h").does(step.WritesFiles).As(step.Lend)
	s.Path = bootstrapConf
	return s
}

func (r *renewer) renewCA(name string) {
	hosts := r.joined(spec.ControlPlane)
	if name == "ca" {
		hosts = r.joined(spec.ControlPlane, spec.Worker)
	}
	external := name == "etcd-ca" && r.Spec.Cluster.Etcd.External != nil
	switch {
	case external && len(r.Spec.Present(spec.Etcd)) == 0:
		r.fail(faults.CodeUsage.Fault("etcd is external, and the file does not list its hosts",
			nil, "renew the CA where its key is"))
	case r.State.Cluster == nil:
		r.fail(faults.CodeUnsafe.Fault("a CA is renewed through the API, which does not answer", r.State.Unavailable,
			"if the CA has expired, follow these steps: hactl help certificate-renewal.md"))
	case r.blocked("the renewal"):
	case external:
		r.renewEtcdHostsCA()
	default:
		r.roll("renew "+name, hasCA, hosts, func(h spec.Host) step.Step { return r.restart(h, "certs", "renew", name) })
		if name == "ca" {
			r.leaveBehind("the renewed CA", "hactl certs renew ca")
		}
	}
}

// renewEtcdHostsCA copies the new certificate, because etcd hosts cannot publish it in the API.
func (r *renewer) renewEtcdHostsCA() {
	const file = pki + spec.EtcdCA
	signer := r.etcdSigner()
	renew := hactl(signer, "certs", "renew", "etcd-ca").does(step.RestartsServices)
	r.add(step.Stage{Name: "renew etcd-ca", Pace: step.Serial}, task(signer, "it has the CA's key", renew))
	stage := step.Stage{Name: "reload", Pace: step.Rolling}
	r.add(stage, tasks(r.inService(spec.Etcd, spec.ControlPlane), hasCA, func(h spec.Host) []step.Step {
		return append([]step.Step{copyFile(signer, file, h, step.StagingDir+file)}, r.reload(h, file)...)
	})...)
}

// noteKubeVIPRestarts is for a renewal, which stops no API server.
func (r *renewer) noteKubeVIPRestarts() {
	if k, found := r.addressHolder(); found {
		r.ClientsMayWait = true
		r.note("%s restarts to read its new admin.conf; each restart of its holder interrupts the API for up to about %d s",
			kubevip.Name, k.HandoverSeconds)
	}
}
