package clustertest

import (
	"maps"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// RotationKey is the secret that opens the new keys of a CA rotation.
const RotationKey = "secret-of-the-rotation"

const rotationKeyFile = "/etc/kubernetes/pki/rotation.key"

// keyChange is a rotation that is under way.
type keyChange struct {
	kind    string
	command []string
	stages  []string // the current one first
	roles   []nodeinfo.Role
	done    map[string]bool
	paused  bool
}

func (w *World) pending(roles ...nodeinfo.Role) (names []string) {
	for _, role := range roles {
		for _, name := range slices.Sorted(maps.Keys(w.Machines)) {
			if w.Machines[name].Role == role && !w.change.done[name] && (w.Nodes[name] != nil || w.Members[name]) {
				names = append(names, name)
			}
		}
	}
	return names
}

// Rotation returns the change of keys that is under way, or nil.
func (w *World) Rotation() *nodeinfo.Rotation {
	c := w.change
	if c == nil {
		return nil
	}
	r := &nodeinfo.Rotation{Kind: c.kind, Stage: c.stages[0], Command: c.command, Next: w.pending(c.roles...)}
	if len(w.pending(nodeinfo.ControlPlane)) == 0 && !c.paused {
		names := slices.Sorted(maps.Keys(w.Nodes))
		r.Next = append(r.Next, names[slices.IndexFunc(names, func(name string) bool { return w.Nodes[name].controlPlane })])
	}
	return r
}

func (p *process) reportRotation() error {
	result := struct {
		Rotation *nodeinfo.Rotation
		Outcome  string
	}{Rotation: p.Rotation()}
	if result.Rotation == nil {
		result.Rotation, result.Outcome = &nodeinfo.Rotation{Finished: true}, p.outcome
	}
	p.result = encode(result)
	return nil
}

// takeStages calls act for each stage that this host can take now. Control planes end stages.
func (p *process) takeStages(act func(stage string)) error {
	for c := p.change; p.change != nil; {
		if !c.done[p.m.Hostname] {
			p.disrupt(p.m, time.Second)
			act(c.stages[0])
			c.done[p.m.Hostname] = true
		}
		if p.m.Role != nodeinfo.ControlPlane || len(p.pending(c.roles...)) > 0 {
			break
		}
		if c.paused = c.stages[0] == "sign" && !p.has("--finish"); c.paused {
			break
		}
		if c.stages, c.done = c.stages[1:], map[string]bool{}; len(c.stages) == 0 {
			p.change = nil
		}
	}
	return p.reportRotation()
}

func (p *process) changeEncryption() error {
	if p.change == nil && !p.has("--continue") {
		p.change = &keyChange{
			kind: "encryption", command: p.argv[1:3], stages: []string{"read", "write"},
			roles: []nodeinfo.Role{nodeinfo.ControlPlane}, done: map[string]bool{},
		}
	}
	return p.takeStages(func(string) {
		if atrest.Set(p.Config, atrest.Enabled); p.has("disable") {
			atrest.Set(p.Config, atrest.Disabled)
		}
	})
}

func (p *process) rotateCA() error {
	isWorker := p.m.Role == nodeinfo.Worker
	switch c := p.change; {
	case isWorker && len(p.stdin) > 0:
		return refusal("a worker must not get the key of the rotation")
	case c == nil && p.has("all"):
		p.m.Disk[rotationKeyFile], p.outcome = RotationKey, "finished"
		p.change = &keyChange{
			kind: "ca", stages: []string{"trust", "sign", "finish"}, done: map[string]bool{},
			roles: []nodeinfo.Role{nodeinfo.ControlPlane, nodeinfo.EtcdHost, nodeinfo.Worker},
		}
	case c == nil:
	case p.has("--rollback") && p.outcome != "rolled-back":
		c.stages, c.done, c.paused, p.outcome = []string{"withdraw"}, map[string]bool{}, false, "rolled-back"
	case isWorker && len(p.pending(nodeinfo.ControlPlane)) > 0:
		return refusal("the control planes come first")
	case !isWorker && c.stages[0] == "trust" && p.m.Disk[rotationKeyFile] == "" && string(p.stdin) != RotationKey:
		return refusal("this host needs the key of the rotation")
	}
	return p.takeStages(func(stage string) {
		switch f := &p.m.Facts; {
		case f.CACertHash == "":
		case stage == "trust":
			f.OtherCACertHashes = []string{"sha256:" + Sum(f.CACertHash)}
		case stage == "sign":
			f.CACertHash, f.OtherCACertHashes = f.OtherCACertHashes[0], []string{f.CACertHash}
		default:
			f.OtherCACertHashes, p.ca = nil, f.CACertHash
		}
	})
}

// ChangesKeys reports whether a CA rotation or a change of encryption is unfinished.
func (w *World) ChangesKeys() bool { return w.change != nil }
