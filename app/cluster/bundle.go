package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/bundle"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/download"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons/chart"
	"github.com/hactl/hactl/phases/machine/prepare"
)

// BundleInput is what Bundle needs beside the cluster's file.
type BundleInput struct {
	File  string // absolute
	Archs []string
	// From is the version that the cluster has now, "" for the file's.
	From string
	// Mirror and RegistryMirror override those of the file.
	Mirror, RegistryMirror string
}

// Bundled is the result of Bundle.
type Bundled struct {
	File string `json:"file"`
	bundle.Contents
}

// Text writes the result for people.
func (r *Bundled) Text(w io.Writer) error {
	charts := ""
	if r.Charts > 0 {
		charts = fmt.Sprintf(", %d charts", r.Charts)
	}
	_, err := fmt.Fprintf(w, "%s has %d release files%s and %d images, for Kubernetes %s on %s.\n",
		r.File, r.Files, charts, r.Images, strings.Join(r.Versions, ", "), strings.Join(r.Archs, " and "))
	if err == nil && r.LeftOut != "" {
		_, err = fmt.Fprintf(w, "The registry lacks %s, so a cluster from this bundle will not enforce NetworkPolicies.\n", r.LeftOut)
	}
	return err
}

// Bundle downloads the software of a cluster into one file. It contacts none of the hosts.
func Bundle(ctx context.Context, s *Spec, in BundleInput, notify func(workflow.Event)) (*Bundled, error) {
	o := bundle.Order{
		Spec: s, Archs: slices.Compact(slices.Sorted(slices.Values(in.Archs))),
		From:           "v" + strings.TrimPrefix(cmp.Or(in.From, s.Cluster.Version), "v"),
		RegistryMirror: cmp.Or(in.RegistryMirror, s.Software.RegistryMirror),
	}
	local := host.NewLocal("")
	defer local.Close()
	source, err := download.New(cmp.Or(in.Mirror, s.Software.Mirror), local, nil)
	if err := cmp.Or(err, checkOrder(o)); err != nil {
		return nil, err
	}
	o.Releases = &prepare.Task{Source: source}
	for _, f := range s.Files {
		if f.To == spec.ChecksumPath {
			o.Releases.Checksums = string(textfile.Decode(f.Content))
		}
	}
	scratch, err := os.MkdirTemp("", "hactl-bundle-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(scratch) }()
	helm, err := forThisMachine(*o.Releases, local)
	if err != nil {
		return nil, err
	}
	o.Render = renderer(helm, scratch, s.Cluster.Version)
	r := &Bundled{File: in.File}
	return r, workflow.Run(ctx, []workflow.Phase[Bundled]{{
		Name: "download", Title: "download and verify release files and images",
		Apply: func(ctx context.Context, r *Bundled) error {
			return createFile(ctx, r.File, func(w io.Writer) (err error) {
				r.Contents, err = bundle.Write(ctx, w, o)
				return err
			})
		},
	}}, r, workflow.Options{Notify: notify})
}

// forThisMachine returns the task that downloads a program which is to run here, with the operator's keys.
// A mirror supplies it only if the operator has pinned its sum: the mirror's own sum proves nothing.
func forThisMachine(t prepare.Task, local host.Host) (_ prepare.Task, err error) {
	t.Host, t.Arch = local, runtime.GOARCH
	if t.Checksums == "" {
		t.Source, err = download.New("", local, nil)
	}
	return t, err
}

// renderer returns bundle.Order.Render, which runs the hosts' version of helm in a directory of
// this machine.
func renderer(helm prepare.Task, dir, version string) func(context.Context, *spec.Chart, []byte) ([]byte, error) {
	return func(ctx context.Context, c *spec.Chart, archive []byte) ([]byte, error) {
		program, err := helm.InstallHelm(ctx, runtime.GOOS, dir)
		if err != nil && helm.Checksums == "" && ctx.Err() == nil {
			return nil, faults.CodeFailed.Fault("helm runs on this machine to find the images of the charts, so it must come from its own site", err,
				"let your machine reach that site, if need be with HTTPS_PROXY",
				"or, to take it from a mirror, pin the sums of all files in software.checksumFile")
		}
		if err != nil {
			return nil, err
		}
		t := chart.Task{Host: helm.Host, Name: c.Name, Namespace: c.Namespace, Archive: filepath.Join(dir, "chart.tgz"), Values: c.Values}
		return t.Render(ctx, program, dir, version, archive)
	}
}

var releaseVersion = regexp.MustCompile(`^v\d+\.\d+\.\d+(-[\w.]+)?$`)

func checkOrder(o bundle.Order) error {
	if len(o.Archs) == 0 || slices.ContainsFunc(o.Archs, func(a string) bool { return a != "amd64" && a != "arm64" }) {
		return faults.CodeUsage.Fault(fmt.Sprintf("hactl has no software for %q", o.Archs), nil, "use --arch amd64, arm64 or both")
	}
	if to := o.Spec.Cluster.Version; !releaseVersion.MatchString(o.From) || release.TooOld(o.From) || release.Older(to, o.From) {
		return faults.CodeUsage.Fault(fmt.Sprintf("there is no upgrade from %q to %s", o.From, to), nil,
			"set --from to the exact version that the cluster has now, within "+release.Range())
	}
	return prepare.CheckRegistryMirror(o.RegistryMirror)
}

// UseBundle verifies a bundle, and makes the hosts get their software from it until done is called.
func (in *Input) UseBundle(ctx context.Context, file string) (done func(), err error) {
	if in.bundle, err = bundle.Open(ctx, file); err != nil {
		return nil, err
	}
	if err := in.bundle.Redirect(in.Spec); err != nil {
		in.bundle.Close()
		return nil, err
	}
	return in.bundle.Close, nil
}
