package step

import "slices"

// Effect is something that a step does. The invariants, bundles and the check read only the effects
// of a step, never its command or its title.
type Effect struct {
	Kind EffectKind `json:"kind"`
	// Subject is the node, member, program or file that the kind names. For a node or a member, ""
	// means the host that runs the step.
	Subject string `json:"subject,omitempty"`
	// Version belongs to SetsVersion; "" means the version of the cluster at that time.
	Version string `json:"version,omitempty"`

	// Ports and Servers belong to StartsBalancer. The servers are NAME=ADDRESS:PORT.
	Ports   []uint16 `json:"-"`
	Servers []string `json:"-"`
}

// EffectKind is a kind of effect.
type EffectKind string

// Effects that nothing in the cluster notices.
const (
	// Reads changes nothing: the step asks, waits, or checks.
	Reads EffectKind = "reads"
	// Rehearses may refuse what later steps do, and changes nothing either.
	Rehearses EffectKind = "rehearses"
	// WritesFiles writes or removes files and units, and restarts nothing.
	WritesFiles EffectKind = "writes-files"
	// WritesObjects changes objects on which no pod depends, such as tokens and records.
	WritesObjects EffectKind = "writes-objects"
	// PullsImages fetches images.
	PullsImages EffectKind = "pulls-images"
)

// Effects on pods.
const (
	// AffectsPods can break some pods, on any node.
	AffectsPods EffectKind = "affects-pods"
	// AffectsNetwork can break all pods, as a change of the pod network can.
	AffectsNetwork EffectKind = "affects-network"
	// LabelsNodes changes labels or taints, and with them where pods may run.
	LabelsNodes EffectKind = "marks-nodes"
	// Cordons keeps new pods off a node.
	Cordons EffectKind = "cordons"
	// EvictsPods moves the pods of a node to other nodes.
	EvictsPods EffectKind = "evicts-pods"
	// MayEvictPods tries that for the sake of a rollback, which no application can forbid.
	MayEvictPods EffectKind = "may-evict-pods"
)

// Effects on hosts and their services.
const (
	AddsNode    EffectKind = "adds-node"
	RemovesNode EffectKind = "removes-node"
	// Restarts may restart the host's components, and among them its API server.
	Restarts EffectKind = "restarts"
	// RestartsServices restarts the kubelet or the runtime, which leaves all containers running.
	RestartsServices EffectKind = "restarts-services"
	// Reboots takes everything on the host down for a while.
	Reboots EffectKind = "reboots"
	// Stops ends the host's API server, etcd member and load balancer, until a step Resumes them.
	Stops   EffectKind = "stops"
	Resumes EffectKind = "resumes"
)

// Effects on etcd.
const (
	AddsMember    EffectKind = "adds-member"
	RemovesMember EffectKind = "removes-member"
	// PausesMember stops a member for a while, without asking whether etcd can spare it.
	PausesMember EffectKind = "pauses-member"
	// MovesEtcd changes the cluster's configuration between stacked and external etcd.
	MovesEtcd EffectKind = "moves-etcd"
	// RecoversEtcd makes a new etcd of one member, from its data or from a snapshot.
	RecoversEtcd EffectKind = "recovers-etcd"
)

// Effects on the ways to the API.
const (
	StartsBalancer EffectKind = "starts-balancer"
	// NeedsEndpoint reaches the API through the endpoint that the cluster has before the run.
	NeedsEndpoint EffectKind = "needs-endpoint"
	// MovesEndpoint gives the cluster the file's endpoint.
	MovesEndpoint EffectKind = "moves-endpoint"
	// FollowsEndpoint points the host's kubeconfigs at the cluster's endpoint.
	FollowsEndpoint EffectKind = "follows-endpoint"
)

// Effects on software, keys and data.
const (
	// InstallsSoftware downloads everything that a new host needs.
	InstallsSoftware EffectKind = "installs-software"
	// NeedsRelease downloads programs or images for a host in service, and NeedsHelm only helm.
	NeedsRelease EffectKind = "needs-release"
	NeedsHelm    EffectKind = "needs-helm"
	// SetsVersion gives a program another version.
	SetsVersion EffectKind = "sets-version"
	// CreatesKey and DeletesKey name the file of a CA's key.
	CreatesKey EffectKind = "creates-key"
	DeletesKey EffectKind = "deletes-key"
	// KeepsKeys puts a copy of the host's keys where no step deletes it.
	KeepsKeys EffectKind = "keeps-keys"
	// DeletesData takes the data of the host's etcd member out of use.
	DeletesData EffectKind = "deletes-data"
)

// The programs of SetsVersion, besides the hosts' software.
const (
	ProgramHactl     = "hactl"
	ProgramCluster   = "kubernetes"
	ProgramAPIServer = "kube-apiserver"
	ProgramKubelet   = "kubelet"
	ProgramEtcd      = "etcd"
	// ProgramChart is followed by NAMESPACE/NAME of a release.
	ProgramChart = "chart "
)

// Declaration is an Effect, or an EffectKind that needs no subject.
type Declaration interface{ effect() Effect }

func (e Effect) effect() Effect     { return e }
func (k EffectKind) effect() Effect { return Effect{Kind: k} }

// Of returns the effect of a kind on a node, a member or a file.
func (k EffectKind) Of(subject string) Effect { return Effect{Kind: k, Subject: subject} }

// VersionOf returns the effect that gives a program a version.
func VersionOf(program, version string) Effect {
	return Effect{Kind: SetsVersion, Subject: program, Version: version}
}

// Has reports whether a step has an effect of one of the kinds.
func (s Step) Has(kinds ...EffectKind) bool {
	return slices.ContainsFunc(s.Effects, func(e Effect) bool { return slices.Contains(kinds, e.Kind) })
}

// OnlyReads reports whether a step changes nothing.
func (s Step) OnlyReads() bool {
	return !slices.ContainsFunc(s.Effects, func(e Effect) bool { return e.Kind != Reads && e.Kind != Rehearses })
}

// Declares reports whether a step has an effect with that kind and subject.
func (s Step) Declares(e Effect) bool { return slices.Contains(s.Subjects(e.Kind), s.SubjectOf(e)) }

// Subjects returns the nodes or members on which a step has an effect of a kind.
func (s Step) Subjects(kind EffectKind) (names []string) {
	for _, e := range s.Effects {
		if e.Kind == kind {
			names = append(names, s.SubjectOf(e))
		}
	}
	return names
}

// SubjectOf returns the subject of an effect, which by default is the host of the step.
func (s Step) SubjectOf(e Effect) string {
	if e.Subject == "" {
		return s.Host
	}
	return e.Subject
}

// Has reports whether a step of a task has an effect of one of the kinds.
func (t Task) Has(kinds ...EffectKind) bool {
	return slices.ContainsFunc(t.Steps, func(s Step) bool { return s.Has(kinds...) })
}

// Has reports whether a step of a stage has an effect of one of the kinds.
func (s Stage) Has(kinds ...EffectKind) bool {
	return slices.ContainsFunc(s.Tasks, func(t Task) bool { return t.Has(kinds...) })
}
