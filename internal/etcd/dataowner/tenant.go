// Package dataowner finds out which Kubernetes cluster the data in an etcd belongs to. etcd
// does not record who owns its keys, so the CA in the data identifies the cluster.
package dataowner

import (
	"bytes"
	"context"
	"encoding/pem"
	"strings"

	"github.com/hactl/hactl/etcd"
)

// Owner is whose data it is.
type Owner int

// The owners.
const (
	Nobody  Owner = iota // there is no data
	Ours                 // a cluster with this node's CA
	Another              // a cluster with another CA
	Unknown              // the data does not show it
)

// witnesses are objects that hold the cluster's CA: the API server writes the
// first as soon as it runs (kube-apiserver v1.37, clusterauthentication), the
// controller manager the other.
var witnesses = []string{
	"configmaps/kube-system/extension-apiserver-authentication",
	"configmaps/kube-system/kube-root-ca.crt",
}

// health is a key that kine keeps below the default prefix.
const health = "/registry/health"

// Look counts the keys of a cluster, which begin with prefix, and says whose they are. The CA
// is that of this node's cluster in PEM, nil if it has none yet.
func Look(ctx context.Context, store etcd.Store, prefix string, ca func(context.Context) ([]byte, error)) (int64, Owner, error) {
	keys, err := store.Count(ctx, prefix)
	if err == nil && keys == 1 && strings.HasPrefix(health, prefix) {
		if _, found, err := store.Read(ctx, health); err != nil || found {
			return 0, Nobody, err
		}
	}
	if err != nil || keys == 0 {
		return 0, Nobody, err
	}
	own, err := ca(ctx)
	if err != nil {
		return keys, Unknown, err
	}
	whose := Unknown
	for _, w := range witnesses {
		value, found, err := store.Read(ctx, prefix+w)
		if err != nil {
			return keys, Unknown, err
		}
		// What is encrypted at rest shows nothing.
		if !found || !bytes.Contains(value, []byte("BEGIN CERTIFICATE")) {
			continue
		}
		if holds(value, own) {
			return keys, Ours, nil
		}
		whose = Another
	}
	return keys, whose, nil
}

// holds reports whether a stored object has all certificates of ca in it. Objects
// are stored as protocol buffers or as JSON, where line breaks are others.
func holds(value, ca []byte) bool {
	found := false
	for block, rest := pem.Decode(ca); block != nil; block, rest = pem.Decode(rest) {
		text := string(pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: block.Bytes}))
		for line := range strings.Lines(text) {
			if line = strings.TrimSpace(line); !strings.HasPrefix(line, "-----") && !bytes.Contains(value, []byte(line)) {
				return false
			}
		}
		found = true
	}
	return found
}

// String describes the owner for people.
func (o Owner) String() string {
	switch o {
	case Ours:
		return "it belongs to a cluster with this node's CA, so that cluster exists"
	case Another:
		return "it belongs to a cluster with another CA"
	case Unknown:
		return "it does not show which cluster it belongs to"
	}
	return "there is none"
}
