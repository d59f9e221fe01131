// Package kubevip recognizes kube-vip in a pod, and says whether it works. hactl neither installs nor
// configures kube-vip, but must know it: it holds the endpoint's address on one control plane at a time.
//
// The names and defaults are those of kube-vip's cmd/kube-vip.go and pkg/kubevip/config_envvar.go.
package kubevip

import (
	"cmp"
	"errors"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// Name is how messages call it.
const Name = "kube-vip"

// ErrOldKubeconfig says that a kube-vip goes on with a kubeconfig that was replaced. It reads that only once.
var ErrOldKubeconfig = errors.New("it would fail once the old keys are withdrawn")

// Instance is a kube-vip that serves the control plane.
type Instance struct {
	// Container is its name in the pod.
	Container string
	// Addresses are IP addresses or DNS names. The list is empty if the pod takes them from a file or
	// another object. They come from outside.
	Addresses []string
	// Lease is zero if it elects no holder, as with BGP, where each host announces the address.
	Lease Lease
}

// Lease is the one whose holder has the address. It names that holder by its Node or its hostname.
type Lease struct {
	Namespace, Name string
	// Duration is how long the address stays unused after its holder has died.
	Duration time.Duration
	// Retry is the shortest time between two tries of another host to get the Lease.
	Retry time.Duration
}

// DefaultLease returns the defaults of v1.2. Earlier versions had shorter times, which their manifests state.
func DefaultLease() Lease {
	return Lease{Namespace: "kube-system", Name: "plndr-cp-lock", Duration: 15 * time.Second, Retry: 2 * time.Second}
}

// Handover returns the longest time that another host takes to get a Lease that was released. It waits
// for up to 2.2 times Retry (client-go v0.37, tools/leaderelection, JitterFactor).
func (l Lease) Handover() time.Duration { return l.Retry * 22 / 10 }

// Find returns the kube-vip of a manifest, a mirror pod or a DaemonSet's pod. It returns nil for other
// pods, and for a kube-vip that serves only Services.
func Find(pod *corev1.Pod) *Instance {
	for _, c := range pod.Spec.Containers {
		s := settings{c}
		addresses := addressesIn(cmp.Or(s.value("address", "address"), s.value("vip_address", "vip")))
		if !s.servesControlPlane(addresses) {
			continue
		}
		return &Instance{Container: c.Name, Addresses: addresses, Lease: s.lease()}
	}
	return nil
}

func addressesIn(list string) (addresses []string) {
	for address := range strings.SplitSeq(list, ",") {
		if address = canonical(strings.TrimSpace(address)); address != "" {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

func canonical(host string) string {
	if address, err := netip.ParseAddr(host); err == nil {
		return address.Unmap().String()
	}
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

// settings reads a container as kube-vip does: a variable overrides a flag.
type settings struct{ corev1.Container }

func (s settings) words() []string { return slices.Concat(s.Command, s.Args) }

func (s settings) servesControlPlane(addresses []string) bool {
	image, _, _ := strings.Cut(s.Image, "@")
	isProgram := func(file string) bool { return strings.HasPrefix(path.Base(file), Name) }
	named := isProgram(image) || slices.ContainsFunc(s.Command, isProgram)
	if slices.Contains(s.words(), "start") { // the first versions had this command for the control plane
		return named && len(addresses) > 0
	}
	// A mirror may have given the image another name.
	hasOwnVariable := slices.ContainsFunc(s.Env, func(v corev1.EnvVar) bool { return strings.HasPrefix(v.Name, "vip_") })
	return (named || hasOwnVariable) && s.enabled("cp_enable", "controlplane")
}

func (s settings) lease() Lease {
	// With ARP, it elects a holder whatever the setting says.
	elects := s.enabled("vip_leaderelection", "leaderElection") || s.enabled("vip_arp", "arp")
	if !elects || s.flag("leaderElectionType") == "etcd" {
		return Lease{}
	}
	usual := DefaultLease()
	namespace := s.value("cp_namespace", "namespace")
	name := s.value("vip_leasename", "leaseName")
	if parts := strings.Split(name, "/"); len(parts) > 1 { // kube-vip v1.1, pkg/lease/lease.go
		namespace = parts[0]
		name = parts[1]
	}
	return Lease{
		Namespace: cmp.Or(namespace, usual.Namespace),
		Name:      cmp.Or(name, usual.Name),
		Duration:  cmp.Or(s.seconds("vip_leaseduration", "leaseDuration"), usual.Duration),
		Retry:     cmp.Or(s.seconds("vip_retryperiod", "leaseRetry"), usual.Retry),
	}
}

func (s settings) value(variable, flag string) string {
	return cmp.Or(s.variable(variable), s.flag(flag))
}

func (s settings) variable(name string) (value string) {
	for _, v := range s.Env {
		if v.Name == name {
			value = v.Value
		}
	}
	return value
}

func (s settings) flag(name string) (value string) {
	words := s.words()
	for i, word := range words {
		if rest, found := strings.CutPrefix(word, "--"+name+"="); found {
			value = rest
		} else if word == "--"+name && i+1 < len(words) {
			value = words[i+1]
		}
	}
	return value
}

func (s settings) enabled(variable, flag string) bool {
	if s.variable(variable) == "" && slices.Contains(s.words(), "--"+flag) {
		return true
	}
	on, _ := strconv.ParseBool(s.value(variable, flag))
	return on
}

// seconds returns zero for a value that is missing or absurd.
func (s settings) seconds(variable, flag string) time.Duration {
	n, err := strconv.ParseUint(s.value(variable, flag), 10, 12)
	if err != nil {
		return 0
	}
	return time.Duration(n) * time.Second
}
