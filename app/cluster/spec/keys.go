package spec

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
)

// controlPlaneKeys are the cluster's private keys, below the certificates directory.
var controlPlaneKeys = []string{
	"ca.key", "sa.key", "front-proxy-ca.key", "front-proxy-client.key", "apiserver.key", "apiserver-kubelet-client.key", EtcdClientKey,
}

// MayHold reports whether a host of a role may get the file with that path: false for the keys and
// passwords of the cluster that its role does not need.
func (s *Spec) MayHold(role Role, file string) bool {
	switch name, isBelow := s.belowCertificates(file); {
	case role == ControlPlane:
		return true
	case isBelow && path.Dir(name) == "etcd" && path.Ext(name) == ".key":
		return role == Etcd
	case isBelow && slices.Contains(controlPlaneKeys, name):
		return role == Etcd && name == EtcdClientKey
	}
	return !slices.Contains(s.credentials(), file)
}

func (s *Spec) belowCertificates(file string) (name string, isBelow bool) {
	if name, isBelow = strings.CutPrefix(file, path.Clean(s.Cluster.CertificatesDir)+"/"); isBelow {
		return name, true
	}
	return strings.CutPrefix(file, config.DefaultCertsDir+"/") // that of etcd hosts
}

// credentials returns the files outside the certificates directory that give access to the cluster's data.
func (s *Spec) credentials() []string {
	encryption, _ := config.LastArg(s.Cluster.APIServer.ExtraArgs, "encryption-provider-config")
	files := []string{config.KubernetesDir + "/admin.conf", config.KubernetesDir + "/super-admin.conf", encryption.Value}
	if d := s.Cluster.Datastore; d != nil {
		files = append(files, d.PasswordFile, d.KeyFile)
	}
	if e := s.Cluster.Etcd.External; e != nil {
		files = append(files, e.KeyFile)
	}
	return slices.DeleteFunc(files, func(name string) bool { return name == "" })
}

// withholds reports whether a host of a role does not get a file, although the file's entry includes it.
func (s *Spec) withholds(f File, role Role) bool {
	_, isBelow := s.belowCertificates(f.To)
	unaddressedKey := f.Role == "" && isBelow && path.Ext(f.To) == ".key"
	return !s.MayHold(role, f.To) || unaddressedKey && role != ControlPlane && role != Etcd
}

// checkKeys names the entries of files that would send a key to hosts that do not need it.
func (l *loader) checkKeys() {
	var list []config.Problem
	first := len(l.Files) - min(len(l.Documents.Hosts.Files), MaxFiles) // after those that other fields name
	for i, f := range l.Files[first:] {
		exposed := func(h Host) bool { return f.addresses(h) && l.withholds(f, h.Role) }
		if f.Mode&0o044 != 0 && !l.MayHold(Worker, f.To) {
			l.problem(fmt.Sprintf("files[%d].mode", i), `remove it, or write "0600"`, "would let other users read the secret %s", f.To)
		}
		if slices.ContainsFunc(l.Hosts, exposed) {
			list = append(list, config.Problem{
				Path: fmt.Sprintf("files[%d].to", i), What: f.To + " is secret, and goes only to hosts whose role needs it",
				Fix: "set role: control-plane for it",
			})
		}
	}
	l.Documents.Locate(list)
	l.Unbuildable = append(l.Unbuildable, list...)
	for _, p := range list {
		l.Warnings = append(l.Warnings, p.String())
	}
}
