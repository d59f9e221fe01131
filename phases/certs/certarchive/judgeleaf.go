package certarchive

import (
	"errors"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/certs/keypair"
)

// apiserver is a certificate that names its node. Every control-plane node has it.
const apiserver = "apiserver"

// withoutMember is the condition for removing files of an external etcd.
const withoutMember = "if no member of etcd runs on this node"

// ordered returns the certificates that name their node before the others, which
// are taken for the same node's.
func (q *review) ordered() []keypair.Leaf {
	list := slices.Clone(q.Leaves)
	slices.SortStableFunc(list, func(a, b keypair.Leaf) int { return rank(a) - rank(b) })
	return list
}

func rank(l keypair.Leaf) int {
	switch {
	case l.Base == apiserver:
		return 0
	case names(l):
		return 1
	}
	return 2
}

// names says whether a certificate names its node.
func names(l keypair.Leaf) bool { return len(l.Want.DNSNames)+len(l.Want.IPs) > 0 }

// leaf judges a certificate that each node makes for itself.
func (q *review) leaf(l keypair.Leaf) {
	p := l.Files()
	if q.Layout.contains(p.Cert) || !q.files.has(p.Cert) && !q.files.has(p.Key) {
		return
	}
	if q.Layout.External && strings.HasPrefix(l.Base, "etcd/") {
		q.unwanted(p, "etcd is external: this belongs on an etcd host", withoutMember)
		return
	}
	why, stranger := q.foreign(l, p)
	switch {
	case stranger:
		q.unwanted(p, why, "")
	case q.Travel:
		q.unwanted(p, "each node makes its own", "")
	case !q.files.has(p.Cert):
		q.addRemoval(p.Key, Wrong, "its certificate "+p.Cert+" is missing", q.remove("", p.Key))
	default:
		q.own(l, p)
	}
}

// foreign says whether a certificate is another node's, and why.
func (q *review) foreign(l keypair.Leaf, p keypair.Files) (string, bool) {
	if !names(l) {
		server := q.stateOf(apiserver + ".crt")
		switch {
		case server == Unwanted:
			return "it came with another node's " + apiserver + ".crt; each node makes its own", true
		case server == "":
			return "each node makes its own, and it is unclear which node this one is from", true
		}
		return "", false
	}
	list, err := certs.ParseCerts(q.files[p.Cert].Data)
	if err != nil {
		return "", false
	}
	var sans *certs.MissingSANError
	for _, err := range certs.Verify(certs.Pair{Cert: list[0]}, list[0], l.Want, q.Now) {
		if errors.As(err, &sans) {
			return "it is another node's: " + sans.Error() + "; it names " + strings.Join(named(list[0].DNSNames, list[0].IPAddresses), ", "), true
		}
	}
	return "", false
}

// named lists the names and addresses of a certificate, without those that the
// certificates of all nodes have.
func named[IP interface{ String() string }](dns []string, ips []IP) []string {
	list := slices.DeleteFunc(slices.Clone(dns), func(n string) bool {
		return n == "localhost" || n == "kubernetes" || strings.HasPrefix(n, "kubernetes.default")
	})
	for _, ip := range ips {
		if a, err := netip.ParseAddr(ip.String()); err != nil || !a.IsLoopback() {
			list = append(list, ip.String())
		}
	}
	if len(list) == 0 {
		return []string{"nothing"}
	}
	return list
}

// stateOf returns the state in the first finding about a file: Good without
// findings, "" if the file does not exist.
func (q *review) stateOf(name string) State {
	if !q.files.has(name) {
		return ""
	}
	for _, f := range q.findings {
		if f.File == name {
			return f.State
		}
	}
	return Good
}

// own judges a certificate of this node.
func (q *review) own(l keypair.Leaf, f keypair.Files) {
	pair := q.load(f)
	if !q.files.has(f.Key) {
		q.addRemoval(f.Key, Missing, "its certificate exists", q.remove("", f.Cert))
	}
	if pair.KeyInCert {
		q.add(f.Cert, Doubtful, "it contains a private key, and other users can read it: the key belongs in "+f.Key, "")
	}
	if ca := q.cas[keypair.Pair(l.Authority).Cert]; pair.Cert != nil && ca != nil {
		q.report(keypair.Issued(pair, f, ca, l.Want, q.Now), q.remove("", f.Cert, f.Key))
		q.soon(f.Cert, pair.Cert)
	}
}

// unwanted reports a pair that must not exist. Condition, if it is not "", is put
// before the command that removes it.
func (q *review) unwanted(p keypair.Files, why, condition string) {
	for _, name := range []string{p.Cert, p.Key} {
		if q.files.has(name) {
			q.addRemoval(name, Unwanted, why, q.remove(condition, p.Cert, p.Key))
		}
	}
}

// others judges files that belong neither to the layout nor to the node.
func (q *review) others() {
	leaves := map[string]bool{}
	for _, l := range q.Leaves {
		leaves[l.Base+".crt"], leaves[l.Base+".key"] = true, true
	}
	for _, name := range q.files.names() {
		switch {
		case q.Layout.contains(name) || leaves[name] || q.Layout.isKeyring(name):
		case strings.HasPrefix(name, outside+"/"):
		case q.Layout.External && (name == "etcd/ca.key" || name == "etcd-ca.key"):
			q.addRemoval(name, Unwanted, "etcd is external: only its own hosts may have the key of its CA", q.remove(withoutMember, name))
		case slices.ContainsFunc(q.Layout.files, func(f shared) bool { return f.key == name }):
			q.addRemoval(name, Misplaced, "another file is already in its place", q.remove("", name))
		case path.Ext(name) == ".conf":
			q.addRemoval(name, Unwanted, "a kubeconfig file belongs to one node or one user", q.remove("", name))
		default:
			q.add(name, Unknown, "control-plane nodes do not share this file", q.unknownFix(name))
		}
	}
}

func (q *review) unknownFix(name string) string {
	if !q.Travel {
		return ""
	}
	return q.commandf("mv %s elsewhere", q.word(name))
}
