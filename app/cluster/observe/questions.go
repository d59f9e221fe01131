package observe

// Questions says what a command asks for besides the facts, the status and the configuration that every plan needs.
// The zero value asks for nothing more.
type Questions struct {
	// Keys asks the control planes for the digests of the keys that no host can make again.
	Keys bool
	// EtcdLog asks the control planes and the etcd hosts where etcd's log ends, and which damage they have.
	EtcdLog bool
	// EtcdMove asks how far a move of etcd to or from its own hosts, or a migration from kine, has come.
	EtcdMove bool
	// Survivors asks how far the data of the members without a quorum reaches, and for the marks of a recovery; see Sides.
	Survivors bool
	// Software asks the nodes for the versions of their programs. PinnedSoftware does so only if the file names some.
	Software, PinnedSoftware bool
	// Updates asks the nodes whether an update of their programs is unfinished.
	Updates bool
	// Settings asks the hosts what the file has set on them, timers of snapshots included, and what it would change.
	Settings bool
	// Firewall asks the hosts whether a port of their role is closed, if the file has openFirewall.
	Firewall bool
	// Balancers asks the running load balancers whether their files are current.
	Balancers bool
	// PolicyRules asks the nodes whether they have the rules of the policy controller.
	PolicyRules bool
	// Addresses resolves the name of each kubelet's server on its host, and the names of the endpoint on one control plane.
	Addresses bool
	// EndpointAddresses resolves the name of the file's endpoint on each control plane.
	EndpointAddresses bool

	// Nodes asks the API for the Nodes.
	Nodes bool
	// Labels asks the nodes for their kubelet's flags, if the file has initial labels or taints. It needs Nodes, which
	// a Search then does not read again.
	Labels bool
	// Owners asks the API who has set the fields that the file competes for. It needs Nodes.
	Owners bool
	// Pods asks the API, and the runtime of each control plane, which applications run.
	Pods bool
	// PodNetwork asks the API for flannel's image and guard, if the file names a pod network.
	PodNetwork bool
	// Addons compares the cluster with the file's manifests and charts, and asks the hosts which manifests nobody has awaited.
	Addons bool
	// ProxyServer asks where kube-proxy finds the API, if a worker is to join.
	ProxyServer bool
	// Upgrade asks for the plan of an upgrade, if one is due.
	Upgrade bool
	// ManualChanges lets the status look for these, as in Examine.
	ManualChanges bool

	// ShortPatience shortens the wait for a command that still runs on a worker or a load balancer.
	ShortPatience bool
	// RequireConfig makes it an error if the cluster's configuration or hactl's own objects cannot be read.
	RequireConfig bool
	// RequirePort makes it an error if the API server has another port than in the file.
	RequirePort bool
}

// ApplyQuestions returns the questions for plan.Apply.
func ApplyQuestions() Questions {
	return Questions{
		Keys: true, EtcdMove: true, Software: true, Updates: true, Settings: true, Firewall: true, Balancers: true,
		PolicyRules: true, Addresses: true,
		Nodes: true, Labels: true, Owners: true, PodNetwork: true, Addons: true, ProxyServer: true, Upgrade: true,
		RequireConfig: true, RequirePort: true,
	}
}

// RecoverQuestions returns the questions for plan.Recover.
func RecoverQuestions() Questions {
	return Questions{
		Keys: true, EtcdLog: true, Survivors: true, PinnedSoftware: true, PolicyRules: true, EndpointAddresses: true,
		Pods: true, ShortPatience: true,
	}
}

// RebootQuestions returns the questions for plan.RebootAll.
func RebootQuestions() Questions { return Questions{Addresses: true, Nodes: true} }

// SettleQuestions returns the questions for plan.Settle.
func SettleQuestions() Questions { return Questions{Addresses: true, Nodes: true} }

// RenewQuestions returns the questions for plan.Renew.
func RenewQuestions() Questions { return Questions{ShortPatience: true} }

// repairQuestions returns the questions of ForRepair.
func repairQuestions() Questions { return Questions{ShortPatience: true} }
