package plan

import (
	"maps"
	"path"
	"slices"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/shell"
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
	roles := []spec.Role{spec.ControlPlane}
	continues := len(r.Keys) == 0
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

// caRotator plans hactl cluster rotate-ca.
type caRotator struct {
	*builder
	CARotation
}

// RotateCA returns the plan that takes all hosts through a CA rotation, as far as the arguments allow.
func RotateCA(s *spec.Spec, state *view.State, o Options, arguments CARotation) (*step.Plan, error) {
	return build(s, state, o, view.Maintain, func(b *builder) {
		r := &caRotator{builder: b, CARotation: arguments}
		r.plan()
	})
}

func (r *caRotator) plan() {
	isUnderWay := r.rotation(rotation.CA) != nil
	onlyContinues := len(r.Keys) == 0 && !r.Finish && !r.Rollback
	if onlyContinues && r.State.Cluster != nil && !isUnderWay {
		r.fail(faults.CodeUsage.Fault("no CA rotation is under way", nil,
			"to begin one, name the keys: hactl cluster rotate-ca all"))
	}
	r.refuseListedKeys()
	if !r.prepareRotation(r.roles()...) {
		return
	}
	r.noteUnlisted()
	rotate := []string{"certs", "rotate-ca"}
	first := slices.Concat(rotate, r.Keys, r.flags())
	then := slices.Concat(rotate, r.flags())
	starter := r.starter()
	var supply, cleanUp []step.Step
	if len(r.Supplied) > 0 {
		first = append(first, "--from", step.SuppliedKeysDir)
		cleanUp = []step.Step{removeDir(starter, step.SuppliedKeysDir)}
	}
	for _, name := range slices.Sorted(maps.Keys(r.Supplied)) {
		supply = append(supply, writeFile(starter, path.Join(step.SuppliedKeysDir, name), r.Supplied[name]))
	}
	r.add(step.Stage{Name: "supply keys", Pace: step.Serial},
		task(starter, "it begins the rotation", slices.Concat(cleanUp, supply)...))
	keyFile := path.Join(r.Spec.Cluster.CertificatesDir, nodefiles.RotationKey)
	r.staged(step.Stage{Name: "rotate", KeyFile: keyFile, Resumes: isUnderWay},
		"it uses the cluster's keys", r.inService(r.roles()...), first, then)
	r.add(step.Stage{Name: "clean up", Pace: step.Serial, OnFailure: step.CleanUp},
		task(starter, "it has a copy of your keys", cleanUp...))
	if r.Finish {
		r.note("the old keys, and all kubeconfigs and tokens of them, are refused for good")
		r.replaceKeyless()
	}
	r.prove()
}

// refuseListedKeys refuses a file with which Apply would write the old keys back.
func (r *caRotator) refuseListedKeys() {
	for _, h := range r.Spec.Hosts {
		for _, f := range r.Spec.FilesOf(h) {
			isAt := func(name string) bool { return f.To == path.Join(r.Spec.Cluster.CertificatesDir, name) }
			if slices.ContainsFunc(r.Files(), isAt) {
				r.fail(faults.CodeUnsafe.Fault("hactl cluster apply would write the old "+f.To+" back", nil,
					"remove it from files: only the creation of the cluster needed it"))
			}
		}
	}
}

func (r *caRotator) noteUnlisted() {
	if unlisted := r.unlisted(); len(unlisted) > 0 && slices.Contains(r.roles(), spec.Worker) {
		rotate := shell.Quote(append([]string{"hactl", "certs", "rotate-ca"}, r.flags()...)...)
		r.Consequences = append(r.Consequences,
			"the run stops in each stage for nodes that the file does not list: "+report.Names(unlisted, report.Most)+
				"; add them to the file first, or at each stop "+advice.AfterLogin(rotate))
	}
}
