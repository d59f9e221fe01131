package spec

import (
	"encoding/json"
	"slices"
	"strings"

	utilyaml "k8s.io/apimachinery/pkg/util/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/textfile"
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
	// Registrations are the InitConfiguration and the JoinConfiguration.
	Registrations []json.RawMessage `json:"registrations,omitempty"`
}

func (l *loader) record(file []byte) ([]byte, error) {
	r := Record{Format: RecordFormat, Hosts: *l.Documents.Hosts}
	h, out := &r.Hosts, &r.Omitted
	h.Hosts = slices.DeleteFunc(slices.Clone(h.Hosts), func(entry wire.Host) bool { return entry.Absent })
	h.SSH.ConfigFile, h.Keep = "", slices.Clone(l.Kept)
	out.Software.ChecksumFile, h.Software.ChecksumFile = h.Software.ChecksumFile, ""
	out.Files, h.Files = h.Files, nil
	out.Manifests, h.Manifests = h.Manifests, nil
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
	text := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(textfile.Decode(file)))
	for documents := utilyaml.NewYAMLToJSONDecoder(strings.NewReader(text)); ; {
		var document json.RawMessage
		var head wire.TypeMeta
		if documents.Decode(&document) != nil { // the file is known to be valid, so this is its end
			return json.Marshal(r)
		}
		_ = json.Unmarshal(document, &head) // a document may have only comments
		if head.Kind == kubeadm.KindInit || head.Kind == kubeadm.KindJoin {
			r.Registrations = append(r.Registrations, document)
		}
	}
}

// sortCharts omits those with values or local files. apply uninstalls no release.
func (r *Record) sortCharts() {
	h, out, all := &r.Hosts, &r.Omitted, r.Hosts.Charts
	h.Charts = nil
	for _, c := range all {
		remote := c.Repository != "" || strings.HasPrefix(c.Chart, "oci://")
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
