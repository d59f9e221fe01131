package drift

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/patch"
	"github.com/hactl/hactl/templates/staticpod"
)

// Adoption is the input of RecordPhase.
type Adoption struct {
	// Host is the machine itself, not Host of this package.
	Host host.Host
	API  kube.API
	// Limit is how long the API server may take to accept a change.
	Limit time.Duration
	// Journal is that of the node, nil if it has none.
	Journal *nodefiles.Record
	// Names selects files and objects; none means all.
	Names []string
	// Items are compared with the configuration alone, without what was adopted before.
	// Without items, what was adopted is forgotten.
	Items []Item
}

// RecordPhase records the selected changes, in place of what was recorded of the same
// files and objects.
func RecordPhase() workflow.Phase[Adoption] {
	return workflow.Phase[Adoption]{
		Name: "record", Title: "record the changes that stay", Worker: true,
		Writes: []string{nodefiles.JournalPath, path.Dir(changeOf("")), "ConfigMap kube-system/" + objectsName},
		Apply: func(ctx context.Context, t *Adoption) error {
			objects, err := ReadObjects(ctx, t.API, t.Limit)
			if err != nil {
				return err
			}
			before := maps.Clone(objects.data)
			if err := objects.change(t.selected, t.Items); err != nil {
				return err
			}
			if err := t.recordFiles(ctx); err != nil || maps.Equal(before, objects.data) {
				return err
			}
			return objects.write(ctx, t.API, t.Limit)
		},
	}
}

func (t *Adoption) selected(name string) bool {
	return len(t.Names) == 0 || slices.Contains(t.Names, name)
}

func (t *Adoption) recordFiles(ctx context.Context) error {
	var r nodefiles.Record
	if t.Journal != nil {
		r = *t.Journal
	}
	r.Patches, r.Adopted = maps.Clone(r.Patches), maps.Clone(r.Adopted)
	maps.DeleteFunc(r.Patches, func(name, _ string) bool {
		target, _, _ := strings.Cut(strings.TrimSuffix(path.Base(name), ".json"), "+")
		return strings.HasPrefix(name, nodefiles.AdoptedPatches) && t.selected(fileOf(target))
	})
	maps.DeleteFunc(r.Adopted, func(name, _ string) bool { return t.selected(name) })
	for _, file := range texts {
		if t.selected(file) {
			if err := t.Host.Remove(ctx, changeOf(file)); err != nil {
				return err
			}
		}
	}
	for _, it := range t.Items {
		if it.object != nil || !t.selected(it.Name) {
			continue
		}
		if err := t.recordFile(ctx, &r, it); err != nil {
			return fmt.Errorf("adopt %s: %w", it.Name, err)
		}
	}
	old := nodefiles.Record{}
	if t.Journal != nil {
		old = *t.Journal
	}
	if maps.Equal(old.Patches, r.Patches) && maps.Equal(old.Adopted, r.Adopted) {
		return nil
	}
	return nodefiles.WriteJournal(ctx, t.Host, r)
}

// fileOf returns the file that the patches of a target change.
func fileOf(target string) string {
	if target == patch.KubeletConfiguration {
		return path.Join(config.KubeletDir, "config.yaml")
	}
	return staticpod.Path(config.ManifestsDir, target)
}

func (t *Adoption) recordFile(ctx context.Context, r *nodefiles.Record, it Item) error {
	if !it.Adoptable() {
		workflow.Warn(ctx, it.Name+" is missing, stopped or not usable as it is; to repair it: hactl diff --drop "+it.Name)
		return nil
	}
	if isTimer(it.Name) {
		adopt(r, it.Name, stopped)
		return nil
	}
	want, live := it.file.New, it.file.Old
	for _, target := range patch.Targets() {
		if fileOf(target) != it.Name {
			continue
		}
		patches, err := between(target, want, live)
		if r.Patches == nil {
			r.Patches = map[string]string{}
		}
		for name, content := range patches {
			r.Patches[nodefiles.AdoptedPatches+name] = content
		}
		return err
	}
	if slices.Contains(texts, it.Name) {
		return t.Host.WriteFile(ctx, changeOf(it.Name), textChange(want, live), 0o600)
	}
	adopt(r, it.Name, string(live))
	return nil
}

func adopt(r *nodefiles.Record, name, state string) {
	if r.Adopted == nil {
		r.Adopted = map[string]string{}
	}
	r.Adopted[name] = state
}

// Adoptable reports whether the item is a choice that can stay. The others are damage: a file that
// is missing, a kubeconfig that does not fit the node, a service that does not run.
func (it Item) Adoptable() bool {
	switch {
	case it.object != nil, isTimer(it.Name):
		return true
	case it.file == nil || it.file.Old == nil:
		return false
	}
	isPatched := slices.ContainsFunc(patch.Targets(), func(target string) bool { return fileOf(target) == it.Name })
	return isPatched || slices.Contains(texts, it.Name) || path.Ext(it.Name) == ".crt" || path.Ext(it.Name) == ".env"
}

// between returns the patches that make of what the configuration says what exists, both in
// YAML or JSON.
func between(target string, want, live []byte) (map[string]string, error) {
	from, err := yaml.YAMLToJSON(want)
	if err != nil {
		return nil, err
	}
	to, err := yaml.YAMLToJSON(live)
	if err != nil {
		return nil, err
	}
	return patch.Between(target, from, to)
}
