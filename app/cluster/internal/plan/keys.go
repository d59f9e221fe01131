package plan

import (
	"errors"
	"strings"

	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// keptKeys has a directory for each time that a recovery has kept the certificates and keys of a control plane.
const keptKeys = "/var/lib/hactl/keys-before-recovery"

// sharedKeys are the keys that no host can make again, at their usual places.
var sharedKeys = []string{EtcdCAKey, pki + "ca.key", pki + "front-proxy-ca.key", pki + "sa.key"}

// KeyFiles returns where the control planes of a file have the keys that no host can make again.
func KeyFiles(s *spec.Spec) (files []string) {
	for _, key := range sharedKeys {
		files = append(files, keyFile(s, key))
	}
	return files
}

func keyFile(s *spec.Spec, key string) string {
	if key == EtcdCAKey { // etcd hosts have no other place for it
		return key
	}
	return s.Cluster.CertificatesDir + "/" + strings.TrimPrefix(key, pki)
}

// resetKeepingKeys returns the steps that reset a control plane in a recovery. A reset moves the data
// aside, but deletes the keys, without which that data is of no use.
func (b *builder) resetKeepingKeys(h spec.Host) []Step {
	const script = `test -d "$0" || exit 0; mkdir -p "$1"; to=$(mktemp -d "$1/$(date -u +%Y%m%d-%H%M%S)-XXX"); cp -aH "$0" "$to"; sync -f "$to"`
	b.caveat("control planes that are reset keep their certificates and keys in " + keptKeys + "; delete those together with the old data")
	keep := command(h, "sh", "-ec", script, b.spec.Cluster.CertificatesDir, keptKeys).does(KeepsKeys).titled("keep the keys")
	return []Step{keep, resetNode(h, "--force").muting(nodeinfo.WarnMemberStays)}
}

// readKeyHolders returns the control planes and etcd hosts that have each of the sharedKeys.
func (f *forecast) readKeyHolders() map[string]map[string]bool {
	holders := map[string]map[string]bool{}
	for _, key := range sharedKeys {
		holders[key] = map[string]bool{}
		for name, facts := range f.state.Hosts {
			if !f.hosts[name].Role.Untrusted() && facts.Files[keyFile(f.spec, key)] != "" {
				holders[key][name] = true
			}
		}
	}
	return holders
}

// followKeys keeps track of the sharedKeys, and refuses a step that deletes the last copy of one.
func (f *forecast) followKeys(s Step) (last *violation) {
	for _, key := range sharedKeys {
		holders := f.keyHolders[key]
		had := len(holders) > 0
		joins := s.Has(AddsNode) && f.hosts[s.Host].Role == spec.ControlPlane && (f.stacked || key != EtcdCAKey)
		switch {
		case s.declares(CreatesKey.of(key)), s.Action == Copy && s.Path == key, joins && had:
			holders[s.Host] = true
		case s.Has(KeepsKeys) && holders[s.Host]:
			holders[s.Host+":"+keptKeys] = true
		case s.declares(DeletesKey.of(key)):
			delete(holders, s.Host)
		}
		if had && len(holders) == 0 && f.intent != destroy && last == nil {
			last = lastCopy(s.Host, keyFile(f.spec, key))
		}
	}
	return last
}

func lastCopy(host, file string) *violation {
	if file == EtcdCAKey {
		return violates(host, "it has the last copy of "+file,
			errors.New("without that, no certificate of etcd can be renewed, and no member can join"),
			"first copy that file to a control plane or an etcd host that stays")
	}
	return violates(host, "it has the last copy of "+file, errors.New("no host can make that key again"),
		"first copy that file to a control plane that stays")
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
