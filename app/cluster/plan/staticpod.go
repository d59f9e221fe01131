package plan

import (
	"errors"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
)

const superAdminConf = config.KubernetesDir + "/super-admin.conf"

// checkStaticPod refuses to give a host a static pod that mounts a kubeconfig which the host lacks.
// kube-vip's guide advises that one for kubeadm, whose init needs the endpoint; that of hactl does not.
func (b *builder) checkStaticPod(h spec.Host, file spec.File) {
	var pod corev1.Pod
	if path.Dir(file.To) != config.ManifestsDir || yaml.Unmarshal(file.Content, &pod) != nil {
		return
	}
	mounts := slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool {
		return v.HostPath != nil && path.Clean(v.HostPath.Path) == superAdminConf
	})
	founder := b.Facts(h).Journal == "init" || b.State.Cluster == nil && h.Name == b.lead.Name
	switch {
	case !mounts || founder:
	case b.Facts(h).Files[file.To] == file.SHA256:
		b.note("%s mounts super-admin.conf, which only the first control plane has; change that to admin.conf", file.From)
	default:
		b.refusals.Add(h.Name, faults.CodeUnsafe.Fault(file.From+" mounts super-admin.conf",
			errors.New("only the first control plane has that file, so the pod would fail here"), "mount admin.conf instead; it is enough for init, too"))
	}
}
