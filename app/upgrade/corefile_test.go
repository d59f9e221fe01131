package upgrade

import (
	"slices"
	"strings"
	"testing"
)

// Between these releases, the only migration drops all endpoints but the first.
func TestUpgradeMigratesEditedCorefile(t *testing.T) {
	onPlaneOf(t, "v1.36.5", func(t *testing.T, p *plane) {
		const first, second = "endpoint https://192.0.2.1", " https://192.0.2.2"
		p.editConfigMap("coredns", "Corefile", "pods insecure", "pods insecure # ours\n"+first+second)
		before := p.configMap("coredns").Data["Corefile"]
		noDrift := func() {
			t.Helper()
			r, err := Diff(t.Context(), p.app, DiffInput{}, func(string) {}, p.notify)
			if p.must(err); len(r.Differences) > 0 {
				t.Errorf("diff reports %+v", r.Differences)
			}
		}
		noDrift()

		in := UpgradeInput{Version: "v1.37.1"}
		in.Config.DryRun = true
		r, err := p.upgradeWith(in)
		p.must(err)
		var text strings.Builder
		p.must(r.Text(&text))
		if !strings.Contains(text.String(), "Corefile-1.14.2") || p.configMap("coredns").Data["Corefile"] != before {
			t.Errorf("the dry run has changed the Corefile, or does not show its migration:\n%s", &text)
		}

		p.warnings, in.Config.DryRun = nil, false
		_, err = p.upgradeWith(in)
		p.must(err)
		got := p.configMap("coredns").Data
		if now := got["Corefile"]; got["Corefile-1.14.2"] != before || !strings.Contains(now, "# ours\n") || !strings.Contains(now, first+"\n") {
			t.Errorf("the ConfigMap has %q", got)
		}
		if !slices.ContainsFunc(p.warnings, func(w string) bool { return strings.Contains(w, "Corefile-1.14.2") }) {
			t.Errorf("no warning names the backup: %q", p.warnings)
		}
		noDrift()
	})
}
