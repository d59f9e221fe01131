package state

import (
	"slices"
	"sync"
)

// Op is an operation that can be left unfinished. Its value is part of the facts of a host.
type Op string

// The operations.
const (
	Creation        Op = "creation"
	Reset           Op = "reset"
	ClusterRecovery Op = "cluster-recovery"
	Recovery        Op = "recovery"
	Restore         Op = "restore"
	Maintenance     Op = "maintenance"
	AddressChange   Op = "address-change"
	Move            Op = "move"
	Migration       Op = "migration"
	Update          Op = "update"
	Upgrade         Op = "upgrade"
	Reconfiguration Op = "reconfiguration"
	ManifestSwap    Op = "manifest-swap"
	KubeletChange   Op = "kubelet-change"
	Reload          Op = "reload"
	BalancerChange  Op = "balancer-change"
	Repair          Op = "repair"
	Renewal         Op = "renewal"
	CARotation      Op = "ca-rotation"
	KeySwitch       Op = "key-switch"
	Encryption      Op = "encryption"
	Replacement     Op = "member-replacement"
	EtcdMove        Op = "etcd-move"
	EtcdUpgrade     Op = "etcd-upgrade"
	Check           Op = "check"
)

// Rule says what an unfinished operation means for the others.
type Rule struct {
	Op Op
	// Title names the operation in messages.
	Title string
	// Finish is the command that ends the operation, "" if the interrupted command must run again.
	Finish string
	// Blocks lists the operations that may not begin on a host with a mark of this one.
	Blocks []Op
	// Touches has patterns of the files, units and static pods that may be half changed. A mark can say more.
	Touches []string
}

// These stand for things without a file's or a unit's name among what an operation touches.
const (
	// WholeNode is all that makes a machine a node, without its runtime, its kernel and its disks.
	WholeNode = "the whole node"
	// EtcdData is the data of the machine's member.
	EtcdData = "etcd's data"
)

const (
	repairCommand  = "hactl node repair"
	recoverCommand = "hactl cluster recover"
	applyCommand   = "hactl cluster apply"
	statusOfCA     = "hactl certs rotate-ca --status"
)

// Rules returns the rule of each operation. No operation blocks itself, so each can be continued.
var Rules = sync.OnceValue(func() []Rule {
	member := []string{"etcd", "hactl-etcd.service", EtcdData, manifests + "/etcd.yaml", units + "/hactl-etcd.service"}
	withCertificates := append([]string{pki + "/etcd"}, member...)
	kine := []string{"hactl-kine.service", units + "/hactl-kine.service", kineSettings, "kube-*"}
	return []Rule{
		{Op: ClusterRecovery, Title: recoverCommand, Finish: recoverCommand},
		{Op: Reset, Title: "hactl reset", Touches: []string{WholeNode}},
		{Op: Restore, Title: "hactl recover --snapshot", Touches: []string{WholeNode}},
		{Op: Creation, Title: "hactl init or hactl join", Touches: []string{WholeNode}},
		{Op: Recovery, Title: "hactl recover", Touches: append([]string{"kube-*"}, member...)},
		{Op: Maintenance, Title: "hactl node reboot or hactl node stop", Finish: "hactl node resume"},
		{
			Op: AddressChange, Title: "hactl node set-address", Finish: "hactl node set-address ADDRESS",
			Blocks: []Op{Upgrade, Reconfiguration, CARotation, Encryption, Migration},
		},
		{Op: Move, Title: "the move to new addresses", Finish: applyCommand},
		{
			Op: Migration, Title: "hactl datastore migrate", Finish: "hactl datastore migrate --to etcd",
			Blocks: []Op{Upgrade, Reconfiguration, CARotation, Encryption}, Touches: append(kine, withCertificates...),
		},
		{
			Op: Update, Title: "hactl node update",
			Touches: []string{"containerd.service", "/usr/local/bin/containerd*", "/usr/local/*bin/runc", "/opt/cni/bin"},
		},
		// An upgrade and a change of the configuration repair each other: a new version may need another
		// setting, and both bring a node to the latest configuration.
		{Op: Upgrade, Title: "an upgrade"},
		{Op: Reconfiguration, Title: "a change of the configuration", Finish: "hactl node refresh"},
		{Op: ManifestSwap, Title: "an upgrade or a change of the configuration", Blocks: []Op{CARotation, Encryption, Migration}},
		{Op: KubeletChange, Title: "a change of the kubelet's settings"},
		{Op: Reload, Title: "hactl node reload", Finish: "hactl node reload FILE"},
		{Op: BalancerChange, Title: "a change of the load balancer"},
		{Op: Repair, Title: repairCommand, Finish: repairCommand},
		{Op: Renewal, Title: "hactl certs renew"},
		{
			Op: CARotation, Title: "the CA rotation", Finish: statusOfCA,
			Blocks:  []Op{Upgrade, Reconfiguration, Encryption, Migration},
			Touches: []string{"ca.*", "front-proxy-ca.*", "sa.*"},
		},
		{
			Op: KeySwitch, Title: "this stage of the CA rotation", Finish: "hactl certs rotate-ca",
			Blocks:  []Op{Upgrade, Reconfiguration, Encryption, Migration, AddressChange},
			Touches: []string{"*.crt", "*.key", "*.pub", "*.pem", kubernetes + "/*.conf"},
		},
		{Op: Encryption, Title: "a change of encryption at rest"},
		{Op: Replacement, Title: "hactl etcd member replace", Finish: repairCommand},
		{Op: EtcdMove, Title: "hactl etcd move out", Finish: "hactl etcd move out", Touches: withCertificates},
		{Op: EtcdUpgrade, Title: "hactl etcd upgrade", Touches: member},
		{Op: Check, Title: "the check after a change", Finish: applyCommand},
	}
})

// Rule returns the rule of the operation.
func (op Op) Rule() Rule {
	rules := Rules()
	if i := slices.IndexFunc(rules, func(r Rule) bool { return r.Op == op }); i >= 0 {
		return rules[i]
	}
	return Rule{Op: op, Title: string(op)}
}
