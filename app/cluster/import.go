package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/kubeadm/wire"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// Imported is the result of Import.
type Imported struct {
	Config string `json:"config"`
	// Warnings name what the file does not describe, such as manual changes on that control plane.
	Warnings []string `json:"warnings,omitempty"`
}

// Document says that the text is a file.
func (*Imported) Document() {}

// Text writes the file.
func (r *Imported) Text(w io.Writer) error {
	_, err := io.WriteString(w, r.Config)
	return err
}

// Import returns the file for the running cluster of a control plane, and changes nothing. It
// contacts no other host: their addresses come from kubelets, and the user has not seen them yet.
func Import(ctx context.Context, access fleet.Options, destination string, o SSHOptions) (*Imported, error) {
	if !spec.IsDestination(destination) {
		return nil, faults.CodeUsage.Fault(fmt.Sprintf("%q is not an SSH destination", destination), nil, "write [USER@]HOST")
	}
	if spec.HasPort(destination) {
		return nil, faults.CodeUsage.Fault("ssh takes a port only in a URL", nil, "write ssh://"+destination)
	}
	f, err := fleet.Connect(ctx, []spec.Host{{Name: destination, Destination: destination}}, access)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if err := f.Silent[destination]; err != nil {
		return nil, failure.On(destination, err)
	}
	status, h, err := observe.Status(ctx, f.Hosts)
	if err != nil {
		return nil, err
	}
	cluster, err := observe.Config(ctx, h)
	if err != nil {
		return nil, failure.On(destination, err)
	}
	facts, err := fleet.Ask[nodeinfo.Facts](ctx, h, "node", "facts", spec.RecordFile)
	if err != nil {
		return nil, failure.On(destination, err)
	}
	record, err := readRecord(ctx, h, facts, hostsDocument(status, destination, o))
	if err != nil {
		return nil, failure.On(destination, err)
	}
	r, err := fileOf(record, cluster, status)
	if err != nil {
		return nil, err
	}
	named, err := spec.CheckImported("the file", []byte(r.Config))
	if len(named) > 1 || len(named) == 1 && named[0] != o.ConfigFile {
		return nil, failure.On(destination, faults.CodeUnsafe.Fault("its answers name files of this machine, which hactl never records",
			errors.New(textfile.Foreign(strings.Join(named, ", "))), "find out who has changed "+spec.RecordFile, "then import from another control plane"))
	}
	if err != nil {
		r.Warnings = append(r.Warnings, "edit it before use: "+err.Error())
	}
	if facts.Etcd.Service {
		r.Warnings = append(r.Warnings, "etcd runs as a service on the control planes, which hactl does not upgrade; "+
			"to make it stacked etcd, replace the section etcd by etcd: {local: {}}, and apply the file")
	}
	r.Warnings = slices.Concat(r.Warnings, describeKubeVIP(status, facts.KubeVIP), manualChanges(ctx, h))
	return r, context.Cause(ctx)
}

func fileOf(record *spec.Record, cluster *config.Cluster, status *health.Status) (*Imported, error) {
	if slices.ContainsFunc(record.Hosts.Hosts, func(h wire.Host) bool { return h.Role == string(spec.Etcd) }) {
		cluster.Etcd = config.Etcd{} // it follows from those hosts
	}
	failover.Strip(cluster)
	cluster.PreviousPorts = "" // a file cannot have these records
	cluster.NextPort = 0
	unproven := record.WithoutUnproven()
	hosts, hostsErr := yaml.Marshal(record.Hosts)
	documents, documentsErr := rollout.Documents(cluster)
	r := &Imported{Config: string(hosts)}
	r.nameOmitted(record)
	if len(unproven) > 0 {
		r.Warnings = append(r.Warnings, "the last apply has not succeeded, so the file lacks its edits of: "+strings.Join(unproven, ", "))
	}
	for _, document := range record.Registrations {
		text, _ := yaml.JSONToYAML(document) // it is JSON
		r.Config += "---\n" + string(text)
	}
	if len(record.Registrations) == 0 {
		r.Config += bindPortDocument(status)
	}
	r.Config += "---\n" + string(documents)
	return r, cmp.Or(hostsErr, documentsErr)
}

// otherBreaks removes the further characters that end a comment in YAML.
var otherBreaks = strings.NewReplacer("\r", " ", "\u0085", " ", "\u2028", " ", "\u2029", " ")

// nameOmitted adds what cannot be brought back to the file, as a comment, and to the warnings.
func (r *Imported) nameOmitted(record *spec.Record) {
	var fields map[string]json.RawMessage
	data, _ := json.Marshal(record.AllOmitted()) // it was read from JSON
	_ = json.Unmarshal(data, &fields)
	maps.DeleteFunc(fields, func(_ string, value json.RawMessage) bool { return string(value) == "null" || string(value) == `""` })
	if len(fields) > 0 {
		const what = "these need local files or may have secrets, so apply leaves them as they are"
		r.Warnings = append(r.Warnings, what+": "+strings.Join(slices.Sorted(maps.Keys(fields)), ", "))
		text, _ := yaml.Marshal(fields)
		for line := range strings.Lines(spec.NotImported + what + ".\n" + otherBreaks.Replace(string(text))) {
			r.Config += "# " + line
		}
	}
	if len(record.DrainChecks) > 0 {
		what := "the last file had drainChecks, whose commands are never recorded; add them again, or no drain waits for them: " +
			strings.Join(record.DrainChecks, ", ")
		r.Warnings, r.Config = append(r.Warnings, what), r.Config+"# Not imported: "+what+"\n"
	}
	if len(record.Hosts.Keep) > 0 {
		r.Warnings = append(r.Warnings, "these stay as they are until the file sets them, and new hosts do not get them: "+
			textfile.Foreign(strings.Join(record.Hosts.Keep, ", ")))
	}
	if record.Format == 0 && len(record.Hosts.Keep) > 0 {
		r.Warnings = append(r.Warnings, "this control plane has no record of a file; add any etcd hosts, load balancers, charts and files yourself")
	}
}

func hostsDocument(status *health.Status, destination string, o SSHOptions) wire.Hosts {
	d := wire.Hosts{TypeMeta: wire.TypeMeta{APIVersion: "hactl.io/v1alpha1", Kind: kubeadm.KindHosts}}
	d.SSH.ConfigFile = o.ConfigFile
	if user, _, named := strings.Cut(strings.TrimPrefix(destination, "ssh://"), "@"); named {
		d.SSH.User = user
	}
	for _, n := range status.Nodes.Items {
		h := wire.Host{Name: n.Name, Address: n.Address}
		if n.ControlPlane() {
			h.Role = string(spec.ControlPlane)
			// On a machine with several networks, the kubelet may report another address.
			if server := apiServerOf(status, n.Name); !server.IsZero() {
				h.Address = server.Host
			}
		}
		if n.Name == status.Node && strings.TrimPrefix(destination, d.SSH.User+"@") != h.Address {
			h.SSH = destination
		}
		d.Hosts = append(d.Hosts, h)
	}
	return d
}

// apiServerOf returns the zero value if the address is not known.
func apiServerOf(status *health.Status, node string) (address config.HostPort) {
	for _, s := range status.APIServers.Items {
		if s.Name == node {
			address, _ = config.ParseHostPort(strings.TrimPrefix(s.URL, "https://"))
		}
	}
	return address
}

func bindPortDocument(status *health.Status) string {
	port := apiServerOf(status, status.Node).Port
	if port == 0 || port == config.DefaultBindPort {
		return ""
	}
	return fmt.Sprintf("---\napiVersion: kubeadm.k8s.io/%s\nkind: %s\nlocalAPIEndpoint:\n  bindPort: %d\n",
		kubeadm.Version, kubeadm.KindInit, port)
}

func manualChanges(ctx context.Context, h *fleet.Host) (warnings []string) {
	diff, err := fleet.Ask[nodeDiff](ctx, h, "diff")
	if err != nil {
		return []string{"manual changes are not known: " + err.Error()}
	}
	for _, p := range diff.Problems {
		warnings = append(warnings, "not compared: "+p.What)
	}
	for _, d := range diff.Differences {
		warnings = append(warnings, d.Name+" was changed manually; to see and adopt such changes on all nodes: hactl cluster diff\n"+d.Diff)
	}
	return warnings
}
