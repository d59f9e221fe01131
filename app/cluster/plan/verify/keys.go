package verify

import (
	"errors"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
)

// readKeyHolders returns the control planes and etcd hosts that have each of the sharedKeys.
func (f *forecast) readKeyHolders() map[string]map[string]bool {
	holders := map[string]map[string]bool{}
	for _, key := range view.SharedKeys {
		holders[key] = map[string]bool{}
		for name, facts := range f.Observed.Hosts {
			if !f.hosts[name].Role.Untrusted() && facts.Files[view.KeyFile(f.Spec, key)] != "" {
				holders[key][name] = true
			}
		}
	}
	return holders
}

// followKeys keeps track of the sharedKeys, and refuses a step that deletes the last copy of one.
func (f *forecast) followKeys(s step.Step) (last *Violation) {
	for _, key := range view.SharedKeys {
		holders := f.keyHolders[key]
		had := len(holders) > 0
		joins := s.Has(step.AddsNode) && f.hosts[s.Host].Role == spec.ControlPlane && (f.stacked || key != view.EtcdCAKey)
		switch {
		case s.Declares(step.CreatesKey.Of(key)), s.Action == step.Copy && s.Path == key, joins && had:
			holders[s.Host] = true
		case s.Has(step.KeepsKeys) && holders[s.Host]:
			holders[s.Host+":kept"] = true
		case s.Declares(step.DeletesKey.Of(key)):
			delete(holders, s.Host)
		}
		if had && len(holders) == 0 && f.Intent != view.Destroy && last == nil {
			last = lastCopy(s.Host, view.KeyFile(f.Spec, key))
		}
	}
	return last
}

func lastCopy(host, file string) *Violation {
	if file == view.EtcdCAKey {
		return Violates(host, "it has the last copy of "+file,
			errors.New("without that, no certificate of etcd can be renewed, and no member can join"),
			"first copy that file to a control plane or an etcd host that stays")
	}
	return Violates(host, "it has the last copy of "+file, errors.New("no host can make that key again"),
		"first copy that file to a control plane that stays")
}
