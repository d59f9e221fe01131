package plan

import (
	"maps"
	"path"
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/advice"
	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/nodefiles"
	"github.com/hactl/hactl/phases/shared/report"
	"github.com/hactl/hactl/phases/shared/rotation"
	"github.com/hactl/hactl/phases/shared/shell"
)

// CARotation holds the arguments of hactl certs rotate-ca.
type CARotation struct {
	// Keys begin a rotation; without them, it continues.
	Keys []string
	// Supplied are the user's new keys and certificates, by their names in Files.
	Supplied                map[string][]byte
	Finish, Rollback, Force bool
}

func (r CARotation) names(key string) bool {
	return slices.Contains(r.Keys, key) || slices.Contains(r.Keys, "all")
}

// Files returns the files of the named keys, relative to the certificates directory.
func (r CARotation) Files() (list []string) {
	for key, files := range map[string][]string{
		"ca":             {"ca.crt", "ca.key"},
		"front-proxy-ca": {"front-proxy-ca.crt", "front-proxy-ca.key"},
		"etcd-ca":        {"etcd/ca.crt", "etcd/ca.key"},
		"sa":             {"sa.key", "sa.pub"},
	} {
		if r.names(key) {
			list = append(list, files...)
		}
	}
	slices.Sort(list)
	return list
}

// roles returns those that may take part. Only the nodes know the keys of a rotation that continues.
func (r CARotation) roles() []spec.Role {
	roles, continues := []spec.Role{spec.ControlPlane}, len(r.Keys) == 0
	if continues || r.names("etcd-ca") {
		roles = append(roles, spec.Etcd)
	}
	if continues || r.names("ca") || r.names("sa") {
		roles = append(roles, spec.Worker)
	}
	return roles
}

func (r CARotation) flags() (list []string) {
	for flag, set := range map[string]bool{"--finish": r.Finish, "--rollback": r.Rollback, "--force": r.Force} {
		if set {
			list = append(list, flag)
		}
	}
	slices.Sort(list)
	return list
}

// RotateCA returns the plan that takes all hosts through a CA rotation, as far as r allows.
func RotateCA(s *spec.Spec, state *view.State, o Options, r CARotation) (*step.Plan, error) {
	return build(s, state, o, view.Maintain, func(b *builder) {
		if len(r.Keys) == 0 && !r.Finish && !r.Rollback && state.Cluster != nil && b.rotation(rotation.CA) == nil {
			b.fail(phases.CodeUsage.Fault("no CA rotation is under way", nil, "to begin one, name the keys: hactl cluster rotate-ca all"))
		}
		b.refuseListedKeys(r)
		if !b.prepareRotation(r.roles()...) {
			return
		}
		b.noteUnlisted(r)
		rotate, starter := []string{"certs", "rotate-ca"}, b.starter()
		first, then := slices.Concat(rotate, r.Keys, r.flags()), slices.Concat(rotate, r.flags())
		var supply, cleanUp []step.Step
		if len(r.Supplied) > 0 {
			first, cleanUp = append(first, "--from", step.SuppliedKeysDir), []step.Step{removeDir(starter, step.SuppliedKeysDir)}
		}
		for _, name := range slices.Sorted(maps.Keys(r.Supplied)) {
			supply = append(supply, writeFile(starter, path.Join(step.SuppliedKeysDir, name), r.Supplied[name]))
		}
		b.add(step.Stage{Name: "supply keys", Pace: step.Serial}, task(starter, "it begins the rotation", slices.Concat(cleanUp, supply)...))
		stage := step.Stage{Name: "rotate", KeyFile: path.Join(s.Cluster.CertificatesDir, nodefiles.RotationKey)}
		stage.Resumes = b.rotation(rotation.CA) != nil
		b.staged(stage, "it uses the cluster's keys", b.inService(r.roles()...), first, then)
		b.add(step.Stage{Name: "clean up", Pace: step.Serial, OnFailure: step.CleanUp}, task(starter, "it has a copy of your keys", cleanUp...))
		if r.Finish {
			b.note("the old keys, and all kubeconfigs and tokens of them, are refused for good")
		}
		b.prove()
	})
}

// refuseListedKeys refuses a file with which Apply would write the old keys back.
func (b *builder) refuseListedKeys(r CARotation) {
	for _, h := range b.Spec.Hosts {
		for _, f := range b.Spec.FilesOf(h) {
			if slices.ContainsFunc(r.Files(), func(name string) bool { return f.To == path.Join(b.Spec.Cluster.CertificatesDir, name) }) {
				b.fail(phases.CodeUnsafe.Fault("hactl cluster apply would write the old "+f.To+" back", nil,
					"remove it from files: only the creation of the cluster needed it"))
			}
		}
	}
}

func (b *builder) noteUnlisted(r CARotation) {
	if unlisted := b.unlisted(); len(unlisted) > 0 && slices.Contains(r.roles(), spec.Worker) {
		b.Consequences = append(b.Consequences, "the run stops in each stage for nodes that the file does not list: "+report.Names(unlisted, report.Most)+
			"; add them to the file first, or each time run for all of them: "+advice.On(advice.SomeHost, shell.Quote(append([]string{"hactl", "certs", "rotate-ca"}, r.flags()...)...)))
	}
}

// respectCARotation reminds Apply's user of a rotation, and refuses etcd hosts that would miss it.
// Nodes refuse their own commands.
func (b *builder) respectCARotation() {
	if b.rotation(rotation.CA) == nil {
		return
	}
	b.note("a CA rotation is under way: hactl cluster rotate-ca --status")
	for _, h := range b.Present(spec.Etcd) {
		if b.Facts(h).Role == nodeinfo.None {
			b.refuse(h, "etcd cannot grow during a CA rotation", "first: hactl cluster rotate-ca --finish")
		}
	}
}

// checkSameCA is checkSame for a CA. While it is rotated, hosts sign with different ones, but each
// trusts them both.
func (b *builder) checkSameCA(what string, signer func(*view.HostState) string) {
	hosts := where(b.witnesses(), func(h spec.Host) bool { return signer(b.Facts(h)) != "" })
	signers := map[string]bool{}
	for _, h := range hosts {
		signers[signer(b.Facts(h))] = true
	}
	for _, h := range hosts {
		for hash := range signers {
			if f := b.Facts(h); hash != signer(f) && !slices.Contains(f.OtherCACertHashes, hash) {
				b.checkSame(what, signer)
				return
			}
		}
	}
}
