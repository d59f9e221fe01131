package observe

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/nodeinfo"
)

const (
	// describeWorker prints the server of a kubelet, the name of its Node, and the CA in $1. It prints nothing on a
	// machine that has not joined.
	describeWorker = `test -e /etc/kubernetes/kubelet.conf || exit 0; ` +
		`echo "$(sed -n 's/^ *server: *//p' /etc/kubernetes/kubelet.conf | head -n 1)"; ` +
		`name=$(cat /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet 2>/dev/null | ` +
		`sed -n 's/^[^#]*--hostname-override[= ]\([^" ]*\).*/\1/p' | tail -n 1); echo "${name:-$(uname -n)}"; cat "$1"`
	// podsLimit is how long a list of pods may take. A recovery does without it.
	podsLimit = 20 * time.Second
)

// plainWorker returns which node a worker without hactl is, so that a recovery can reconnect it.
func (o *observer) plainWorker(ctx context.Context, h *fleet.Host) (*view.HostState, error) {
	ctx, cancel := context.WithTimeout(ctx, urgentTimeout)
	defer cancel()
	out, err := h.Query(ctx, fleet.Call{Argv: []string{"sh", "-c", describeWorker, "describe-worker", o.spec.Cluster.CertificatesDir + "/ca.crt"}})
	if err != nil {
		return nil, err
	}
	state := &view.HostState{Plain: true}
	state.Role = nodeinfo.None
	state.Addresses = []string{h.Address.String()}
	if lines := strings.SplitN(string(out), "\n", 3); len(lines) == 3 {
		state.Role = nodeinfo.Worker
		state.Kubelet.Server = strings.Trim(lines[0], `"' `)
		state.NodeName = strings.ToLower(lines[1])
		if cas, err := certs.ParseCerts([]byte(lines[2])); err == nil {
			state.CACertHash = certs.Pin(cas[0])
		}
	}
	return state, nil
}

// runningPods returns NAMESPACE/NAME of each application that a host's runtime runs, nil if that is not known.
func runningPods(ctx context.Context, h *fleet.Host) []string {
	ctx, cancel := context.WithTimeout(ctx, podsLimit)
	defer cancel()
	var list struct {
		Items []struct {
			Metadata    struct{ Name, Namespace string }
			Annotations map[string]string
		}
	}
	out, err := h.Query(ctx, fleet.Call{Argv: []string{"crictl", "pods", "--state", "ready", "--output", "json"}})
	if err != nil || json.Unmarshal(out, &list) != nil {
		return nil
	}
	pods := []string{}
	for _, pod := range list.Items {
		if pod.Annotations["kubernetes.io/config.source"] == "api" && pod.Metadata.Namespace != metav1.NamespaceSystem {
			pods = append(pods, pod.Metadata.Namespace+"/"+pod.Metadata.Name)
		}
	}
	return pods
}

// pods returns the running applications that the API lists, nil if they are not known.
func (o *observer) pods(ctx context.Context, via *fleet.Host) []view.Pod {
	ctx, cancel := context.WithTimeout(ctx, podsLimit)
	defer cancel()
	const fields = `jsonpath={range .items[*]}{.metadata.namespace}/{.metadata.name} {.spec.nodeName} ` + created + `{"\n"}{end}`
	out, err := via.Query(ctx, fleet.Call{Argv: plan.Kubectl(o.spec, via.Host, "get", "pods", "--all-namespaces",
		"--field-selector", "status.phase=Running,metadata.namespace!="+metav1.NamespaceSystem, "--output", fields)})
	if err != nil {
		return nil
	}
	pods := []view.Pod{}
	for line := range strings.Lines(string(out)) {
		if f := strings.Fields(line); len(f) == 3 {
			at, _ := time.Parse(time.RFC3339, f[2]) // it then counts as old
			pods = append(pods, view.Pod{Name: f[0], Node: f[1], Created: at})
		}
	}
	return pods
}
