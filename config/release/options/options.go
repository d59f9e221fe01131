// Package options knows the flags and feature gates of Kubernetes' components and of etcd,
// for each minor version. The program in directory generate writes its data.
package options

import (
	_ "embed"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/hactl/hactl/config/release"
)

// Etcd is the one program with versions and gates of its own.
const Etcd = "etcd"

// The lists of gates. A list of flags is named after its program.
const (
	Gates     = "gates"
	EtcdGates = "etcd-gates"
)

//go:embed options.txt
var text string

var known = sync.OnceValue(func() Lists { return Parse(text) })

// Set is what one version of a program accepts.
type Set struct {
	// Flags are sorted names without dashes, hidden flags included.
	Flags []string

	// gates are "Name", or "Name=true" for one that is locked.
	gates []string
	// backports are the gates of the next minor version, if the program is a later patch
	// release than the one that was asked: it may have got them with a fix.
	backports []string
	// underscores means that "_" is read as "-" (component-base, cli/flag/flags.go).
	underscores bool
}

// Of returns the options of "kube-apiserver", "kube-controller-manager", "kube-scheduler",
// "kube-proxy", "kubelet" or "etcd". Ok is false if they are not known for that version.
func Of(program, version string) (s Set, ok bool) {
	lists := known()
	if program == Etcd {
		minor := release.Etcd(version).Minor()
		s = Set{Flags: lists[Etcd][minor], gates: lists[EtcdGates][minor]}
		return s, s.Flags != nil
	}
	r, ok := release.Of(version)
	if !ok {
		return Set{}, false
	}
	s = Set{Flags: lists[program][r.Minor()], gates: lists[Gates][r.Minor()], underscores: true}
	if next, ok := r.Next(); ok && release.Older(r.Version, version) {
		s.backports = lists[Gates][next.Minor()]
	}
	return s, s.Flags != nil
}

// HasFlag reports whether the program has the flag, which is named without dashes.
func (s Set) HasFlag(name string) bool {
	if s.underscores {
		name = strings.ReplaceAll(name, "_", "-")
	}
	return slices.Contains(s.Flags, name)
}

// RefusesGate returns why the program exits with that value of a feature gate, or "".
func (s Set) RefusesGate(name string, on bool) string {
	switch {
	case slices.Contains(s.gates, name+"="+strconv.FormatBool(!on)):
		return fmt.Sprintf("cannot set feature gate %s to %t, feature is locked to %t", name, on, !on)
	case slices.Contains(s.gates, name+"="+strconv.FormatBool(on)), slices.Contains(s.gates, name), slices.Contains(s.backports, name):
		return ""
	}
	return "unrecognized feature gate: " + name
}
