package restart

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"path"
	"runtime"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/templates/staticpod"
)

// A control plane whose new API server has passed the full trial publishes a proof: a MAC of the
// server's settings and container ID. Its key is the one that signs service account tokens, which
// only control planes have. So no worker can forge a proof or guess settings from it, and a proof
// expires when that container ends.
const (
	proofMap = "hactl-trial"
	proofKey = "proof"
	// settingsLimit is the size of the largest file that a proof covers, in bytes.
	settingsLimit = 1 << 20
)

// ownFiles are the flags of an API server whose files differ between nodes by design.
var ownFiles = []string{
	"audit-log-path", "etcd-certfile", "etcd-keyfile",
	"kubelet-client-certificate", "kubelet-client-key",
	"proxy-client-cert-file", "proxy-client-key-file",
	"tls-cert-file", "tls-private-key-file",
}

// fingerprint is the MAC of an API server's settings, nil if they cannot be determined.
type fingerprint []byte

func (f fingerprint) proof(containerID string) string {
	mac := hmac.New(sha256.New, f)
	mac.Write([]byte(containerID))
	return hex.EncodeToString(mac.Sum(nil))
}

// fingerprint covers the architecture, the pod, and the files that its flags name.
func (r *Restarter) fingerprint(ctx context.Context, pod *corev1.Pod) fingerprint {
	keyFile, _ := staticpod.Flag(pod, "service-account-signing-key-file")
	keyFile, _ = staticpod.HostPath(pod, keyFile)
	key, keyErr := r.Host.ReadHead(ctx, keyFile, settingsLimit)
	spec, err := json.Marshal(withoutAddress(pod).Spec)
	if keyErr != nil || len(key) == 0 || err != nil {
		return nil
	}
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "%s %s %s", proofMap, runtime.GOARCH, spec)
	for _, file := range settingsFiles(pod) {
		data, err := r.Host.ReadHead(ctx, file, settingsLimit+1)
		if err != nil || len(data) > settingsLimit {
			return nil
		}
		fmt.Fprintf(mac, " %x", sha256.Sum256(data))
	}
	return mac.Sum(nil)
}

// settingsFiles returns the files of this node that an API server's flags name, except ownFiles.
func settingsFiles(pod *corev1.Pod) (files []string) {
	c, flag := staticpod.Main(pod), ""
	for _, value := range slices.Concat(c.Command, c.Args) {
		if word, isFlag := strings.CutPrefix(value, "--"); isFlag {
			flag, value, _ = strings.Cut(word, "=")
		}
		file, mounted := staticpod.HostPath(pod, value)
		if mounted && path.IsAbs(value) && !slices.Contains(ownFiles, flag) {
			files = append(files, file)
		}
	}
	return files
}

// withoutAddress returns an API server's pod with a placeholder for its node's address.
func withoutAddress(pod *corev1.Pod) *corev1.Pod {
	const placeholder = "<node>"
	address, _ := staticpod.Flag(pod, "advertise-address")
	pod = pod.DeepCopy()
	c := staticpod.Main(pod)
	for i, word := range c.Command {
		if flag, found := strings.CutSuffix(word, "="+address); found {
			c.Command[i] = flag + "=" + placeholder
		}
	}
	for _, p := range []*corev1.Probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
		if p != nil && p.HTTPGet != nil && p.HTTPGet.Host == address {
			p.HTTPGet.Host = placeholder
		}
	}
	return pod
}

func proofObject() *corev1.ConfigMap {
	return &corev1.ConfigMap{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"},
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: proofMap},
	}
}

// publishProof tells the other control planes that this node's API server has passed the full
// trial. If that fails, they run their own.
func (r *Restarter) publishProof(ctx context.Context, f fingerprint) {
	if f == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, wait.Prompt)
	defer cancel()
	if api := r.survey(ctx).api; api != nil {
		cm := proofObject()
		cm.Data = map[string]string{proofKey: f.proof(r.worked)}
		_ = api.Put(ctx, cm)
	}
}

// provenBy returns the control plane whose API server has passed the full trial with the image
// and settings of this node's, has not restarted since, and is ready. It returns "" for none.
func (r *Restarter) provenBy(ctx context.Context, api kube.API, f fingerprint) string {
	ctx, cancel := context.WithTimeout(ctx, wait.Prompt)
	defer cancel()
	cm := proofObject()
	if f == nil || api.Get(ctx, cm) != nil {
		return ""
	}
	pods, _ := roster.Pods(ctx, api, roster.APIServer)
	var node, url, provenImage, ownImage string
	for i := range pods {
		id, image := runningServer(&pods[i])
		switch name := pods[i].Spec.NodeName; {
		case name == r.Name && id == r.worked:
			ownImage = image
		case name != r.Name && hmac.Equal([]byte(f.proof(id)), []byte(cm.Data[proofKey])):
			node, url, provenImage = name, roster.ServerURL(&pods[i]), image
		}
	}
	if url == "" || ownImage == "" || ownImage != provenImage { // a tag can name two images
		return ""
	}
	if kube.Probe(ctx, r.API(url), wait.Prompt).State != kube.Ready {
		return ""
	}
	return node
}

// runningServer returns the IDs that the kubelet reports for the API server in a pod.
func runningServer(pod *corev1.Pod) (containerID, imageID string) {
	for _, c := range pod.Status.ContainerStatuses {
		if c.Name == apiServer && c.State.Running != nil {
			return path.Base(c.ContainerID), c.ImageID // RUNTIME://ID
		}
	}
	return "", ""
}
