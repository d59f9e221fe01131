package view

import (
	"strings"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
)

const pki = config.DefaultCertsDir + "/"

// EtcdCAKey is the key of etcd's CA.
const EtcdCAKey = pki + "etcd/ca.key"

// SharedKeys are the keys that no host can make again, at their usual places.
var SharedKeys = []string{EtcdCAKey, pki + "ca.key", pki + "front-proxy-ca.key", pki + "sa.key"}

// KeyFiles returns where the control planes of a file have the keys that no host can make again.
func KeyFiles(s *spec.Spec) (files []string) {
	for _, key := range SharedKeys {
		files = append(files, KeyFile(s, key))
	}
	return files
}

// KeyFile returns where the control planes of a file have one of the SharedKeys.
func KeyFile(s *spec.Spec, key string) string {
	if key == EtcdCAKey { // etcd hosts have no other place for it
		return key
	}
	return s.Cluster.CertificatesDir + "/" + strings.TrimPrefix(key, pki)
}
