package check

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/node/cnifiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

const (
	cniDir    = cnifiles.Dir
	proxyName = "kube-proxy"
	// bindLimit is how long the controllers may take to give a new node its DaemonSets' pods.
	bindLimit = 10 * time.Second
)

// isNetworkAgent recognizes kube-proxy, and the pod of a pod network by the CNI configuration that
// it writes.
func isNetworkAgent(namespace string, labels map[string]string, spec corev1.PodSpec) bool {
	return namespace == metav1.NamespaceSystem && labels["k8s-app"] == proxyName || writesCNI(spec)
}

func writesCNI(spec corev1.PodSpec) bool {
	return spec.HostNetwork && slices.ContainsFunc(spec.Volumes, func(v corev1.Volume) bool {
		return v.HostPath != nil && strings.Contains(v.HostPath.Path, "/cni/")
	})
}

func hasCNIConfig(ctx context.Context, files host.Files) bool {
	dir, _ := files.Stat(ctx, cniDir)
	return slices.ContainsFunc(dir.Names, func(name string) bool {
		return slices.Contains([]string{".conf", ".conflist", ".json"}, path.Ext(name)) &&
			!strings.Contains(name, "podman") && !strings.Contains(name, "loopback")
	})
}

// cniCauses names the configuration that hides the others, as one of an earlier cluster does.
// Networks that chain others, such as Multus, have several on purpose.
func (p *prober) cniCauses(ctx context.Context) []Cause {
	names := cnifiles.List(ctx, p.Host)
	if len(names) < 2 {
		return nil
	}
	return []Cause{{
		Node: p.Node, Breaks: append(podTraffic(), PodStart), Vague: p.pod != nil,
		What: textfile.Foreign(fmt.Sprintf("its runtime uses %s/%s, which comes before %s", cniDir, names[0], strings.Join(names[1:], ", "))),
		Fix:  say("if that file is left from another pod network, remove it, and reboot"),
	}}
}

// PodNetwork returns the name of the pod network that a node has or is about to get: that of its
// DaemonSet, or "other". It returns "" if the cluster has none. The rights of the node's kubelet
// are enough.
func PodNetwork(ctx context.Context, api kube.API, files host.Files, node string) (name string, err error) {
	t := &Task{API: api}
	dns, known := t.dnsPods(ctx)
	expected := len(dns) > 0 // DNS pods need a pod network
	err = wait.For(ctx, bindLimit, wait.Condition{What: "the node has its pods", Check: func(ctx context.Context) (bool, string, error) {
		pods, err := podsOf(ctx, api, node)
		if err != nil {
			return false, err.Error(), nil
		}
		hasProxy := false
		for _, p := range pods {
			if owner := metav1.GetControllerOf(&p); owner != nil && writesCNI(p.Spec) {
				name = owner.Name
			}
			hasProxy = hasProxy || p.Labels["k8s-app"] == proxyName
		}
		return name != "" || hasCNIConfig(ctx, files) || !expected && (known || hasProxy), "", nil
	}})
	if _, late := errors.AsType[*wait.TimeoutError](err); late {
		err = nil
	}
	if name == "" && (expected || hasCNIConfig(ctx, files)) {
		name = "other"
	}
	return name, err
}
