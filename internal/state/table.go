package state

import (
	"path"
	"slices"
	"sync"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// The usual directories. A host may have its certificates and etcd's data elsewhere.
const (
	kubernetes = config.KubernetesDir
	manifests  = config.ManifestsDir
	pki        = config.DefaultCertsDir
	kubelet    = config.KubeletDir
	own        = "/var/lib/hactl"
	units      = "/etc/systemd/system"
)

// The files whose owners take their names from here.
const (
	// MaintenanceFile exists from the first change of a reboot or a stop until the end of the resume.
	MaintenanceFile = own + "/maintenance.json"
	CreationFile    = kubelet + "/hactl-unfinished"
	AddressFile     = kubelet + "/hactl-address.yaml"
	// WaitingDir has the manifests of a joining control plane until its etcd member votes. The kubelet ignores it.
	WaitingDir = manifests + "/.waiting"
	// ReplacingDir has the record of each Copy, and the copies that are not beside their files.
	ReplacingDir = own + "/replacing"
	// ReplacedDir has the copies that could not be put back, in a directory for each file.
	ReplacedDir = kubernetes + "/tmp/hactl-replaced"
	// TrialFile is the mark with which earlier releases have tried a content during a repair.
	TrialFile = own + "/last-worked/trial"
	// UnitBeforeRecovery has etcd's unit while a recovery is unfinished.
	UnitBeforeRecovery = units + "/hactl-etcd.service" + BeforeRecoverySuffix

	// ProgramsDir has the builds of hactl that operators have uploaded, and UploadsDir their other files.
	ProgramsDir = "/usr/local/bin/.hactl-uploads"
	UploadsDir  = own + "/uploads"

	// RemovalFile exists from the beginning of a host's removal until its secrets are deleted.
	RemovalFile = own + "/removal.json"

	// KeylessUnitFile has the command of a host's keyless timer.
	KeylessUnitFile = own + "/keyless-snapshots.conf"

	// LastRunFile names the last run of hactl cluster that has changed the cluster.
	LastRunFile = own + "/last-run.json"
	// SpareLastRunFile takes its place while the disk is full or read-only.
	SpareLastRunFile = "/run/hactl-last-run.json"

	// SuspectAnnotation is on the Node of a worker whose wave has failed.
	SuspectAnnotation = "hactl.io/suspect"

	// FailoverDropIn has the kubelet's timeouts for fast failover.
	FailoverDropIn = units + "/kubelet.service.d/30-hactl-failover.conf"

	// PendingPackagesFile lists the packages whose installation has begun. Their binaries exist before
	// they are configured, so these alone would not show an interruption.
	PendingPackagesFile = "/var/cache/hactl-packages.pending"
	// ContainerdVersionFile has the version that hactl has installed last.
	ContainerdVersionFile = own + "/containerd.version"
	// NetworkManagerFile keeps NetworkManager from changing the devices of the pod network.
	NetworkManagerFile = "/etc/NetworkManager/conf.d/hactl.conf"
	// AppArmorFile has rules that every profile includes.
	AppArmorFile = "/etc/apparmor.d/abstractions/base.d/hactl"

	// KineBeforeMigration has the settings of kine once a migration has copied the data.
	KineBeforeMigration = kubernetes + "/.kine.env.before-migration"
	// MovedOutManifest exists on a control plane whose member has left etcd, until its data is moved aside.
	MovedOutManifest = manifests + "/" + MovedOutName + ".yaml"
	// UncheckedFile exists on a node from before its creation or restart until it has passed a check, so
	// that a run after a failed or an interrupted one does not find nothing to do.
	UncheckedFile = kubelet + "/hactl-unchecked"
	// SuspectFile exists on a node from a failed check right after its change until it has passed one.
	SuspectFile = kubelet + "/hactl-suspect"
	// UnawaitedFile marks all manifests together as not awaited, as earlier releases write it.
	UnawaitedFile = kubelet + "/hactl-unawaited"

	journal      = kubelet + "/hactl.yaml"
	renewals     = kubernetes + "/tmp/" + RenewalPrefix + "*"
	kineSettings = kubernetes + "/kine.env"
)

// The names of marks whose writers choose the directory, or add a part.
const (
	ResetName = "hactl-reset.yaml"
	// RotationName holds the node's stage of a CA rotation and, until the last one, the old and new keys.
	RotationName = "rotation.json"
	// RestoreName is in RestoreDir, which is in the directory of the data.
	RestoreDir  = "backup-unfinished"
	RestoreName = "snapshot"
	// RenewalName is in the backup of a renewal, whose name begins with RenewalPrefix.
	RenewalPrefix = "hactl-certs-"
	RenewalName   = "unfinished"
	// These are the names of manifests without .yaml. BeforeUpgradeName is also the name of a binary.
	BeforeRecoveryName = ".etcd-before-recovery"
	BeforeUpgradeName  = ".etcd-before-upgrade"
	MovedOutName       = ".etcd-moved-out"

	// RemovedPrefix is in the name of the data of a member that has left a working cluster.
	RemovedPrefix = "backup-removed-"

	BeforeRecoverySuffix = ".before-recovery"
	// BeforeReplacementPrefix begins the name of the file with etcd's command line as it was before an
	// unfinished replacement of its member. The kubelet and systemd ignore it.
	BeforeReplacementPrefix = ".before-replacement-"
	BalancerSuffix          = ".pending"
)

// Items returns the table. A name belongs to the first item that matches it.
var Items = sync.OnceValue(func() []Item { return slices.Concat(marks(), records(), products(), inCluster()) })

func file(fate Fate, purpose string, patterns ...string) Item {
	return Item{Kind: File, Patterns: patterns, Purpose: purpose, Reset: fate}
}

// kept is a file that outlasts a reset, and so must say what it holds.
func kept(holds Secrecy, purpose string, patterns ...string) Item {
	return file(Keep, purpose, patterns...).holding(holds)
}

func (item Item) holding(holds Secrecy) Item {
	item.Holds = holds
	return item
}

func (item Item) marking(op Op, read func(*reader, *Pending) bool) Item {
	item.Marks, item.read = op, read
	return item
}

// marks are the files that show an unfinished operation, the most far-reaching first.
func marks() []Item {
	return []Item{
		kept(NoSecret, "the data that a recovery has chosen, from its first stop until the members have rejoined", history.RecoveryFile).
			marking(ClusterRecovery, readRecovery),
		file(TakeDown, "what the removed manifests said about etcd; stays if etcd is external", kubelet+"/"+ResetName).
			marking(Reset, readReset),
		kept(OldData, "the snapshot that is being restored", path.Join(config.DefaultEtcdDir, RestoreDir, RestoreName)).
			marking(Restore, ofThisNode),
		file(TakeDown, "the snapshot that is being restored into an SQL datastore", path.Join(kubelet, RestoreDir, RestoreName)).marking(Restore, ofThisNode),
		file(TakeDown, "the role that the first init or join is making", CreationFile).marking(Creation, readCreation),
		file(Remove, "etcd's manifest or unit during a recovery", manifests+"/"+BeforeRecoveryName+".yaml", UnitBeforeRecovery).
			marking(Recovery, nil),
		file(Remove, "the boot in which the host was taken out of service", MaintenanceFile).marking(Maintenance, readMaintenance),
		file(TakeDown, "the old and the new address of this host", AddressFile).marking(AddressChange, readAddressChange),
		file(Remove, "the old and new addresses, until all hosts have followed", nodeinfo.MovesFile).marking(Move, readMoves),
		file(TakeDown, "kine's settings, once its data is copied", KineBeforeMigration).marking(Migration, readMigration),
		kept(NoSecret, "how far an update of the runtime has come", nodeinfo.UpdateFile).marking(Update, readObject),
		file(Remove, "a component's previous manifest", manifests+"/.etcd.yaml.before", manifests+"/.kube-apiserver.yaml.before",
			manifests+"/.kube-controller-manager.yaml.before", manifests+"/.kube-scheduler.yaml.before").marking(ManifestSwap, readCopyMark),
		file(TakeDown, "the kubelet's previous settings", kubelet+"/.config.yaml.before", kubelet+"/.instance-config.yaml.before", kubelet+"/.kubeadm-flags.env.before").
			marking(KubeletChange, readCopyMark),
		file(Remove, "the kubelet's previous timeouts", CopyPath(KubeletChange, FailoverDropIn)).marking(KubeletChange, readCopyMark),
		file(Remove, "the previous manifest of a reloaded static pod", manifests+"/.*.previous").marking(Reload, readCopyMark),
		kept(Secret, "the previous content of another reloaded file, which outlasts a reset, too", reloaded).marking(Reload, readCopyMark),
		file(Remove, "a file as it was before a repair tried another content", ReplacingDir+"/*.tried").marking(Repair, readCopyMark),
		file(Remove, "the same, as earlier releases note it", TrialFile).marking(Repair, readObject),
		file(TakeDown, "where a load balancer's previous file is", own+"/lb/*"+BalancerSuffix).marking(BalancerChange, readObject),
		kept(Secret, "what a renewal renews", renewals+"/"+RenewalName).marking(Renewal, readRenewal),
		file(TakeDown, "the host's stage of a CA rotation, with the keys until it is finished", pki+"/"+RotationName).
			holding(Secret).marking(CARotation, readRotation),
		file(Remove, "etcd's manifest or unit while its member is replaced",
			manifests+"/"+BeforeReplacementPrefix+"*", units+"/"+BeforeReplacementPrefix+"*").
			marking(Replacement, nil),
		file(Remove, "the manifest of a member that has left", MovedOutManifest).marking(EtcdMove, nil),
		file(Remove, "etcd's previous manifest or binary", manifests+"/"+BeforeUpgradeName+".yaml", "/usr/local/bin/"+BeforeUpgradeName).
			marking(EtcdUpgrade, nil),
		file(TakeDown, "that a node or a manifest has yet to pass its check", UncheckedFile, SuspectFile, UnawaitedFile+"*").
			marking(Check, nil),
	}
}

// records are what hactl notes for itself, and its backups.
func records() []Item {
	return []Item{
		file(TakeDown, "the journal: how this node was made, its patches and adopted changes", journal),
		file(TakeDown, "the configuration that this node has last received", kubelet+"/hactl-applied.yaml"),
		file(Remove, "the manifests of a joining control plane, until its etcd member votes", WaitingDir),
		file(Remove, "the configurations that interrupted runs began to apply", own+"/begun.yaml"),
		file(TakeDown, "the addons that were down before a change", kubelet+"/.hactl-addons.before"),
		file(TakeDown, "the versions of the last upgrade", kubelet+"/hactl-upgrade.yaml"),
		file(TakeDown, "that the drain checks have yet to pass after this node's drain", kubelet+"/hactl-drain-checks-due"),
		file(TakeDown, "the cluster's file without its secrets, for an import, and the names of its objects and releases",
			kubelet+"/hactl-cluster.json"),
		file(Remove, "the hashes of each file that is being replaced; they stay beside a copy that stays", ReplacingDir),
		file(TakeDown, "the machine and the files of each component when the check last passed, and the records before, without secrets",
			own+"/last-worked").holding(Secret), // only known kinds of secrets are left out
		file(TakeDown, "adopted changes of text files", own+"/adopted"),
		file(Remove, "that a default timer was turned off by hand, or could not be installed", own+"/*.declined", own+"/*.failed"),
		file(TakeDown, "the last automatic renewal", own+"/certs.yaml"),
		file(TakeDown, "the credentials and lists of servers of load balancers", own+"/lb", own+"/lb-agent"),
		file(TakeDown, "etcd's manifest during a migration", own+"/migration"),
		file(Remove, "the copy of the data that a recovery or a migration is making", config.DefaultEtcdDir+"/recovery", config.DefaultEtcdDir+"/migration"),
		kept(NoSecret, "the settings that hactl has given the host", nodeinfo.SettingsFile),
		file(TakeDown, "the command of the timer for keyless snapshots, for a repair of its units", KeylessUnitFile),
		kept(NoSecret, "that the cluster's file has set up the timer of snapshots", own+"/snapshots-from-file"),
		kept(Secret, "what the deletion of a removed host's secrets needs to know", RemovalFile),
		kept(Secret, "snapshots in transit, and the one before an upgrade of an etcd host",
			own+"/.in-transit-*", own+"/snapshots/.*", history.RecoverySnapshot, own+"/before-etcd-upgrade.snapshot*"),
		kept(Secret, "the stored snapshot that a recovery restores, until it has ended", history.HeldSnapshot),
		kept(LastCopy, "snapshots", own+"/snapshots", own+"/*.snapshot"),
		kept(Secret, "the data of an interrupted rehearsal", "/var/tmp/hactl-rehearsal-*"),
		kept(LastCopy, "copies of keys for encryption at rest, which backups may need", own+"/encryption-keys"),
		kept(NoSecret, "which etcd cluster has replaced which others, from what, and when", history.HistoryFile),
		kept(NoSecret, "the last run of `hactl cluster` that has changed the cluster; a host refuses earlier ones", LastRunFile),
		kept(NoSecret, "the snapshot to which an earlier release is taking the cluster back", own+"/restored-from"),
		kept(LastCopy, "the keys of a host that a recovery has reset", own+"/keys-before-recovery"),
		kept(NoSecret, "uploaded builds of hactl, by their sums; they expire after a week", ProgramsDir),
		kept(Secret, "other uploads, which may be parts of snapshots; they expire after a week", UploadsDir),
		kept(NoSecret, "an offline bundle, and the images that it has supplied", own+"/bundle", own+"/images.txt"),
		kept(NoSecret, "the version of containerd, so that a repair does not take an earlier one", ContainerdVersionFile),
		kept(NoSecret, "the packages whose installation has begun", PendingPackagesFile),
		kept(Owners, "the identity of this machine; `--forget-identity` removes it", kubernetes+"/node"),
		kept(Secret, "backups of upgrades, renewals, moves and repairs; `--cleanup-tmp-dir` removes them",
			kubernetes+"/tmp/hactl-*", kubernetes+"/tmp/kubeadm-*"),
		kept(Owners, "the directory of backups", kubernetes+"/tmp"),
		file(TakeDown, "a load balancer's previous and next file", "*.hactl-old", "*.hactl-new"),
		kept(OldData, "data of etcd or SQLite that was moved aside",
			"/var/lib/etcd-backup-*", "/var/lib/etcd/backup-*", "/var/lib/etcd.old-*",
			"/var/lib/etcd-member.old*", "/var/lib/etcd/member.old-*", "/var/lib/kine-backup-*", "/var/lib/kine/backup-*"),
		kept(Owners, "settings and programs that hactl has replaced", "*.before-hactl*", "*.before-restore*", ".hactl-previous"),
		kept(Secret, "what a repair has replaced; it counts as secret in the directories that have keys", "*before-repair*"),
		kept(Secret, "files that are being written, likewise, and a runtime that is being rebuilt", ".*.hactl-*", ".hactl-*"),
		kept(Secret, "keys and credentials in transit, until the next boot", "/run/hactl-etcd-client", "/run/hactl-new-keys",
			"/run/hactl-staged", "/run/hactl-repair", "/run/hactl-helm"),
		kept(NoSecret, "locks, and other files in transit, until the next boot", "/run/hactl*"),
		kept(NoSecret, "why a service keeps failing, in its private /tmp, until it ends", "/tmp/hactl-failing.json"),
	}
}

// products are the files that make a machine a host of a cluster.
func products() []Item {
	return []Item{
		file(TakeDown, "the static pods of the control plane", manifests+"/etcd.yaml", manifests+"/kube-apiserver.yaml",
			manifests+"/kube-controller-manager.yaml", manifests+"/kube-scheduler.yaml"),
		file(TakeDown, "kubeconfigs, and their signing requests", kubernetes+"/*.conf", kubernetes+"/*.conf.csr"),
		file(TakeDown, "the keys for encryption at rest, and their history", pki+"/hactl-encryption*.yaml"),
		file(TakeDown, "the key that opens the new keys of a CA rotation", pki+"/rotation.key").holding(Secret),
		file(TakeDown, "certificates, keys and signing requests", pki+"/*.crt", pki+"/*.key", pki+"/*.pub", pki+"/*.csr", pki+"/etcd"),
		file(TakeDown, "the policies of the hardened profile", kubernetes+"/hardening"),
		file(TakeDown, "the kubelet's settings and certificates", kubelet+"/config.yaml", kubelet+"/instance-config.yaml",
			kubelet+"/kubeadm-flags.env", kubelet+"/pki"),
		file(TakeDown, "kine's settings, with the password of its database", kineSettings),
		file(MoveAside, "the cluster's data", config.DefaultEtcdDir, "/var/lib/kine"),
		file(TakeDown, "the configuration of flannel", "/etc/cni/net.d/10-hactl-flannel.conflist"),
		file(TakeDown, "which rules flannel keeps against strangers; a reset removes them too",
			"/etc/cni/net.d/10-hactl-flannel.conflist.guard"),
		file(TakeDown, "flannel's remedy for the driver vmxnet3", "/run/systemd/network/90-hactl-flannel.link"),
		file(TakeDown, "that the machine has the rules of NetworkPolicies; a reset removes those too", "/run/hactl-network-policies/rules"),
		file(TakeDown, "load balancers", "/etc/haproxy/haproxy.cfg", "/etc/keepalived/keepalived.conf", "/etc/nginx/nginx.conf"),
		kept(NoSecret, "etcd as a service, or as a static pod without a cluster",
			units+"/hactl-etcd.service", units+"/kubelet.service.d/20-hactl-etcd.conf"),
		file(TakeDown, "hactl's services and timers, and the copy of hactl that they run", units+"/hactl-*", "/opt/hactl-services"),
		file(Remove, "the kubelet's timeouts for fast failover", FailoverDropIn),
		kept(NoSecret, "the units of the kubelet and the runtime, and drop-ins",
			units+"/kubelet.service", units+"/containerd.service", units+"/*.d/*hactl*"),
		kept(Owners, "the runtime's settings, with the logins of registries", "/etc/containerd", "/etc/crictl.yaml"),
		kept(NoSecret, "settings of the kernel, the network and AppArmor", "/etc/sysctl.d/*hactl*", "/etc/modules-load.d/hactl*",
			NetworkManagerFile, AppArmorFile),
		kept(Secret, "the credentials for a bucket, and the token of cloud-init's join",
			"/etc/hactl/snapshots-s3-credentials", "/etc/hactl/snapshots.env", "/etc/hactl/join.yaml"),
		kept(Owners, "the machine's proxy, and your settings and credentials for hactl's own commands", "/etc/hactl"),
		kept(NoSecret, "programs", "/usr/local/bin", "/usr/local/sbin", "/usr/local/lib/hactl-tools", "/opt/cni/bin"),
		kept(Owners, "the audit log of the hardened profile", "/var/log/kubernetes/audit"),
		kept(NoSecret, "files of the system in which hactl edits single lines",
			"/etc/fstab", "/etc/passwd", "/etc/group", "/etc/sysctl.conf"),
	}
}

// inCluster is what hactl stores in the API and in etcd. A reset of a host changes none of it.
func inCluster() []Item {
	row := func(kind Kind) func(Op, string, ...string) Item {
		return func(marks Op, purpose string, patterns ...string) Item {
			return Item{Kind: kind, Patterns: patterns, Purpose: purpose, Reset: Keep, Marks: marks}
		}
	}
	object, label, key := row(Object), row(Label), row(EtcdKey)
	return []Item{
		object(Reconfiguration, "the latest change of the configuration, signed", "ConfigMap hactl-rollout"),
		object(Encryption, "the stage of a change of encryption, or of a CA rotation", "ConfigMap hactl-rotation"),
		object(Maintenance, "the workloads that a drain waits for", "ConfigMap hactl-awaited-*"),
		object("", "the cluster's configuration", "ConfigMap kubeadm-config", "ConfigMap kubelet-config", "ConfigMap hactl-config"),
		object("", "how new nodes find and trust the cluster", "ConfigMap cluster-info", "Secret bootstrap-token-*"),
		object("", "sealed keys for new control planes", "Secret kubeadm-certs", "Secret hactl-encryption"),
		object("", "adopted changes of objects", "ConfigMap hactl-adopted"),
		object("", "renewed certificates of the CAs", "ConfigMap hactl-authorities"),
		object("", "the machine and the addresses of each node", "ConfigMap hactl-node-identities", "ConfigMap hactl-node-addresses"),
		object("", "the labels and taints that the cluster's file has set", "ConfigMap hactl-node-marks"),
		object("", "the last scheduled snapshot of each node, and the keyless schedule that joining hosts follow", "ConfigMap hactl-snapshots"),
		object("", "the proof that a new API server works", "ConfigMap hactl-trial"),
		object("", "the turn to change a control plane, and the leader among approvers", "Lease hactl-*"),
		object("", "short-lived objects that try the cluster", "* hactl-trial-*", "* hactl-check-*", "Secret hactl-encryption-probe",
			"CertificateSigningRequest *"),
		object("", "the addons", "* coredns", "* system:coredns", "Service kube-dns", "* kube-proxy", "* hactl-flannel", "* hactl-node-dns"),
		object("", "the policy controller, and whether NetworkPolicies are to be enforced", "* hactl-network-policies"),
		object("", "the rights of nodes, tokens and hactl's services", "*Role* kubeadm:*", "*Role* hactl*", "ServiceAccount hactl*"),
		object("", "a node's role, labels and taints", "Node *"),
		object("", "the Lease of a component or a Node, which a restart hands over or renews", "Lease *"),
		label(Reconfiguration, "the configuration that a Node has received", "hactl.io/configuration"),
		label(CARotation, "the stage that a Node has reached", "hactl.io/ca-rotation"),
		label(Maintenance, "a cordon that hactl has set, and the record of its drain", "hactl.io/cordoned", "hactl.io/awaited"),
		label("", "a worker on which a run has failed", SuspectAnnotation),
		label(Update, "the previous image of a part of the pod network", "hactl.io/previous-image"),
		label("", "that the configuration may name a former datastore", "hactl.io/datastore-migration"),
		label("", "the exceptions that a user grants a drain", "hactl.io/drain"),
		label("", "the hash of an object of a manifest", "hactl.io/applied"),
		label("", "the hash and the revision of a Helm release", "hactl.io/id", "hactl.io/revision"),
		label("", "when a ConfigMap was edited by hand", "hactl.io/edited-at"),
		label("", "the address of a Node's local balancer", "hactl.io/api-balancer"),
		label("", "the identity of a machine, and its proof", "hactl.io/node-identity", "hactl.io/node-proof"),
		label("", "the key and the expiry of uploaded certificates", "hactl.io/key-fingerprint", "hactl.io/earlier-key-fingerprints", "hactl.io/expires"),
		label("", "the tokens that a shared secret yields", "hactl.io/shared-secrets"),
		label("", "short-lived objects that try the cluster", "hactl.io/check", "hactl.io/check-process", "hactl.io/trial"),
		label("", "the DNS pods of the nodes", "hactl.io/node-dns"),
		label("", "images in a runtime that hactl has pinned", "hactl.io/pinned"),
		key(CARotation, "the stage of a CA rotation, for etcd hosts", "/hactl/ca-rotation", "/hactl/ca-rotation-bridge"),
		key("", "the records of recoveries, for hosts that join", history.Key),
		key("", "the turn to restart the member of an etcd host", "/hactl/restart"),
		key("", "never written: a transaction on it advances etcd's log", "/hactl.io/no-op"),
	}
}
