package nodefiles

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
)

// JournalPath is where the journal is. It lies in the kubelet's directory, so
// that `kubeadm reset` removes it too.
const JournalPath = "/var/lib/kubelet/hactl.yaml"

// IdentityDir has the identity of this machine (phases/node/identity), which a reset keeps.
const IdentityDir = config.KubernetesDir + "/node"

// The use cases that a record can name.
const (
	UseInit = "init"
	UseJoin = "join"
)

// version is that of the record's format.
const version = 1

// Record is the journal's content. It holds no secrets.
type Record struct {
	Version int    `json:"version"` // 1
	Use     string `json:"use"`     // "init" or "join"
	Node    string `json:"node"`
	// Config is the settled configuration, path to value
	// ("clusterConfiguration.networking.podSubnet": "10.244.0.0/16").
	Config map[string]string `json:"config,omitempty"`
	// EtcdDataDir is the data directory that this node made, "" for none.
	EtcdDataDir string `json:"etcdDataDir,omitempty"`
	// Patches are the users' patch files, name to content.
	Patches map[string]string `json:"patches,omitempty"`
	// KubeletFlags is the content of kubeadm-flags.env, "" if it is not known.
	KubeletFlags string `json:"kubeletFlags,omitempty"`
	// Adopted are changes that users have made by hand, and that are no patches: the
	// path of a file to its content or, for a certificate, its names.
	Adopted map[string]string `json:"adopted,omitempty"`
}

// AdoptedPatches is the folder of the patches, in Record.Patches, that were made of
// changes by hand. It sorts after those of users.
const AdoptedPatches = "~adopted/"

// ReadJournal returns the record, nil if there is none. What cannot be understood
// is a *faults.Fault; other errors are those of the file.
func ReadJournal(ctx context.Context, files host.Files) (*Record, error) {
	data, err := files.ReadFile(ctx, JournalPath)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", JournalPath, err)
	}
	r := &Record{}
	if err := yaml.Unmarshal(data, r); err != nil || r.Version < 1 {
		return nil, (&faults.Fault{
			What: JournalPath + " does not say what was done to this node",
			// The error of the decoder may quote the file.
			Why: errors.New("it is not as hactl writes it: it was changed by hand or is damaged"),
		}).With(
			faults.Here.Run("move it away; hactl then looks at the node's other files only",
				"mv "+JournalPath+" "+JournalPath+".old"))
	}
	if r.Version > version {
		return nil, faults.CodeFailed.Fault(fmt.Sprintf("%s is written by a newer hactl (format %d; this one knows %d)", JournalPath, r.Version, version), nil,
			"use that hactl on this node")
	}
	return r, nil
}

// WriteJournal replaces the record, with mode 0600. It sets the version.
func WriteJournal(ctx context.Context, files host.Files, r Record) error {
	data, err := r.Encode()
	if err != nil {
		return err
	}
	if err := files.WriteFile(ctx, JournalPath, data, 0o600); err != nil {
		return fmt.Errorf("write %s: %w", JournalPath, err)
	}
	return nil
}

// Encode returns the journal as it is written: YAML, with the version set.
func (r Record) Encode() ([]byte, error) {
	r.Version = version
	data, err := yaml.Marshal(r)
	if err != nil {
		return nil, fmt.Errorf("encode the journal: %w", err)
	}
	return data, nil
}

// Difference is one setting that two records do not share.
type Difference struct {
	// Path is that of Record.Config, or "patches/" and the name of a file.
	Path string
	// Recorded and Given are the values, "" where it is not set. That of a
	// patch, and of what may be secret, is a fingerprint.
	Recorded, Given string
}

// String describes the difference.
func (d Difference) String() string {
	switch {
	case d.Recorded == "":
		return d.Path + " was not set and is now " + d.Given
	case d.Given == "":
		return d.Path + " was " + d.Recorded + " and is now not set"
	}
	return d.Path + " was " + d.Recorded + " and is now " + d.Given
}

// Differ lists the settings and patches that two records do not share, by
// path. Neither may be nil. Use, node and data directory do not count: they
// follow from the configuration.
func Differ(recorded, given *Record) []Difference {
	return append(differ(recorded.Config, given.Config), differ(printed(recorded.Patches), printed(given.Patches))...)
}

func differ(recorded, given map[string]string) []Difference {
	paths := slices.Collect(maps.Keys(recorded))
	paths = slices.AppendSeq(paths, maps.Keys(given))
	slices.Sort(paths)
	var list []Difference
	for _, p := range slices.Compact(paths) {
		if recorded[p] != given[p] {
			list = append(list, Difference{Path: p, Recorded: recorded[p], Given: given[p]})
		}
	}
	return list
}

// printed are patches as they are compared: by fingerprint.
func printed(patches map[string]string) map[string]string {
	out := map[string]string{}
	for name, content := range patches {
		out["patches/"+name] = fingerprint(content)
	}
	return out
}
