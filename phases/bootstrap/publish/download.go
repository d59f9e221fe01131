package publish

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates"
)

// DownloadPhase is phase download-certs, below control-plane-prepare. It downloads
// the certificates that all control-plane nodes share. It uses API, Cluster, Host,
// Now, Key and CA of the task.
//
// Everything is decrypted and verified before anything is written. A file with
// different content is refused. If all files exist and belong together, the phase
// is done, even if the upload has expired.
func DownloadPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:  "download-certs",
		Title: "download the shared certificates",
		Flags: []string{"allow-dir", "certificate-key", "certificate-key-file", "-apiserver-advertise-address", "-apiserver-bind-port", "-node-name"},
		Reads: []string{"Secret kube-system/" + templates.CertsSecret},
		Writes: []string{
			path.Join(config.DefaultCertsDir, "{ca,front-proxy-ca,etcd/ca}.{crt,key}"),
			path.Join(config.DefaultCertsDir, "sa.{pub,key}"),
		},
		Skip: func(t *Task) string {
			if t.Key == "" {
				return "--certificate-key is not set, so the shared certificates must already be on this node"
			}
			return ""
		},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			missing, _, err := t.download(ctx)
			if err != nil || len(missing) > 0 {
				return workflow.Missing, err
			}
			return workflow.Done, nil
		},
		Apply: applyDownload,
	}
}

func applyDownload(ctx context.Context, t *Task) error {
	missing, shared, err := t.download(ctx)
	for _, f := range missing {
		perm := fs.FileMode(0o644)
		if f.Text || strings.HasSuffix(f.Key, ".key") {
			perm = 0o600
		}
		if err := t.Host.WriteFile(ctx, f.Path, shared[f.Key], perm); err != nil {
			return fmt.Errorf("write %s: %w", f.Path, err)
		}
	}
	for _, f := range templates.SharedFiles(t.Cluster) {
		if data, uploaded := shared[f.Key]; uploaded && len(data) == 0 && f.Path != "" {
			workflow.Warn(ctx, fmt.Sprintf("the uploaded %s is empty, so %s was not written: this is right only if that CA is external", f.Key, f.Path))
		}
	}
	return err
}

// download returns the files that this node lacks, and the content of all of
// them by their keys in the Secret.
func (t *Task) download(ctx context.Context) (missing []templates.SharedFile, shared map[string][]byte, err error) {
	local, absent, err := t.onDisk(ctx)
	if err != nil {
		return nil, nil, err
	}
	shared, err = openShared(ctx, t.API, t.Limit, t.Key, t.Now())
	if err != nil && len(absent) == 0 && t.verify(local) == nil {
		return nil, nil, nil
	}
	if err == nil {
		err = t.verify(shared)
	}
	if err != nil {
		return nil, nil, err
	}
	var foreign []string
	for _, f := range templates.SharedFiles(t.Cluster) {
		got, exists := local[f.Key]
		if !f.Text {
			shared[f.Key], got = certs.Blocks(shared[f.Key]), certs.Blocks(got)
		}
		want := shared[f.Key]
		switch {
		case len(want) == 0: // the cluster does not have the file, or the CA is external
		case !exists:
			missing = append(missing, f)
		case textfile.Line(got) != textfile.Line(want):
			foreign = append(foreign, f.Path)
		}
	}
	if len(foreign) > 0 {
		return nil, nil, foreignFiles(foreign)
	}
	return missing, shared, t.checkPlaces(missing)
}

// checkPlaces returns a fault if a file would be written to a place where users do
// not expect certificates.
func (t *Task) checkPlaces(missing []templates.SharedFile) error {
	var refused, dirs []string
	for _, f := range missing {
		if err := nodefiles.MayPlace(f.Path, append([]string{t.Cluster.CertificatesDir}, t.Allow...)); err != nil {
			refused, dirs = append(refused, f.Path+": "+err.Error()), append(dirs, path.Dir(f.Path))
		}
	}
	if len(refused) == 0 {
		return nil
	}
	slices.Sort(dirs)
	return faults.CodeUnsafe.Fault("the cluster's configuration of "+t.datastore()+" names files in places that are not allowed", errors.New(strings.Join(refused, "\n")),
		"if these are the places for such files: --allow-dir "+strings.Join(slices.Compact(dirs), " --allow-dir "),
		"or copy the files there from another control plane, and run the same command again")
}

// datastore is the setting that names files for all control planes.
func (t *Task) datastore() string {
	if t.Cluster.Datastore != nil {
		return "datastore"
	}
	return "etcd.external"
}

func foreignFiles(paths []string) error {
	return (&faults.Fault{
		What: "files on this node are not those of the cluster: " + strings.Join(paths, ", "),
		Why:  errors.New("they differ from what was uploaded, and hactl does not overwrite files"),
		Exit: faults.CodeUnsafe,
	}).With(
		faults.Here.Run("if they are left over from another cluster", "hactl reset"),
		faults.Say("or move them away, and run the same command again"))
}
