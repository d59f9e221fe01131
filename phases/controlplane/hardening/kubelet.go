package hardening

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/controlplane/profile"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// certificateLimit covers a change of the leaders of both the approver and the signer.
const certificateLimit = time.Minute

// KubeletPhase restricts the kubelet's files to root, and waits for its serving certificate. The
// node runs pods without either, so the phase only warns.
func KubeletPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "harden-kubelet", Title: "protect the kubelet's files and wait for its serving certificate",
		Worker: true, Hidden: true, Writes: []string{"the modes of the kubelet's unit and configuration"},
		Skip: func(t *Task) string {
			if !t.Cluster.Hardened() {
				return notHardened
			}
			return ""
		},
		Apply: func(ctx context.Context, t *Task) error {
			s := kubeletconf.Read(ctx, t.Host)
			for _, file := range slices.Concat(s.UnitFiles, s.Files, []string{kubeletconf.FlagsFile}) {
				if err := t.restrict(ctx, file); err != nil { // /usr may be read-only
					workflow.Warn(ctx, "other users can still read "+file+": "+err.Error())
				}
			}
			return t.awaitCertificate(ctx, s)
		},
	}
}

// restrict is for checks 4.1.1 and 4.1.9 of the CIS Kubernetes Benchmark.
func (t *Task) restrict(ctx context.Context, file string) error {
	info, err := t.Host.Stat(ctx, file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	// A masked drop-in is a link to /dev/null.
	if err != nil || !info.Mode.IsRegular() || info.Mode.Perm()&^0o600 == 0 {
		return err
	}
	return t.Host.Chown(ctx, file, info.Owner, 0o600)
}

func (t *Task) awaitCertificate(ctx context.Context, s kubeletconf.Settings) error {
	const effect = "kubectl logs and exec do not work for this node: "
	file, _ := s.ServingPair(ctx, t.Host)
	if file == s.SelfSignedCert() && profile.VerifiesKubelets(t.Cluster) {
		workflow.Warn(ctx, effect+"its kubelet signs its own certificate; remove what overrides serverTLSBootstrap")
	}
	if !s.ServerTLSBootstrap || t.DryRun {
		return nil
	}
	err := wait.For(ctx, certificateLimit, wait.Condition{
		What: "the kubelet has a serving certificate",
		Check: func(ctx context.Context) (bool, string, error) {
			return nodefiles.Any(ctx, t.Host, file), "", nil
		},
	})
	var late *wait.TimeoutError
	if !errors.As(err, &late) {
		return err
	}
	workflow.Warn(ctx, effect+"its kubelet has no serving certificate yet; to see why, on a control plane: hactl status")
	return nil
}
