package observe

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/phases/addons/chart"
)

// Records returns the content of spec.RecordFile on each control plane. It is empty where there is none.
func Records(ctx context.Context, f *fleet.Fleet) map[string][]byte {
	records := map[string][]byte{}
	var mu sync.Mutex
	fleet.Each(f.Hosts, func(h *fleet.Host) {
		if h.Role != spec.ControlPlane {
			return
		}
		data, _ := h.Query(ctx, fleet.Call{Argv: []string{"cat", spec.RecordFile}})
		mu.Lock()
		defer mu.Unlock()
		records[h.Name] = data
	})
	return records
}

// Readable returns the records that can be read, in the order of their hosts' names.
func Readable(records map[string][]byte) (list []*spec.Record) {
	for _, host := range slices.Sorted(maps.Keys(records)) {
		if r, err := spec.ReadRecord(records[host]); err == nil {
			list = append(list, r)
		}
	}
	return list
}

// releases reads those of Helm. Anyone who can create a Secret can give it the labels of one, so a release
// counts only if the file or a control plane's record names it, or if it is in kube-system.
func (o *observer) releases(ctx context.Context, via *fleet.Host, recorded []string) error {
	named := slices.Clone(recorded)
	for _, c := range o.spec.Charts {
		named = append(named, c.Key())
	}
	found, err := o.listReleases(ctx, via, "--all-namespaces")
	if err != nil { // the Secrets of other namespaces may be too many for one answer
		found, err = o.releasesBeside(ctx, via, named)
	}
	if err != nil {
		return err
	}
	c := o.state.Cluster
	c.Releases = map[string]chart.Release{}
	for _, key := range slices.Sorted(maps.Keys(found)) {
		if slices.Contains(named, key) || strings.HasPrefix(key, metav1.NamespaceSystem+"/") {
			c.Releases[key] = found[key]
		} else if found[key].ID != "" {
			c.Unrecorded = append(c.Unrecorded, key)
		}
	}
	return o.installed(ctx, via)
}

// releasesBeside lists kube-system, and the namespaces of some releases.
func (o *observer) releasesBeside(ctx context.Context, via *fleet.Host, keys []string) (map[string]chart.Release, error) {
	namespaces := []string{metav1.NamespaceSystem}
	for _, key := range keys {
		namespaces = append(namespaces, path.Dir(key))
	}
	all := map[string]chart.Release{}
	for _, namespace := range slices.Compact(slices.Sorted(slices.Values(namespaces))) {
		found, err := o.listReleases(ctx, via, "--all-namespaces", "--field-selector", "metadata.namespace="+namespace)
		if err != nil {
			return nil, err
		}
		maps.Copy(all, found)
	}
	return all, nil
}

// listReleases asks for a table, so that the server leaves out the content of the Secrets.
func (o *observer) listReleases(ctx context.Context, via *fleet.Host, scope ...string) (map[string]chart.Release, error) {
	out, err := o.kubectl(ctx, via, slices.Concat([]string{"get", "secrets"}, scope,
		[]string{"--selector", chart.Selector, "--show-labels", "--no-headers"})...)
	releases := map[string]chart.Release{}
	for line := range strings.Lines(string(out)) { // NAMESPACE NAME TYPE DATA AGE LABELS
		columns := strings.Fields(line)
		if len(columns) < 2 {
			continue
		}
		labels := map[string]string{}
		for label := range strings.SplitSeq(columns[len(columns)-1], ",") {
			key, value, _ := strings.Cut(label, "=")
			labels[key] = value
		}
		key := columns[0] + "/" + labels["name"]
		releases[key] = releases[key].With(labels)
	}
	return releases, err
}
