package repair

import (
	"sync"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// mostParsed is how many contents parsedPods keeps.
const mostParsed = 32

// parsedPods has the pod of each content, nil for a damaged one. A repair reads each manifest many times, also
// before it has a Task.
var parsedPods = struct {
	sync.Mutex
	byContent map[string]*corev1.Pod
}{byContent: map[string]*corev1.Pod{}}

// parsePod returns nil for a damaged manifest. The caller owns the result.
func parsePod(data []byte) *corev1.Pod {
	parsedPods.Lock()
	defer parsedPods.Unlock()
	pod, known := parsedPods.byContent[string(data)]
	if known {
		return pod.DeepCopy()
	}
	pod = &corev1.Pod{}
	if yaml.Unmarshal(data, pod) != nil || incomplete(pod) != "" {
		pod = nil
	}
	if len(parsedPods.byContent) == mostParsed {
		clear(parsedPods.byContent)
	}
	parsedPods.byContent[string(data)] = pod
	return pod.DeepCopy()
}
