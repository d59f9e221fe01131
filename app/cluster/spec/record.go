package spec

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/kubeadm/document"
	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/nodeinfo"
)

const (
	// RecordFile has the Record of the last file that was applied, on each control plane. A reset empties
	// its directory.
	RecordFile = config.KubeletDir + "/hactl-cluster.json"
	// RecordFormat is that of a Record.
	RecordFormat = 1
)

// Record has what a file says beyond the cluster's own configuration, so that an import can bring it back.
// It has no secrets, and nothing of local files but their names.
type Record struct {
	Format int        `json:"format"`
	Hosts  wire.Hosts `json:"hosts"`
	// Omitted has the fields that need a local file or may have a secret. Charts lack their values.
	Omitted wire.Hosts `json:"omitted"`
	// Before is the record of the last apply that has succeeded, until this one has.
	Before *Record `json:"before,omitempty"`
	// Inherited has what earlier records have omitted, and this file does not set. It is still on the hosts.
	Inherited *wire.Hosts `json:"inherited,omitempty"`
	// Earlier are the releases that earlier files have listed, and this one does not, as NAMESPACE/NAME.
	Earlier []string `json:"earlierReleases,omitempty"`
	// Installed is nil if there has been neither a chart nor a manifest, and in the records of earlier releases.
	Installed *Inventory `json:"installed,omitempty"`
	// DrainChecks has only the names of the file's checks.
	DrainChecks []string `json:"drainChecks,omitempty"`
	// Registrations are the InitConfiguration and the JoinConfiguration.
	Registrations []json.RawMessage `json:"registrations,omitempty"`
}

func (l *loader) record(file []byte) ([]byte, error) {
	r := Record{Format: RecordFormat, Hosts: *l.Documents.Hosts}
	r.Hosts.Hosts = slices.DeleteFunc(slices.Clone(r.Hosts.Hosts), func(entry wire.Host) bool { return entry.Absent })
	r.Hosts.Keep = slices.Clone(l.Kept)
	r.omitLocal()
	documents, _ := document.Parse(textfile.Decode(file)) // the file is known to be valid
	for _, d := range documents {
		if d.Identify() != nil || !isRegistrationKind(d.GVK.Kind) {
			continue
		}
		text, err := d.Write(false)
		if err == nil {
			text, err = toJSON(text)
		}
		if err != nil {
			return nil, fmt.Errorf("record the %s: %w", d.GVK.Kind, err)
		}
		r.Registrations = append(r.Registrations, text)
	}
	return json.Marshal(r)
}

func isRegistrationKind(kind string) bool {
	return kind == kubeadm.KindInit || kind == kubeadm.KindJoin
}

func isRegistration(text json.RawMessage) bool {
	var head wire.TypeMeta
	_ = json.Unmarshal(text, &head) // what is no object has no kind
	return isRegistrationKind(head.Kind)
}

// ReadRecord decodes the content of RecordFile, and applies the writer's filter again: a host does not say
// which files of this machine the imported file names.
func ReadRecord(data []byte) (*Record, error) {
	r := &Record{}
	if err := json.Unmarshal(data, r); err != nil {
		return nil, err
	}
	if r.Format != RecordFormat {
		return nil, fmt.Errorf("it has the format %d, not %d", r.Format, RecordFormat)
	}
	r.omitLocal()
	if r.Before != nil {
		r.Before.omitLocal()
		r.Before.Registrations = slices.DeleteFunc(r.Before.Registrations, func(text json.RawMessage) bool { return !isRegistration(text) })
	}
	r.Registrations = slices.DeleteFunc(r.Registrations, func(text json.RawMessage) bool { return !isRegistration(text) })
	return r, nil
}

// ReleasesOf returns all that the files of some records have ever had hactl install, as NAMESPACE/NAME.
func ReleasesOf(records []*Record) (keys []string) {
	for _, r := range records {
		keys = append(keys, r.Earlier...)
		for _, c := range slices.Concat(r.Hosts.Charts, r.Omitted.Charts) {
			keys = append(keys, c.Namespace+"/"+c.Name)
		}
	}
	return keys
}

// InventoryOf returns the items in any of the records, because each control plane may have missed a run.
func InventoryOf(records []*Record) (all Inventory) {
	for _, r := range records {
		all = all.With(r.Inventory())
	}
	return all
}

// RecordAfter returns the content of RecordFile for a cluster with these records. It forgets the settled items of
// their inventories.
func (s *Spec) RecordAfter(records []*Record, settled Inventory) ([]byte, error) {
	earlier := slices.DeleteFunc(sortedSet(ReleasesOf(records)), s.HasRelease)
	own, _ := s.inventories()
	installed := own.With(s.unlisted(InventoryOf(records)).Without(settled))
	hasAddons := len(s.Charts)+len(s.Manifests) > 0 || !installed.IsEmpty()
	if len(earlier) == 0 && !hasAddons {
		return s.Record, nil
	}
	r, err := ReadRecord(s.Record)
	if err != nil {
		return nil, err
	}
	r.Earlier = earlier
	if hasAddons {
		r.Installed = &installed
	}
	return json.Marshal(r)
}

// HasRelease reports whether the file lists the release NAMESPACE/NAME.
func (s *Spec) HasRelease(key string) bool {
	return slices.ContainsFunc(s.Charts, func(c Chart) bool { return c.Key() == key })
}

// omitLocal moves what needs a local file, or may have a secret, to Omitted.
func (r *Record) omitLocal() {
	h, out := &r.Hosts, &r.Omitted
	h.SSH.ConfigFile = ""
	out.Software.ChecksumFile, h.Software.ChecksumFile = cmp.Or(h.Software.ChecksumFile, out.Software.ChecksumFile), ""
	out.Files, h.Files = append(out.Files, h.Files...), nil
	out.Manifests, h.Manifests = append(out.Manifests, h.Manifests...), nil
	if slices.ContainsFunc(h.Registries, func(r wire.Registry) bool { return r.CAFile+r.LoginFile != "" }) {
		out.Registries, h.Registries, h.Keep = h.Registries, nil, append(h.Keep, nodeinfo.PartRegistries)
	}
	if h.Proxy != nil && h.Proxy.LoginFile != "" {
		out.Proxy, h.Proxy, h.Keep = h.Proxy, nil, append(h.Keep, nodeinfo.PartProxy)
	}
	if h.Snapshots != nil && (h.Snapshots.S3 != wire.S3{} || out.Proxy != nil) { // their timer has the proxy
		out.Snapshots, h.Snapshots, h.Keep = h.Snapshots, nil, append(h.Keep, KeepSnapshots)
	}
	r.sortCharts()
	r.omitCommands()
}

// sortCharts omits those with values or local files. apply uninstalls no release.
func (r *Record) sortCharts() {
	h, out, all := &r.Hosts, &r.Omitted, r.Hosts.Charts
	h.Charts = nil
	for _, c := range all {
		remote := strings.Contains(c.Repository, "://") || strings.HasPrefix(c.Chart, "oci://")
		if remote && len(c.Values)+len(c.ValuesFiles)+len(c.Manifests) == 0 {
			h.Charts = append(h.Charts, c)
			continue
		}
		if len(c.Values) > 0 { // without them, the entry would reset the release
			c.Values, c.ValuesFiles = nil, append(slices.Clip(c.ValuesFiles), "FILE with the output of helm get values")
		}
		out.Charts = append(out.Charts, c)
		if h.PodNetwork == c.Name {
			out.PodNetwork, h.PodNetwork = c.Name, ""
		}
		if h.CloudProvider == c.Name {
			out.CloudProvider, h.CloudProvider = c.Name, ""
		}
	}
}
