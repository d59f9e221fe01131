package view

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// Keepers answers questions about the hosts that save snapshots.
type Keepers struct {
	Spec *spec.Spec
	// Facts has the hosts that answer, by name.
	Facts map[string]*nodeinfo.Facts
}

// Keepers returns the control planes and etcd hosts that answer, with their facts.
func (v *View) Keepers() Keepers {
	k := Keepers{Spec: v.Spec, Facts: map[string]*nodeinfo.Facts{}}
	for _, h := range v.Answering(spec.ControlPlane, spec.Etcd) {
		k.Facts[h.Name] = &v.Facts(h).Facts
	}
	return k
}

// Hosts returns the control planes and etcd hosts that answer and stay.
func (k Keepers) Hosts() []spec.Host {
	return slices.DeleteFunc(k.Spec.Present(spec.ControlPlane, spec.Etcd), func(h spec.Host) bool { return k.Facts[h.Name] == nil })
}

// State returns what a host has of the timer.
func (k Keepers) State(h spec.Host) nodeinfo.DefaultState {
	return k.Facts[h.Name].Defaults[defaults.Snapshots.Name]
}

// IsKeyless reports whether a host has an active timer for keyless snapshots.
func (k Keepers) IsKeyless(h spec.Host) bool {
	return slices.Contains(k.Facts[h.Name].Snapshots, spec.KeylessFlag)
}

// HasKey reports whether a host has another active timer.
func (k Keepers) HasKey(h spec.Host) bool {
	return len(k.Facts[h.Name].Snapshots) > 0 && !k.IsKeyless(h)
}

// Obstacle returns why a host must save no keyless snapshots, "" if it may.
func (k Keepers) Obstacle(h spec.Host) string {
	if k.Facts[h.Name].Disks.Exposes() {
		return snapshot.Exposing
	}
	return k.RemoteObstacle(h)
}

// RemoteObstacle is Obstacle for the data that a control plane would fetch from other machines.
func (k Keepers) RemoteObstacle(h spec.Host) string {
	if h.Role != spec.ControlPlane {
		return ""
	}
	isEncryptedMember := func(other spec.Host) bool { return other.Role == spec.Etcd && k.Facts[other.Name].Disks.EncryptedData }
	if slices.ContainsFunc(k.Hosts(), isEncryptedMember) && !k.Facts[h.Name].Disks.EncryptedSnapshots {
		return snapshot.Exposing
	}
	return k.Spec.KeylessObstacle()
}
