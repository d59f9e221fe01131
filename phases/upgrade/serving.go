package upgrade

import (
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// ServingPhase checks that this node's API server has the version that its manifest names.
// Whatever makes the kubelet run another pod shows here.
func ServingPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "serving", Title: "check the version of the running API server", Hidden: true,
		Skip: func(t *Task) string {
			if t.Restarter == nil {
				return "this run starts no API server"
			}
			return ""
		},
		Apply: func(ctx context.Context, t *Task) error {
			pod, err := staticpod.Read(ctx, t.Host, config.ManifestsDir, roster.APIServer)
			if err != nil {
				return err
			}
			api := kube.Patient(t.Restarter.API(staticpods.ServerURL(ctx, t.Host)), wait.Busy)
			want, noTag := version.ParseGeneric(canonical(roster.Tag(staticpod.Main(pod).Image)))
			got, noAnswer := version.ParseGeneric(server(ctx, "", api).Version)
			switch {
			case noTag != nil: // an image of the user's own
			case noAnswer != nil:
				workflow.Warn(ctx, "the API server of this node does not report its version")
			case !got.EqualTo(want):
				return faults.CodeFailed.Fault(fmt.Sprintf("the API server of this node is v%s, although its manifest names v%s", got, want), nil,
					"see which image runs: crictl ps --name kube-apiserver",
					"see where the kubelet reads its static pods: systemctl cat kubelet")
			}
			return nil
		},
	}
}
