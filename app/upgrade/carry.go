package upgrade

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	kubeletconfig "k8s.io/kubelet/config/v1beta1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/bootstrap/token"
	"github.com/hactl/hactl/phases/machine/preflight"
	"github.com/hactl/hactl/phases/node/kubelet"
	"github.com/hactl/hactl/phases/upgrade"
	"github.com/hactl/hactl/templates/patch"
)

// manualCheck is the preflight check that refuses conflicts between manual changes and an upgrade.
const manualCheck = "ManualChanges"

// carryEdits finds the manual changes, and makes the tasks keep them. They become a patch of this
// run only, so the preflight checks judge the manifests that will really be written.
func (x *session) carryEdits(ctx context.Context, s *Upgrading, in UpgradeInput) error {
	live, err := readDocuments(ctx, x.m.Host)
	if err != nil {
		return err
	}
	next, err := s.render(ctx)
	if err != nil {
		return err
	}
	bases, err := x.bases(ctx, &s.config.Cluster)
	if err != nil {
		return err
	}
	s.addons.Bases = bases
	if err := x.carryAddons(ctx, s); err != nil {
		return err
	}
	set, merged := s.Kubelet.Patches, documents{}
	for file := range live {
		merged[file], s.edits[file], err = patch.Merge(bases[file], live[file], next[file])
		if err == nil && len(s.edits[file]) > 0 {
			set, err = set.Then("the manual changes", patchTarget(file), next[file], merged[file])
		}
		if err != nil {
			return fmt.Errorf("keep the manual changes of %s: %w", file, err)
		}
	}
	if err := x.warnOverridden(s.overriddenInKubelet(ctx, merged[kubeletFile])); err != nil {
		return err
	}
	if in.Overwrite {
		return x.overwriteEdits(s)
	}
	s.setPatches(set)
	return s.keepKubeletText(ctx, live[kubeletFile], merged[kubeletFile])
}

// carryAddons finds the manual changes of the addons.
func (x *session) carryAddons(ctx context.Context, s *Upgrading) error {
	if s.pods.Worker {
		return nil
	}
	edits, err := addons.Edits(ctx, &s.addons)
	if err != nil {
		return err
	}
	maps.Copy(s.edits, edits)
	return x.readAddons(ctx, &s.common)
}

// readAddons notes which addons are down before the run.
func (x *session) readAddons(ctx context.Context, s *common) error {
	if s.dryRun {
		return nil
	}
	return s.addons.ReadBaseline(ctx, x.m.Host)
}

// overwriteEdits lets the configuration win, with a warning for each change that is lost.
func (x *session) overwriteEdits(s *Upgrading) error {
	for _, name := range slices.Sorted(maps.Keys(s.edits)) {
		for _, e := range s.edits[name] {
			if strings.HasSuffix(e.Field, "[--etcd-servers]") {
				return faults.CodeUnsafe.Fault("--etcd-servers was changed by hand, and the configuration may name another etcd",
					fmt.Errorf("it is %s, and would become %s", e.Live, e.Next),
					"to keep it: hactl diff --adopt "+name, "or correct ConfigMap kube-system/kubeadm-config")
			}
			x.notify(x.m.Warning("the configuration overrides a manual change of " + name + ": " + textfile.Foreign(e.Field)))
		}
	}
	s.edits, s.addons.Bases, s.addons.Overwrite = nil, nil, true
	return nil
}

// keepKubeletText protects what the kubelet's type cannot hold: unknown fields, and empty lists and
// maps, which turn defaults off. The file stays if no setting changes; otherwise they are a conflict.
func (s *Upgrading) keepKubeletText(ctx context.Context, live, merged []byte) error {
	if live == nil {
		return nil
	}
	text, readErr := s.Kubelet.Host.ReadFile(ctx, kubeletFile)
	merged, err := normalize[kubeletconfig.KubeletConfiguration](merged)
	var written, typed map[string]json.RawMessage
	if err := errors.Join(readErr, err, yaml.Unmarshal(text, &written), json.Unmarshal(live, &typed)); err != nil {
		return fmt.Errorf("read %s: %w", kubeletFile, err)
	}
	same := bytes.Equal(live, merged)
	for _, field := range slices.Sorted(maps.Keys(written)) {
		value := string(written[field])
		if typed[field] == nil && !slices.Contains([]string{"0", "false", `""`, "null"}, value) {
			s.kubeletStays = same
			if same {
				s.edits[kubeletFile] = append(s.edits[kubeletFile], patch.Edit{Field: field})
			} else {
				s.unwritable = append(s.unwritable, textfile.Foreign(field))
			}
		}
	}
	return nil
}

// conflicts returns why the upgrade would lose manual changes.
func (s *Upgrading) conflicts(context.Context) error {
	if len(s.unwritable) == 0 {
		return s.edits.Conflicts()
	}
	return errors.Join(s.edits.Conflicts(), faults.CodePreflight.Fault(
		kubeletFile+" has to change, and would lose "+strings.Join(s.unwritable, ", "),
		errors.New("hactl writes neither unknown fields nor empty lists and maps"),
		"make the other changes in the file yourself: hactl upgrade diff shows them",
		"or do without those fields: hactl diff --drop "+kubeletFile))
}

// limitEdits forgets the manual changes of what the selected phases do not write.
func (s *Upgrading) limitEdits(o workflow.Options) {
	runs := func(name string) bool {
		named := func(p string) bool { return p == preflight.UpgradePhase().Name || strings.HasPrefix(p, name) }
		return !slices.Contains(o.Skip, name) && (len(o.Only) == 0 || slices.ContainsFunc(o.Only, named))
	}
	if !runs(kubelet.ConfigPhase().Name) {
		s.unwritable = nil
	}
	maps.DeleteFunc(s.edits, func(name string, _ []patch.Edit) bool {
		switch {
		case name == kubeletFile:
			return !runs(kubelet.ConfigPhase().Name)
		case path.IsAbs(name):
			return !runs(upgrade.PodsPhase().Name)
		case strings.Contains(name, "kubeadm:") && runs(token.RightsPhase().Name):
			return false
		}
		return !runs(addons.Phase().Name)
	})
}

// keptImages takes the images whose repositories were changed by hand out of those that preflight
// pulls. The ones in their place are pulled before a manifest changes.
func (s *Upgrading) keptImages(images []string) []string {
	for _, edits := range s.edits {
		for _, e := range edits {
			if strings.HasSuffix(e.Field, ".image.repository") && !e.Conflict {
				images = slices.DeleteFunc(images, func(image string) bool { return strings.HasPrefix(image, strings.Trim(e.Next, `"`)+":") })
			}
		}
	}
	return images
}
