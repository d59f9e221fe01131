// Package drift is the phase family of changes that were made by hand: it finds them in
// what a dry run of other phases would change, and records those that are to stay.
package drift

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
)

// Item is a file, an object or a unit that is not as the recorded configuration makes it.
type Item struct {
	// Name is the path of a file, the kind and the name of an object, or the name of a unit.
	Name string `json:"name"`
	// Diff is the change that would take it back, in unified format and without secrets.
	Diff string `json:"diff"`
	// Phase is the name of the phase that would take it back.
	Phase string `json:"-"`

	file   *host.Change
	object *kube.Change
}

// IsConfigMap reports whether the item is one.
func (it Item) IsConfigMap() bool {
	if it.object == nil {
		return false
	}
	_, is := it.object.Object.(*corev1.ConfigMap)
	return is
}

// bookkeeping matches files that phases write for themselves.
var bookkeeping = regexp.MustCompile(`^/(etc/kubernetes/tmp|var/lib/hactl|run)/|/\.[^/]+$|\.(hactl-new|hactl-old|before-hactl)[^/]*$`)

// Items returns what a dry run of a phase has changed, by name. Services are those of the
// machine.
func Items(ctx context.Context, phase string, files []host.Change, objects []kube.Change, services host.Services) []Item {
	items := map[string]Item{}
	for _, c := range files {
		switch {
		case c.Kind == host.ServiceChanged && c.Action == host.EnableService:
			now, err := services.Status(ctx, c.Unit)
			if err == nil && !(now.Active && now.Enabled) {
				state := fmt.Sprintf("-enabled: %v, running: %v\n+enabled: true, running: true\n", now.Enabled, now.Active)
				items[c.Unit] = Item{Name: c.Unit, Phase: phase, Diff: "--- " + c.Unit + "\n+++ " + c.Unit + "\n@@ -1 +1 @@\n" + state}
			}
		case c.Kind != host.FileWritten || bookkeeping.MatchString(c.Path) || c.Old != nil && strings.HasSuffix(c.Path, ".key"):
		default:
			if earlier, ok := items[c.Path]; ok {
				c.Old = earlier.file.Old
			}
			if c.Old == nil || !bytes.Equal(c.Old, c.New) {
				items[c.Path] = Item{Name: c.Path, Phase: phase, Diff: report.File(c), file: &c}
			}
		}
	}
	for _, c := range objects {
		title, diff := report.Object(c)
		items[title] = Item{Name: title, Phase: phase, Diff: diff, object: &c}
	}
	return slices.SortedFunc(maps.Values(items), func(a, b Item) int { return strings.Compare(a.Name, b.Name) })
}
