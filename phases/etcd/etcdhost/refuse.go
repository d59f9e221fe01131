package etcdhost

import (
	"errors"
	"fmt"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
)

const (
	sameAgain = "then run the same command again"
	// credentials is how a host gets what it needs to join.
	credentials = "on the first etcd host: hactl etcd credentials export --for-member NAME=ADDRESS, and here with that archive: hactl etcd credentials import FILE"
)

// words are the names and commands for etcd hosts.
func (t *Task) words() membership.Words {
	aside := faults.Here.Run("keep the data, and go on without", etcd.SetAside(t.DataDir))
	return membership.Words{
		Machine: "host", Peer: "etcd host", Again: sameAgain,
		Remove: "hactl etcd remove", Leave: "on another etcd host: hactl etcd remove " + t.Name, Lost: faults.Say("find out who removed it"),
		Address: "--advertise-address ADDRESS", Directory: "--data-dir DIR",
		MakeRoom: faults.Offer(aside),
		Logs:     faults.Words(t.logs()...),
		PeerLogs: "journalctl -eu " + etcdmember.UnitName + " there, or of a static pod: crictl ps -a --name etcd",
		Reach: []string{
			"name a member that runs, as https://ADDRESS:2379",
			"open the ports 2379 and 2380 of the etcd hosts to this one",
			"if a certificate is not accepted, this host has those of another cluster: " + credentials,
		},
	}
}

func missing(what string, fixes ...string) error {
	return faults.CodePreflight.Fault(what+" is not installed on this host", nil, fixes...)
}

func noRuntime() error {
	return faults.CodePreflight.Fault("this host has nothing that could run etcd", nil,
		"install etcd, which then runs as a service: hactl node prepare --role etcd",
		"or install a kubelet and a container runtime: it then runs as a static pod")
}

func otherRuntime(have, forced Runtime) error {
	return faults.CodeUnsafe.Fault(fmt.Sprintf("etcd is set up on this host with --runtime %s already, not %s", have, forced), nil,
		"leave --runtime out", "or take this host's member out first, and its data away; see: hactl help etcd.md external-etcd")
}

func nodeOfCluster() error {
	return faults.CodeUnsafe.Fault("the kubelet of this host belongs to a cluster: "+kubeletConf+" is there",
		errors.New("a static pod beside it would end with that cluster's node, and the kubelet would leave its cluster")).With(
		faults.Say("install etcd 3.6 or later and run it as a service: --runtime systemd"),
		faults.Here.Run("or, if this machine is to leave that cluster", "hactl reset").Then(sameAgain))
}

func foreignUnit() error {
	return faults.CodeUnsafe.Fault(etcdmember.UnitFile+" is there, and hactl did not write it", nil,
		"see what it does: systemctl cat "+etcdmember.UnitName, "if it is not needed, move it away, "+sameAgain)
}

func unitFails(err error) error {
	return faults.CodeFailed.Fault(etcdmember.UnitName+" does not start", err,
		"look at: journalctl -eu "+etcdmember.UnitName, sameAgain)
}

func (t *Task) otherMember(name, peer string) error {
	return faults.CodeUnsafe.Fault(fmt.Sprintf("%s is of another etcd member: %s at %s", t.file(), name, peer),
		fmt.Errorf("this host's would be %s at %s", t.Name, t.PeerURL()),
		"give the name and the address that it had: --node-name, --advertise-address",
		"or, if the host has got others, take that member out first; see: hactl help etcd.md external-etcd")
}

func (t *Task) otherDirectory(dir string) error {
	return faults.CodeUnsafe.Fault(fmt.Sprintf("etcd keeps its data on this host in %s, not in %s", dir, t.DataDir), nil,
		"use that directory: --data-dir "+dir)
}

func (t *Task) joinedAlready() error {
	return faults.CodeUnsafe.Fault("this host has joined an etcd cluster already",
		fmt.Errorf("%s says so (initial-cluster-state=%s)", t.file(), etcd.StateExisting),
		"to see how it is: hactl etcd status", "to go on with a join: hactl etcd join, with the URL of a member")
}

func (t *Task) ownCluster() error {
	return faults.CodeUnsafe.Fault("this host began an etcd cluster of its own, with hactl etcd init, and cannot join another one",
		fmt.Errorf("%s says so", t.file()),
		"if that cluster holds nothing that is needed, take it away first; see: hactl help etcd.md external-etcd")
}

func (t *Task) strayData(data *etcd.Owner) error {
	return faults.CodeUnsafe.Fault(t.DataDir+" holds the data of an etcd member, and nothing on this host runs it",
		fmt.Errorf("it is of member %x of cluster %x", data.Member, data.Cluster),
		"keep the data, and begin with nothing: "+etcd.SetAside(t.DataDir),
		"or use another directory: --data-dir DIR")
}

func unreachablePeer(peer string, err error) error {
	return faults.CodePreflight.Fault("etcd's peer at "+peer+" cannot be reached from this host's address", err,
		"open the ports 2379 and 2380 between all etcd hosts, both ways", "if this host reaches that network by another address: --advertise-address ADDRESS")
}

func noCertificates(err error) error {
	return faults.CodeFailed.Fault("this host has no certificates for etcd yet", err,
		"make them: hactl etcd join phase certs, or at init: hactl etcd init phase certs", "what that needs: "+credentials)
}

// logs says where to find the logs of this host's etcd.
func (t *Task) logs() []string {
	if t.Runtime == Systemd {
		return []string{"see what etcd says: journalctl -eu " + etcdmember.UnitName}
	}
	return []string{
		"see what etcd says: crictl logs $(crictl ps -a --name etcd -q | head -1)",
		"see what the kubelet says: journalctl -xeu kubelet",
	}
}
