package node

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/download"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons/chart"
)

// helmDir is outside PATH, so that hactl's helm and the user's do not get in each other's way.
const helmDir = "/usr/local/lib/hactl-tools"

// ChartInput is what Chart needs from its caller.
type ChartInput struct {
	Name, Namespace string
	// Archive is an absolute path. Origin says where it is from; "" means its digest.
	Archive, Origin string
	Values          []byte
	// Limit is how long the release may take to become ready.
	Limit time.Duration
	// NoWait ends as soon as the objects exist.
	NoWait bool
	// AllowDowngrade rolls a failed upgrade back even to another version of the chart.
	AllowDowngrade bool
	// RollbackTo, unless it is zero, is the revision to go back to. Archive is then "".
	RollbackTo int
	// Mirror and Checksums are as for node prepare, and used for helm.
	Mirror, Checksums string
}

// ChartResult is the result of Chart.
type ChartResult struct {
	Name      string `json:"name"`
	Namespace string `json:"namespace"`
	Revision  int    `json:"revision"`
}

// Text writes the result for people.
func (r *ChartResult) Text(w io.Writer) error {
	_, err := fmt.Fprintf(w, "Revision %d of %s/%s is deployed.\n", r.Revision, r.Namespace, r.Name)
	return err
}

// Chart makes a release what a chart and its values describe, and waits until it is ready.
func Chart(ctx context.Context, a *app.App, in ChartInput, notify func(workflow.Event)) (*ChartResult, error) {
	archive, err := in.check(ctx, a)
	if err != nil {
		return nil, err
	}
	m, err := a.Begin(ctx, false, "hactl node chart")
	if err != nil {
		return nil, err
	}
	defer m.Close()
	s, server := inspect(ctx, m), staticpods.ServerURL(ctx, m.Host)
	if s.Role != nodeinfo.ControlPlane || server == "" {
		return nil, faults.CodeUsage.Fault("only a control plane can install a chart", s.unreadable(), "run this as root on one of them")
	}
	tools := s.preparation(ctx)
	if tools.Source, err = download.New(in.Mirror, m.Host, m.Downloads); err != nil {
		return nil, err
	}
	tools.Checksums = in.Checksums
	t := &chart.Task{
		Host: m.Host, API: kube.Patient(m.DialAPI(m.Host, server, app.AdminKubeconfigs), time.Minute), Server: server,
		Helm: func(ctx context.Context) (string, error) { return tools.InstallHelm(ctx, "linux", helmDir) },
		Name: in.Name, Namespace: in.Namespace, Archive: in.Archive, Values: in.Values, Limit: in.Limit, Now: m.Now,
		ID: chart.ID(cmp.Or(in.Origin, chart.Digest(archive)), in.Values), NoWait: in.NoWait, RollbackTo: in.RollbackTo,
		AllowDowngrade: in.AllowDowngrade,
	}
	list := chart.Phases()
	if in.RollbackTo != 0 {
		list = chart.RollbackPhases()
	}
	if err := workflow.Run(ctx, list, t, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, err
	}
	return &ChartResult{Name: in.Name, Namespace: in.Namespace, Revision: t.Release.Revision}, nil
}

// check returns the content of the archive.
func (in ChartInput) check(ctx context.Context, a *app.App) ([]byte, error) {
	if !chart.IsReleaseName(in.Name) || len(validation.IsDNS1123Label(in.Namespace)) > 0 {
		return nil, faults.CodeUsage.Fault(fmt.Sprintf("%.80q in %.80q cannot be a release", in.Name, in.Namespace), nil,
			"use lower-case letters, digits and -, at most 53 for the name")
	}
	switch {
	case in.RollbackTo != 0 && (in.Archive != "" || in.Origin != "" || len(in.Values) > 0):
		return nil, faults.CodeUsage.Fault("a rollback takes the chart and the values from its revision", nil, "leave out the archive, --origin and --values")
	case in.RollbackTo != 0:
		return nil, nil
	case in.Archive == "":
		return nil, faults.CodeUsage.Fault("the chart's archive is missing", nil, "name it after the release, or add --rollback-to")
	}
	archive, err := a.Host.ReadHead(ctx, in.Archive, chart.MaxArchive+1)
	if err == nil && (len(archive) > chart.MaxArchive || len(in.Values) > chart.MaxValues) {
		err = fmt.Errorf("a chart may have %d MiB, and its values %d MiB", chart.MaxArchive>>20, chart.MaxValues>>20)
	}
	if err == nil {
		err = chart.CheckArchive(archive, "")
	}
	if err != nil {
		return nil, faults.CodeUsage.Fault("cannot use the chart "+in.Archive, err, "name a file that helm package or helm pull has written")
	}
	return archive, nil
}
