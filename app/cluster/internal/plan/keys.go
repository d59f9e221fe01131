package plan

import (
	"errors"
	"maps"

	"github.com/hactl/hactl/app/cluster/internal/spec"
)

// readKeyHolders returns the hosts that have the key of etcd's CA.
func (f *forecast) readKeyHolders() map[string]bool {
	holders := map[string]bool{}
	for name, facts := range f.state.Hosts {
		holders[name] = facts.Files[EtcdCAKey] != ""
	}
	maps.DeleteFunc(holders, func(_ string, has bool) bool { return !has })
	return holders
}

// followKey keeps track of the key of etcd's CA, and refuses a step that deletes its last copy.
func (f *forecast) followKey(s Step) *violation {
	had := len(f.keyHolders) > 0
	getsSharedKeys := s.Has(AddsNode) && f.hosts[s.Host].Role == spec.ControlPlane && f.stacked && had
	switch {
	case s.Has(CreatesKey), s.Action == Copy && s.Path == EtcdCAKey, getsSharedKeys:
		f.keyHolders[s.Host] = true
	case s.Has(DeletesKey):
		delete(f.keyHolders, s.Host)
	}
	if !had || len(f.keyHolders) > 0 || f.intent != converge {
		return nil
	}
	return violates(s.Host, "it has the last copy of "+EtcdCAKey,
		errors.New("without that, no certificate of etcd can be renewed, and no member can join"),
		"first copy that file to a control plane or an etcd host that stays")
}

// shareEtcdKey gives the etcd hosts the key of their CA if only control planes have it, as when the
// hosts have joined without hactl cluster.
func (b *builder) shareEtcdKey(planes []spec.Host) {
	hasKey := func(h spec.Host) bool { return b.facts(h).Files[EtcdCAKey] != "" }
	hosts, holders := b.present(spec.Etcd), where(planes, hasKey)
	lacking := where(hosts, func(h spec.Host) bool { return b.votes(h) && !hasKey(h) }) // a newcomer has got it
	if len(holders) == 0 || len(lacking) < len(hosts) {
		return
	}
	b.add(Stage{Name: "share key", Pace: Serial}, tasks(lacking, "the control planes give up the key of etcd's CA", func(h spec.Host) []Step {
		return []Step{copyFile(holders[0], EtcdCAKey, h, EtcdCAKey)}
	})...)
}
