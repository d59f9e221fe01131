package plan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// settingNames shortens the paths of a comparison.
var settingNames = strings.NewReplacer(
	"kubeletConfiguration.", "kubelet ",
	"kubeProxyConfiguration.", "kube-proxy ",
	"highAvailability.", "",
	"].value", "]",
)

// changesOfSettings returns the differences between two configurations, without the values that may be secret.
func changesOfSettings(differences []rollout.Change) (list []step.Change) {
	for _, d := range differences {
		list = append(list, changeOfValue(settingNames.Replace(d.Setting), nodeinfo.Value{From: d.From, To: d.To}))
	}
	return list
}

const unset = "(default)"

func changeOfValue(setting string, v nodeinfo.Value) step.Change {
	if v.MayBeSecret(setting) {
		return step.Altered(textfile.Foreign(setting), "", "")
	}
	return step.Altered(textfile.Foreign(setting), textfile.Foreign(cmp.Or(v.From, unset)), textfile.Foreign(cmp.Or(v.To, unset)))
}

// changesOfHost returns the changes that node configure would make.
func (b *builder) changesOfHost(h spec.Host) (list []step.Change) {
	const most = 100
	settings := b.Facts(h).Settings
	for _, what := range settings.Changes[:min(len(settings.Changes), most)] {
		change := step.Altered(textfile.Foreign(what), "", "")
		if value, isKnown := settings.Values[what]; isKnown {
			change = changeOfValue(what, value)
		}
		list = append(list, change.On(h.Name))
	}
	return list
}

// changeOfFlags returns the change of a timer, with the flags that differ.
func changeOfFlags(what string, have, want []string) step.Change {
	only := func(flags, others []string) string {
		return textfile.Foreign(strings.Join(where(flags, func(flag string) bool {
			return !slices.Contains(others, flag) && strings.Contains(flag, "=") && !nodeinfo.MayHaveLogin(flag)
		}), " "))
	}
	if len(have) == 0 { // the keys are long
		withoutKeys := where(want, func(flag string) bool { return !strings.HasPrefix(flag, "--recipient") })
		return step.Change{Kind: step.Adds, What: what, To: only(withoutKeys, nil)}
	}
	return step.Altered(what, only(have, want), only(want, have))
}
