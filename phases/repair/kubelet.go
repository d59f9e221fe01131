package repair

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
)

// kubeletLimit is how long a kubelet may take to get a certificate, or to register.
const kubeletLimit = 90 * time.Second

func bootstrapConf() string { return nodefiles.Conf("bootstrap-kubelet.conf") }

// prescribeKubeletCertificate lets a control plane sign the certificate itself. Any other kubelet
// requests it, with a short-lived one that a control plane has lent it.
func (t *Task) prescribeKubeletCertificate(ctx context.Context, found *finding) {
	if t.Role == nodeinfo.ControlPlane && t.exists(ctx, t.pki("ca.key")) {
		found.with(nodeinfo.Issue, t.issueKubeletCertificate)
		return
	}
	var request cure
	if t.hasLoan(ctx) {
		request = t.requestKubeletCertificate
	}
	found.with(nodeinfo.Lend, request).orAct(faults.Action{
		Text: "on a control plane", Place: faults.AnyControlPlane,
		Command: "hactl kubeconfig user --client-name system:node:" + t.Name + " --org system:nodes --validity-period 1h",
	}).orRun("save its output on "+t.Name+" as "+bootstrapConf()+", then run there", "hactl node repair")
}

// hasLoan reports whether bootstrap-kubelet.conf has a valid certificate. That of a join has a token.
func (t *inspector) hasLoan(ctx context.Context) bool {
	conf, err := nodefiles.ReadKubeconfig(ctx, t.Host, bootstrapConf())
	return err == nil && conf.User != nil && len(conf.User.ClientCertificateData) > 0 &&
		t.judgeKubeconfig(ctx, bootstrapConf()).condition == ""
}

// isLocalBalancer reports whether a URL is that of this node's own balancer.
func (t *inspector) isLocalBalancer(ctx context.Context, server string) bool {
	port, isLocal := strings.CutPrefix(server, "https://127.0.0.1:")
	return isLocal && slices.Contains(units.Values([]byte(t.text(ctx, units.Dir+agentUnit)), "bind-port"), port)
}

// issueKubeletCertificate puts a certificate into kubelet.conf, from which the kubelet copies it.
func (t *Task) issueKubeletCertificate(ctx context.Context) error {
	contents, err := t.Render(ctx, File{Path: t.Kubelet.ClientCert(), Form: KubeletCertificate})
	if err != nil {
		return err
	}
	conf := File{Path: t.Kubelet.Kubeconfig, Form: Kubeconfig, Mode: 0o600}
	err = t.renewKubelet(ctx, func() error {
		return t.replace(ctx, conf, host.Content{Path: conf.Path, Data: contents[0].Data})
	})
	if err != nil {
		return err
	}
	return t.FinalizeKubelet(ctx)
}

func (t *Task) requestKubeletCertificate(ctx context.Context) error {
	err := t.renewKubelet(ctx, func() error {
		if t.judgeKubeconfig(ctx, t.Kubelet.Kubeconfig).condition == "" {
			return nil
		}
		return t.moveAside(ctx, t.Kubelet.Kubeconfig) // the kubelet writes it from the loan
	})
	if err != nil {
		return err
	}
	return t.Host.Remove(ctx, bootstrapConf())
}

// renewKubelet restarts the kubelet without its certificate, and waits until it has another.
func (t *Task) renewKubelet(ctx context.Context, prepare func() error) error {
	if err := t.markOutdated(ctx, config.KubeletUnit); err != nil {
		return err
	}
	if err := prepare(); err != nil {
		return err
	}
	current := File{Path: t.Kubelet.ClientCert(), Form: KubeletCertificate}
	if err := t.moveAside(ctx, current.Path); err != nil {
		return err
	}
	if err := t.restartService(ctx, config.KubeletUnit); err != nil {
		return fmt.Errorf("%w: %w", ErrBlocked, err)
	}
	err := wait.For(ctx, kubeletLimit, wait.Condition{
		What: "the kubelet has a new certificate",
		Check: func(ctx context.Context) (bool, string, error) {
			return t.judge(ctx, current).condition == "", "", nil
		},
	})
	if err != nil {
		return fmt.Errorf("%w: %w; look for a pending request: kubectl get csr", ErrBlocked, err)
	}
	return nil
}

// discardCheckpoints is a remedy for a failing kubelet, which also refuses a checkpoint whose
// checksum or policy is wrong.
func (t *Task) discardCheckpoints(ctx context.Context) error {
	moved := map[string]string{}
	for _, name := range checkpoints {
		file := path.Join(t.Kubelet.RootDir, name)
		if t.exists(ctx, file) {
			moved[file] = t.text(ctx, file)
		}
		if err := t.moveAside(ctx, file); err != nil {
			return err
		}
	}
	err := t.restartService(ctx, config.KubeletUnit)
	if err != nil { // they were not the cause
		for file, content := range moved {
			err = errors.Join(err, t.Host.WriteFile(context.WithoutCancel(ctx), file, []byte(content), 0o600))
		}
	}
	return err
}

func (t *Task) ownNode(ctx context.Context) (*corev1.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, wait.Prompt)
	defer cancel()
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: t.Name}}
	api := t.OwnAPI(ctx)
	if api == nil {
		return nil, errors.New("no API server answers")
	}
	return node, api.Get(ctx, node)
}

// examineNode finds that this machine's Node was deleted, or has lost the role of a control plane.
func (t *Task) examineNode(ctx context.Context, causes findings) *finding {
	if t.OwnAPI == nil || !t.IsNode() || causes.explain(config.KubeletUnit) {
		return nil
	}
	node, err := t.ownNode(ctx)
	if apierrors.IsNotFound(err) {
		return t.found(nodeinfo.KindNode, "Node "+t.Name, nodeinfo.Missing).with(nodeinfo.Register, t.register)
	}
	if err != nil || t.Role != nodeinfo.ControlPlane {
		return nil
	}
	if _, marked := node.Labels[config.ControlPlaneRole]; marked {
		return nil
	}
	return t.found(nodeinfo.KindNode, "Node "+t.Name, nodeinfo.Unlabeled, "it lacks "+config.ControlPlaneRole).
		with(nodeinfo.Register, t.MarkNode)
}

// register restarts the kubelet, which registers only when it starts. The new Node may get another
// range of pod addresses, so flannel must restart too.
func (t *Task) register(ctx context.Context) error {
	if t.exists(ctx, flannelConfig) {
		if err := t.markOutdated(ctx, flannelPod); err != nil {
			return err
		}
	}
	if err := t.restartService(ctx, config.KubeletUnit); err != nil {
		return err
	}
	err := wait.For(ctx, kubeletLimit, wait.Condition{
		What: "the kubelet has registered",
		Check: func(ctx context.Context) (bool, string, error) {
			if _, err := t.ownNode(ctx); err != nil {
				return false, textfile.Foreign(err.Error()), nil
			}
			return true, "", nil
		},
	})
	if err != nil {
		return err
	}
	return t.MarkNode(ctx)
}
