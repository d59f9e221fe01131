package staticpod

import (
	"crypto/sha256"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

const mostParsed = 32

// parsed has pods by the hash of their manifests. A command reads the same four dozens of times.
var parsed = struct {
	sync.Mutex
	pods map[[sha256.Size]byte]*corev1.Pod
}{pods: map[[sha256.Size]byte]*corev1.Pod{}}

// parse returns a pod that the caller may change.
func parse(manifest []byte) (*corev1.Pod, error) {
	key := sha256.Sum256(manifest)
	parsed.Lock()
	defer parsed.Unlock()
	pod := parsed.pods[key]
	if pod == nil {
		pod = &corev1.Pod{}
		err := yaml.UnmarshalStrict(manifest, pod)
		if err != nil {
			return nil, err
		}
		if len(parsed.pods) == mostParsed {
			clear(parsed.pods)
		}
		parsed.pods[key] = pod
	}
	return pod.DeepCopy(), nil
}
