package plan

import (
	"bytes"
	"io"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// WithSettings adds the configuration of the saved cluster to a snapshot, if its file shows that. The hosts judge a file
// that does not open.
func WithSettings(from Snapshot, file io.ReaderAt, size int64) Snapshot {
	var key sealed.Key
	if from.KeyFlag == identityFlag {
		key.Identities = []config.Secret{config.Secret(from.Key)}
	} else if from.KeyFlag != "" {
		key.Passphrase = func() (config.Secret, error) { return config.Secret(bytes.TrimRight(from.Key, "\r\n")), nil }
	}
	saved, err := snapshot.ConfigMaps(file, size, key)
	if err != nil {
		return from
	}
	return WithConfigMaps(from, saved)
}

// WithConfigMaps is WithSettings for the ConfigMaps that have been read from the snapshot.
func WithConfigMaps(from Snapshot, saved map[string]map[string]string) Snapshot {
	if saved[ConfigMaps[0].Name] == nil {
		return from
	}
	documents := []string{saved["hactl-config"]["HighAvailability"]}
	for _, cm := range ConfigMaps {
		documents = append(documents, saved[cm.Name][cm.Key])
	}
	documents = where(documents, func(text string) bool { return text != "" })
	docs, err := kubeadm.DecodeStored(from.File, []byte(strings.Join(documents, "\n---\n")))
	if err == nil && docs.Init != nil {
		docs.Init.Cluster.Default()
		from.settings = &docs.Init.Cluster
	}
	return from
}

// describeUndoneSettings says what the cluster loses of the file when it gets the configuration of the snapshot.
func (r *recoverer) describeUndoneSettings() {
	switch {
	case r.rebuild != fromSnapshot:
	case r.from.settings != nil:
		r.Consequences = append(r.Consequences, UndoneSettings(r.Spec, r.seen.State, r.from.settings)...)
	case r.Spec.Cluster.WantsEncryption():
		r.Consequences = append(r.Consequences, "hactl cannot read the settings in this snapshot beforehand; "+
			"if encryption at rest was off then, it is off again until: hactl cluster apply")
	case isEncrypted(r.seen.State) && r.Spec.Cluster.SecretsEncryption != config.Off:
		r.Consequences = append(r.Consequences, "hactl cannot read the settings in this snapshot beforehand; "+
			"if encryption at rest was off then, it is off again until: "+enableEncryption)
	}
}

const enableEncryption = "hactl cluster encryption enable"

func isEncrypted(state *view.State) bool {
	return state.Cluster != nil && state.Cluster.Config != nil && atrest.ModeOf(state.Cluster.Config) == atrest.Enabled
}

// showsSettings reports whether a state has the configuration from before a restore. An earlier run may have replaced that.
func showsSettings(state *view.State) bool {
	for _, f := range state.Hosts {
		if f != nil && f.Recovery != nil {
			return false
		}
	}
	return state.Cluster != nil && state.Cluster.Config != nil
}

// UndoneSettings returns a line for encryption at rest and one for all other settings, if a restored configuration lacks
// what the file asks for. Before is the state before the restore.
func UndoneSettings(s *spec.Spec, before *view.State, restored *config.Cluster) (lines []string) {
	wanted := wantedOf(s, restored)
	const isOff = "the snapshot turns encryption at rest off, so Secrets are stored unencrypted; to turn it on again afterwards: "
	switch {
	case atrest.ModeOf(restored) != atrest.Disabled:
	case wanted.WantsEncryption():
		lines = append(lines, isOff+"hactl cluster apply")
	case s.Cluster.SecretsEncryption == config.Off:
	case isEncrypted(before):
		lines = append(lines, isOff+enableEncryption)
	case !showsSettings(before):
		lines = append(lines, "encryption at rest is off in the snapshot; if you have turned it on since, do so again afterwards: "+enableEncryption)
	}
	var settings []string
	if view.IsExactVersion(s.Cluster.Version) && s.Cluster.Version != restored.Version {
		settings = append(settings, "kubernetesVersion")
	}
	changes, _ := rollout.Compare(restored, wanted) // apply reports what cannot be compared
	for _, change := range changes {
		settings = append(settings, change.Setting)
	}
	if len(settings) > 0 {
		undone := textfile.Foreign(report.Names(settings, report.Most))
		lines = append(lines, "the snapshot undoes these settings of the file: "+undone+"; to restore them afterwards: hactl cluster apply")
	}
	return lines
}

// wantedOf returns what an apply makes of a restored configuration. The restore takes the endpoint from the file.
func wantedOf(s *spec.Spec, restored *config.Cluster) *config.Cluster {
	isNew := func(name string) bool { return !slices.Contains(restored.APIServerSANs, name) }
	wanted := mergeFile(s, restored, slices.Concat(restored.APIServerSANs, where(s.Cluster.APIServerSANs, isNew)))
	wanted.NextPort = restored.NextPort // the restore drops it
	return wanted
}
