// Package pki is the phase family of the cluster's certificates: the authorities,
// the certificates that they issue for one control-plane node, and the key pair of
// service accounts. It owns the files below the certificates directory. It never
// overwrites a file, and never replaces an authority while certificates that it
// signed exist.
package pki

import (
	"net/netip"
	"path"
	"time"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// defaultDir is only used to describe what phases read and write.
const defaultDir = "/etc/kubernetes/pki"

// The commands that provide what a phase that runs alone may lack.
const (
	initPhase    = "hactl init phase certs "
	downloadText = "download the shared certificates, with --certificate-key (alone: hactl join phase control-plane-prepare download-certs); " +
		"this prints the key, on a control-plane node: hactl init phase upload-certs --upload-certs; or copy them from another control-plane node"
)

// Task is the input of the phases.
type Task struct {
	Host host.Files
	// Dir is the certificates directory, /etc/kubernetes/pki by default.
	Dir       string
	Algorithm certs.Algorithm
	// CAValidity and Validity are the validity of new authorities and of other
	// certificates; zero means the defaults of package certs.
	CAValidity, Validity time.Duration

	NodeName         string
	AdvertiseAddress netip.Addr
	// EndpointHost is the name or address of the control-plane endpoint, ""
	// without one.
	EndpointHost  string
	ServiceDomain string
	// FirstServiceIPs are the addresses of the kubernetes Service.
	FirstServiceIPs []netip.Addr
	// APIServerSANs, EtcdServerSANs and EtcdPeerSANs are additional names and
	// addresses from the user.
	APIServerSANs, EtcdServerSANs, EtcdPeerSANs []string
	// ExternalEtcd skips the etcd CA and everything that it signs.
	ExternalEtcd bool

	// Keys provides new keys. Nil generates each on demand.
	Keys *certs.KeyPool
	// Now is the clock; nil means time.Now.
	Now func() time.Time
}

func (t *Task) now() time.Time {
	if t.Now == nil {
		return time.Now()
	}
	return t.Now()
}

func (t *Task) path(name string) string { return path.Join(t.Dir, name) }

// Phase makes the certificates of the initial control-plane node.
func Phase() workflow.Phase[Task] {
	p := workflow.Phase[Task]{Name: "certs", Title: "make the certificates", Flags: []string{"cert-dir", "kubernetes-version"}}
	for _, it := range items() {
		if it.authority() {
			p.Phases = append(p.Phases, authorityPhase(it))
		} else {
			p.Phases = append(p.Phases, leafPhase(it, initSource))
		}
	}
	p.Phases = append(p.Phases, accountPhase())
	return p
}

// JoinPhase makes the certificates of a joining control-plane node. It verifies the
// authorities and the key pair of service accounts, which the nodes share, and
// never makes them.
func JoinPhase() workflow.Phase[Task] {
	p := workflow.Phase[Task]{Name: "certs", Title: "make the certificates of this node"}
	p.Phases = append(p.Phases, SharedPhase())
	for _, it := range items() {
		if !it.authority() {
			p.Phases = append(p.Phases, leafPhase(it, joinSource))
		}
	}
	return p
}

// SharedPhase is the first sub-phase of JoinPhase. It verifies the shared files.
func SharedPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{Name: "shared", Title: "verify the certificates of the cluster", Hidden: true, Apply: checkShared}
}

// source returns the fix for a missing authority.
type source func(ca item) string

func initSource(ca item) string { return "make it: " + initPhase + ca.name }

func joinSource(item) string { return downloadText }
