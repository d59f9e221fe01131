package kubelet

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// FinalizePhase is phase kubelet-finalize: kubelet.conf is made to point at
// the certificate that the kubelet renews, instead of holding the first one.
//
// The kubelet is not restarted: it copied the first certificate to its own
// directory when it started and renews it there. The file matters from its
// next start on.
func FinalizePhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:  "kubelet-finalize",
		Title: "let the kubelet renew its certificate",
		Flags: []string{"cert-dir"},
		Phases: []workflow.Phase[Task]{{
			Name:    "enable-client-cert-rotation",
			Title:   "point kubelet.conf at the certificate that the kubelet renews",
			Reads:   []string{path.Join(config.KubeletDir, "pki/kubelet-client-current.pem")},
			Writes:  []string{path.Join(config.KubernetesDir, "kubelet.conf")},
			Observe: observeFinalize,
			Apply:   applyFinalize,
		}},
	}
}

func observeFinalize(ctx context.Context, t *Task) (workflow.State, error) {
	if _, err := t.Host.Stat(ctx, t.current()); errors.Is(err, fs.ErrNotExist) {
		workflow.Warn(ctx, "the kubelet keeps no renewable certificate at "+t.current()+": kubelet.conf stays as it is")
		return workflow.Done, nil
	} else if err != nil {
		return workflow.Missing, err
	}
	conf, err := t.kubeconfig(ctx)
	return workflow.DoneIf(err == nil && conf.User.ClientCertificate == t.current() && conf.User.ClientKey == t.current(), err)
}

func applyFinalize(ctx context.Context, t *Task) error {
	conf, err := t.kubeconfig(ctx)
	if err != nil {
		return err
	}
	user := conf.User
	user.ClientCertificateData, user.ClientKeyData = nil, nil
	user.ClientCertificate, user.ClientKey = t.current(), t.current()
	data, err := clientcmd.Write(*conf.Config)
	if err != nil {
		return fmt.Errorf("encode kubelet.conf: %w", err)
	}
	return t.Host.WriteFile(ctx, t.conf(), data, 0o600)
}

func (t *Task) conf() string { return path.Join(t.ConfDir, "kubelet.conf") }

// current is where the kubelet links its newest certificate and key.
func (t *Task) current() string {
	dir := path.Join(t.Dir, "pki")
	if given, ok := staticpod.Extra(t.Node.KubeletArgs, "cert-dir"); ok {
		dir = given
	}
	return path.Join(dir, "kubelet-client-current.pem")
}

// kubeconfig reads kubelet.conf, whose current context must name a user.
func (t *Task) kubeconfig(ctx context.Context) (nodefiles.Kubeconfig, error) {
	conf, err := nodefiles.ReadKubeconfig(ctx, t.Host, t.conf())
	if errors.Is(err, fs.ErrNotExist) {
		return conf, faults.CodeFailed.Fault(t.conf()+" is missing", nil,
			"make it with: hactl init phase kubeconfig kubelet")
	}
	if err == nil && conf.User == nil {
		err = faults.CodeFailed.Fault(t.conf()+" has no user in its current context", nil,
			"move it away and recreate it: hactl init phase kubeconfig kubelet")
	}
	return conf, err
}
