package lifetest

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Short returns the fixed life, in which the answers of real and simulated hosts are compared.
func Short() Life {
	l, err := Replay(1, []string{
		"switch-snapshots", SwitchEncryption, MoveEtcd, "lose-etcd", "renew", "replace-worker", "repair", "change-chart",
	})
	if err != nil {
		panic(err)
	}
	return l
}

// decisive matches the fields of node facts and status on which plans depend.
var decisive = regexp.MustCompile(`^(facts\.(role|nodeName|address|journal|unfinished|onTrial|resumePending|busy|problems|` +
	`caCertHash|etcdCACertHash|otherCACertHashes|apiServerVersion|etcdTuning\..*|cluster\..*|kubelet\..*|` +
	`loadBalancer\.(installed|running|port|virtualIP)|etcd\.(hasData|staticPod|service|packaged|clusterID|recovering)|software\.containerd\..*|snapshots|renewal)|` +
	`status\.(healthy|incomplete|(rollout|rotation)\..*|etcd\.(voters|mayFail|external|members\.[^.]*\.(address|error))|` +
	`nodes\.items\.[^.]*\.(address|ready|cordoned|roles|version)|apiServers\.items\.[^.]+\.state))$`)

// identifier matches hashes and IDs, which differ between any two clusters.
var identifier = regexp.MustCompile(`(Hash|ID)$`)

// Transcript notes how the answers of the hosts change from step to step, without what differs between sites.
type Transcript struct {
	Site Site
	// Ask runs a command of hactl on a host, and returns its result in JSON.
	Ask func(host string, args ...string) string

	text strings.Builder
	last map[string]string
}

// Note asks the hosts of a cluster after an operation.
func (t *Transcript) Note(operation string, c Cluster) error {
	fields := map[string]string{}
	for _, h := range c.Hosts {
		if err := flatten(fields, h.Name+" facts", json.RawMessage(t.Ask(h.Name, "node", "facts", "--software"))); err != nil {
			return err
		}
	}
	if err := flatten(fields, "cluster status", json.RawMessage(t.Ask(c.Named(ControlPlane)[0], "status", "--skip-diff", "--timeout", "30s"))); err != nil {
		return err
	}
	now, neutral := map[string]string{}, t.neutral(c)
	for key, value := range fields {
		_, path, _ := strings.Cut(key, " ")
		if identifier.MatchString(path) {
			value = "set"
		}
		if decisive.MatchString(path) {
			now[key] = neutral.Replace(value)
		}
	}
	t.noteChanges(operation, now)
	return nil
}

func (t *Transcript) noteChanges(operation string, now map[string]string) {
	fmt.Fprintln(&t.text, "#", operation)
	both := maps.Clone(now)
	maps.Copy(both, t.last)
	for _, key := range slices.Sorted(maps.Keys(both)) {
		if now[key] != t.last[key] {
			fmt.Fprintln(&t.text, strings.TrimSpace(key+": "+now[key]))
		}
	}
	t.last = now
}

func (t *Transcript) neutral(c Cluster) *strings.Replacer {
	s := t.Site
	words := strings.Fields(s.Recipient)
	key := strings.Join(words[:min(2, len(words))], " ") // without the comment of an SSH key
	pairs := []string{s.VirtualIP, "VIRTUAL", key, "RECIPIENT", s.Kubernetes[0], "OLD", s.Kubernetes[1], "NEW"}
	var addresses []string
	for _, h := range c.Hosts {
		addresses = append(addresses, s.Address(h.Name), "@"+h.Name)
	}
	// Of two addresses, one can begin with the other.
	byLength := slices.SortedStableFunc(slices.Chunk(append(pairs, addresses...), 2), func(a, b []string) int { return len(b[0]) - len(a[0]) })
	return strings.NewReplacer(slices.Concat(byLength...)...)
}

func (t *Transcript) String() string { return t.text.String() }

// flatten enters each value of a document that is not zero under its path. Objects in lists go by their names.
func flatten(fields map[string]string, path string, document json.RawMessage) error {
	var object map[string]json.RawMessage
	var texts []string
	var list []json.RawMessage
	switch {
	case !json.Valid(document):
		return fmt.Errorf("%s is not JSON: %.100s", path, document)
	case json.Unmarshal(document, &object) == nil:
		for name, value := range object {
			if err := flatten(fields, path+"."+name, value); err != nil {
				return err
			}
		}
	case json.Unmarshal(document, &texts) == nil:
		slices.Sort(texts)
		document = json.RawMessage(strings.Join(texts, " "))
		fallthrough
	case json.Unmarshal(document, &list) != nil:
		if value := strings.Trim(string(document), `"`); !slices.Contains([]string{"", "0", "false"}, value) {
			fields[path] = value
		}
	}
	for _, item := range list {
		var named struct{ Name string }
		_ = json.Unmarshal(item, &named) // other items have no name
		if err := flatten(fields, path+"."+named.Name, item); err != nil {
			return err
		}
	}
	return nil
}
