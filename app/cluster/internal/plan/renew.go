package plan

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
)

const (
	bootstrapConf = config.KubernetesDir + "/bootstrap-kubelet.conf"
	hasCA         = "it has the CA's certificate"
)

// Renew returns the plan that renews all certificates, or one CA as hactl certs renew names it.
// It needs no API, because expired certificates take that down.
func Renew(s *spec.Spec, state *view.State, o Options, name string) (*step.Plan, error) {
	return build(s, state, o, view.Rescue, func(b *builder) {
		b.checkOneEtcd()
		b.skipSilent()
		switch planes := b.joined(spec.ControlPlane); {
		case len(planes) == 0:
			b.failUnavailable()
		case name == "all":
			b.lead = planes[0]
			b.renewAll()
		default:
			b.renewCA(name)
		}
		b.prove()
	})
}

func (b *builder) renewAll() {
	const reason = "it has certificates"
	b.noteKubeVIPRestarts()
	b.add(step.Stage{Name: "renew", Pace: step.Serial}, tasks(b.inService(spec.Etcd, spec.ControlPlane), reason, func(h spec.Host) []step.Step {
		renew := hactl(h, "certs", "renew", "all").does(step.RestartsServices)
		if h.Role == spec.Etcd {
			return []step.Step{renew}
		}
		return append(b.etcdClientCredentials(h), renew)
	})...)
	missing := func(h spec.Host) bool { return b.Facts(h) == nil || !b.Facts(h).Serves() }
	if !slices.ContainsFunc(b.Spec.Present(spec.Etcd, spec.ControlPlane), missing) {
		b.awaitControlPlane(b.lead)
	}
	b.readmitWorkers()
}

// readmitWorkers lends each expired kubelet a short-lived certificate, with which it requests its
// own. Another join would do that too, but replace the kubelet's settings.
func (b *builder) readmitWorkers() {
	expired := where(b.joined(spec.Worker), func(h spec.Host) bool { return b.Facts(h).Kubelet.Expired && !h.Absent })
	b.add(step.Stage{Name: "renew kubelets", Pace: step.Parallel}, tasks(expired, "its kubelet's certificate has expired", func(h spec.Host) []step.Step {
		return []step.Step{
			lend(b.lead, h), command(h, "systemctl", "restart", "kubelet").does(step.RestartsServices),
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

func (b *builder) renewCA(name string) {
	hosts := b.joined(spec.ControlPlane)
	if name == "ca" {
		hosts = b.joined(spec.ControlPlane, spec.Worker)
	}
	external := name == "etcd-ca" && b.Spec.Cluster.Etcd.External != nil
	switch {
	case external && len(b.Spec.Present(spec.Etcd)) == 0:
		b.fail(phases.CodeUsage.Fault("etcd is external, and the file does not list its hosts", nil, "renew the CA where its key is"))
	case b.State.Cluster == nil:
		b.fail(phases.CodeUnsafe.Fault("a CA is renewed through the API, which does not answer", b.State.Unavailable,
			"if the CA has expired, follow these steps: hactl help certificate-renewal.md"))
	case b.blocked("the renewal"):
	case external:
		b.renewEtcdHostsCA()
	default:
		b.roll("renew "+name, hasCA, hosts, func(h spec.Host) step.Step { return b.restart(h, "certs", "renew", name) })
		if name == "ca" {
			b.leaveBehind("the renewed CA", "hactl certs renew ca")
		}
	}
}

// renewEtcdHostsCA copies the new certificate, because etcd hosts cannot publish it in the API.
func (b *builder) renewEtcdHostsCA() {
	const file = pki + spec.EtcdCA
	signer := b.etcdSigner()
	renew := hactl(signer, "certs", "renew", "etcd-ca").does(step.RestartsServices)
	b.add(step.Stage{Name: "renew etcd-ca", Pace: step.Serial}, task(signer, "it has the CA's key", renew))
	b.add(step.Stage{Name: "reload", Pace: step.Rolling}, tasks(b.inService(spec.Etcd, spec.ControlPlane), hasCA, func(h spec.Host) []step.Step {
		return append([]step.Step{copyFile(signer, file, h, step.StagingDir+file)}, b.reload(h, file)...)
	})...)
}
