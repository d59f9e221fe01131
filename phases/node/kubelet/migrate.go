package kubelet

import (
	"cmp"
	"context"
	"errors"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// Migration is the input of the phases that remove what an earlier kubeadm gave a node. Neither
// changes what the kubelet does, so it is not restarted.
type Migration struct {
	*Task
	API   kube.API
	Limit time.Duration // of a call of the API
}

const legacyAnnotation = "kubeadm.alpha.kubernetes.io/cri-socket"

var (
	legacySandbox = flagPattern("pod-infra-container-image")
	legacySocket  = flagPattern("container-runtime-endpoint")
)

// flagPattern matches a flag in an environment file, with the blanks around it.
func flagPattern(name string) *regexp.Regexp {
	return regexp.MustCompile(` *--` + name + `(?:=| +)(\\?"[^\s"]*"|'[^\s']*'|[^\s"'\\]*) *`)
}

// withoutFlag leaves the rest of the file as it is.
func withoutFlag(text string, flag *regexp.Regexp) string {
	for at := flag.FindStringIndex(text); at != nil; at = flag.FindStringIndex(text) {
		if text[at[0]] == ' ' && text[at[1]-1] == ' ' {
			at[1]--
		}
		text = text[:at[0]] + text[at[1]:]
	}
	return text
}

// behavior returns the release that the cluster behaves like, and may go back to.
func (t *Task) behavior() release.Release {
	return release.Nearest(cmp.Or(t.Cluster.Emulated(), t.Cluster.Version))
}

func (t *Task) dropsSandbox() bool { return t.behavior().Includes(release.DropSandboxFlag) }

func (t *Task) dropsSocket() bool {
	return t.behavior().Enabled(release.LocalCRISocket, t.Cluster.FeatureGates)
}

// migratedFlags returns Flags without those that an upgrade has removed from the live file.
func (t *Task) migratedFlags(live []byte) []byte {
	text := t.Flags
	if t.dropsSandbox() && !legacySandbox.Match(live) {
		text = withoutFlag(text, legacySandbox)
	}
	if t.dropsSocket() && !legacySocket.Match(live) {
		text = withoutFlag(text, legacySocket)
	}
	return []byte(text)
}

func (t *Migration) read(ctx context.Context, name string) ([]byte, error) {
	return nodefiles.ReadIfExists(ctx, t.Host, path.Join(t.Dir, name))
}

func (t *Migration) remove(ctx context.Context, flag *regexp.Regexp) error {
	text, err := t.read(ctx, "kubeadm-flags.env")
	if err != nil || !flag.Match(text) {
		return err
	}
	return t.Host.WriteFile(ctx, path.Join(t.Dir, "kubeadm-flags.env"), []byte(withoutFlag(string(text), flag)), 0o600)
}

// FlagsPhase is hidden phase kubelet-flags of an upgrade. It must precede every restart of the
// kubelet, because the new one may be installed already.
func FlagsPhase() workflow.Phase[Migration] {
	return workflow.Phase[Migration]{
		Name: "kubelet-flags", Title: string(release.DropSandboxFlag), Hidden: true, Worker: true,
		Writes: []string{path.Join(config.KubeletDir, "kubeadm-flags.env")},
		Observe: func(ctx context.Context, t *Migration) (workflow.State, error) {
			text, err := t.read(ctx, "kubeadm-flags.env")
			return workflow.DoneIf(!t.dropsSandbox() || !legacySandbox.Match(text), err)
		},
		Apply: func(ctx context.Context, t *Migration) error { return t.remove(ctx, legacySandbox) },
	}
}

// SocketPhase is hidden phase cri-socket of an upgrade. Once the kubelet's configuration has the
// socket, it removes the flag and the annotation of the Node.
func SocketPhase() workflow.Phase[Migration] {
	return workflow.Phase[Migration]{
		Name: "cri-socket", Title: string(release.MoveCRISocket), Hidden: true, Worker: true,
		Writes: []string{path.Join(config.KubeletDir, "kubeadm-flags.env"), "Node: annotations"},
		Observe: func(ctx context.Context, t *Migration) (workflow.State, error) {
			redundant, err := t.redundantSocket(ctx)
			return workflow.DoneIf(!redundant, err)
		},
		Apply: func(ctx context.Context, t *Migration) error {
			if err := kube.Retry(ctx, t.API, t.Limit, "node "+t.Node.Name, t.removeAnnotation); err != nil {
				return err
			}
			return t.remove(ctx, legacySocket)
		},
	}
}

// redundantSocket reports whether the flag repeats what both configuration files say.
func (t *Migration) redundantSocket(ctx context.Context) (bool, error) {
	text, err := t.read(ctx, "kubeadm-flags.env")
	flags := legacySocket.FindAllStringSubmatch(string(text), -1)
	if len(flags) == 0 || !t.dropsSocket() {
		return false, err
	}
	socket := strings.Trim(flags[len(flags)-1][1], `\"'`)
	if used := kubeletconf.Read(ctx, t.Host).Files; !slices.Contains(used, path.Join(t.Dir, "config.yaml")) {
		return false, nil
	}
	for _, name := range []string{"config.yaml", "instance-config.yaml"} {
		var file struct {
			Socket string `json:"containerRuntimeEndpoint"`
		}
		data, err := t.read(ctx, name)
		if err := errors.Join(err, yaml.Unmarshal(data, &file)); err != nil || file.Socket != socket {
			return false, err
		}
	}
	return true, nil
}

func (t *Migration) removeAnnotation(ctx context.Context) error {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: t.Node.Name}}
	if err := t.API.Get(ctx, n); err != nil || n.Annotations[legacyAnnotation] == "" {
		return err
	}
	delete(n.Annotations, legacyAnnotation)
	return t.API.Update(ctx, n)
}
