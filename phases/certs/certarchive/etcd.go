package certarchive

import (
	"crypto/x509"
	"path"

	"github.com/hactl/hactl/internal/certs/keypair"
)

// Purpose is what credentials of an etcd cluster are for.
type Purpose string

// The purposes for which an etcd host exports credentials.
const (
	ForClient Purpose = "client" // the API servers that use it
	ForMember Purpose = "member" // another host of the cluster
)

// etcdCA is the certificate of etcd's CA. Every bundle of an etcd host has it;
// none has its key.
const etcdCA = "etcd/ca.crt"

// EtcdLayout returns the layout of the credentials that an etcd host exports. Dir
// is the certificates directory.
func EtcdLayout(dir string, p Purpose) Layout {
	l := Layout{Dir: path.Clean(dir), purpose: p, files: []shared{{etcdCA, etcdCA}}}
	for _, i := range p.issued() {
		l.files = append(l.files, shared{i.Cert, i.Cert}, shared{i.Key, i.Key})
	}
	return l
}

// issued is a pair that etcd's CA signs, with its usages.
type issued struct {
	keypair.Files
	usages []x509.ExtKeyUsage
}

// issued returns the pairs of a purpose, nil if the purpose is unknown.
func (p Purpose) issued() []issued {
	const client, server = x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth
	of := func(base string, usages ...x509.ExtKeyUsage) issued {
		return issued{keypair.Pair(base), usages}
	}
	switch p {
	case ForClient:
		return []issued{of("apiserver-etcd-client", client)}
	case ForMember:
		return []issued{of("etcd/server", server), of("etcd/peer", server, client), of("etcd/healthcheck-client", client)}
	}
	return nil
}

// guessPurpose infers the purpose from the names of the files.
func guessPurpose(files Files) Purpose {
	if files.has("etcd/server.crt") || files.has("etcd/peer.crt") {
		return ForMember
	}
	return ForClient
}

// etcd judges the credentials of an etcd cluster.
func (q *review) etcd() {
	q.authority(keypair.Files{Cert: etcdCA})
	for _, i := range q.Layout.purpose.issued() {
		q.issued(i.Files, etcdCA, i.usages)
	}
	for _, name := range q.files.names() {
		switch {
		case q.Layout.contains(name):
		case name == "etcd/ca.key":
			q.addRemoval(name, Unwanted, "the key of the CA stays on the first etcd host", q.remove("", name))
		default:
			q.add(name, Unknown, "it does not belong to the credentials of etcd", q.unknownFix(name))
		}
	}
}
