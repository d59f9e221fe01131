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
	"github.com/hactl/hactl/internal/lb/kubevip"
	"github.com/hactl/hactl/internal/port/host"
)

// Static returns the kube-vip among the manifests of this host, whose Node has that name; nil if there
// is none. It counts as not running until SetState has been called.
func Static(ctx context.Context, files host.Reader, node string) *KubeVIP {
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
	k.SetState(kubevip.Stopped)
	return &k
}
