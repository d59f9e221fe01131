package holders

import (
	"bytes"
	"cmp"
	"context"
	"path"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/kubevip"
	"github.com/hactl/hactl/phases/port/cri"
	"github.com/hactl/hactl/phases/port/host"
)

// Static returns the kube-vip among the manifests of this host, whose Node has that name; nil if there
// is none. It counts as not running until Observe has been called.
func Static(ctx context.Context, files host.Files, node string) *KubeVIP {
	dir, _ := files.Stat(ctx, config.ManifestsDir) // without it, there are no names
	for _, name := range dir.Names {
		file := path.Join(config.ManifestsDir, name)
		data, err := files.ReadFile(ctx, file)
		if err != nil || strings.HasPrefix(name, ".") { // the kubelet ignores it too
			continue
		}
		if k := InManifest(data); k != nil {
			k.Manifest = file
			k.Pod.Name += "-" + node
			return k
		}
	}
	return nil
}

// InManifest returns the kube-vip that the manifest of a static pod describes, or nil.
func InManifest(data []byte) *KubeVIP {
	pod := &corev1.Pod{}
	if !bytes.Contains(data, []byte("vip")) || yaml.Unmarshal(data, pod) != nil { // parsing is slow
		return nil
	}
	instance := kubevip.Find(pod)
	if instance == nil {
		return nil
	}
	pod.Namespace = cmp.Or(pod.Namespace, metav1.NamespaceDefault)
	k := describe(instance, pod)
	k.setState(kubevip.Stopped)
	return &k
}

// Containers returns the containers of a kube-vip of this host, the newest first.
func (k *KubeVIP) Containers(ctx context.Context, runtime cri.Runtime) ([]cri.Container, error) {
	return runtime.Containers(ctx, cri.Filter{Namespace: k.Pod.Namespace, Pod: k.Pod.Name, Name: k.Container})
}

// Observe sets the state of a kube-vip of this host from its containers.
func (k *KubeVIP) Observe(ctx context.Context, runtime cri.Runtime) error {
	list, err := k.Containers(ctx, runtime)
	switch {
	case len(list) == 0:
		k.setState(kubevip.Stopped)
	case list[0].State == cri.Running:
		k.setState(kubevip.Running)
	case list[0].State == cri.Exited && list[0].Attempt > 0:
		k.setState(kubevip.Exiting)
	default:
		k.setState(kubevip.Starting)
	}
	return err
}
