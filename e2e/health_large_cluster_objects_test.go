//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
)

const (
	manyNodes, manyPlanes, manyPods = 1000, 4, 30_000
	// largeNetwork has the addresses of these Nodes.
	largeNetwork = "10.80.0.0/16"
	// batch is how many objects are written at once: etcd accepts 128 (--max-txn-ops).
	batch = 100
)

// fill writes the Nodes and the Pods of a large cluster into etcd, which takes seconds. The API
// server would need minutes to create them.
func fill(t *testing.T, client *clientv3.Client) {
	t.Helper()
	began := time.Now()
	var puts []clientv3.Op
	put := func(key, kind string, obj interface{ Marshal() ([]byte, error) }) {
		raw, err := obj.Marshal()
		if err != nil {
			t.Fatal(err)
		}
		// As API servers store objects (apimachinery v0.37, pkg/runtime/serializer/protobuf).
		envelope := runtime.Unknown{TypeMeta: runtime.TypeMeta{APIVersion: "v1", Kind: kind}, Raw: raw}
		data, err := envelope.Marshal()
		if err != nil {
			t.Fatal(err)
		}
		if puts = append(puts, clientv3.OpPut("/registry/"+key, "k8s\x00"+string(data))); len(puts) == batch {
			if _, err := client.Txn(t.Context()).Then(puts...).Commit(); err != nil {
				t.Fatal(err)
			}
			puts = nil
		}
	}
	for i := range manyNodes {
		put("minions/"+largeName(i), "Node", largeNode(i))
	}
	for i := range manyPods {
		p := smallPod(i)
		put("pods/default/"+p.Name, "Pod", p)
	}
	t.Logf("%d nodes and %d pods were created in %.0f s", manyNodes, manyPods, time.Since(began).Seconds())
}

// storedMeta is the metadata that an API server gives an object.
func storedMeta(name string, labels map[string]string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Name: name, UID: types.UID(name), CreationTimestamp: metav1.Now(), Labels: labels}
}

func largeName(i int) string { return fmt.Sprintf("large-%04d", i) }

// largeNode returns a Node with a status as a kubelet reports it on a busy machine: 50 images, the
// most that it lists (kubelet v1.37, nodeStatusMaxImages).
func largeNode(i int) *corev1.Node {
	name, now := largeName(i), metav1.Now()
	n := &corev1.Node{ObjectMeta: storedMeta(name, map[string]string{
		corev1.LabelHostname: name, corev1.LabelArchStable: "amd64", // without the system, so that kube-proxy has nothing to do there
		corev1.LabelTopologyZone: fmt.Sprintf("zone-%d", i%3), corev1.LabelTopologyRegion: "region-1", corev1.LabelInstanceTypeStable: "large",
	})}
	n.Annotations = map[string]string{"volumes.kubernetes.io/controller-managed-attach-detach": "true"}
	if i < manyPlanes {
		n.Labels["node-role.kubernetes.io/control-plane"] = ""
		n.Spec.Taints = []corev1.Taint{{Key: "node-role.kubernetes.io/control-plane", Effect: corev1.TaintEffectNoSchedule}}
	}
	n.Status.Addresses = []corev1.NodeAddress{
		{Type: corev1.NodeInternalIP, Address: fmt.Sprintf("10.80.%d.%d", i/250, i%250+1)}, {Type: corev1.NodeHostName, Address: name},
	}
	n.Status.Capacity = corev1.ResourceList{
		corev1.ResourceCPU: resource.MustParse("32"), corev1.ResourceMemory: resource.MustParse("128Gi"), corev1.ResourcePods: resource.MustParse("110"),
		corev1.ResourceEphemeralStorage: resource.MustParse("500Gi"),
	}
	n.Status.Allocatable = n.Status.Capacity
	n.Status.DaemonEndpoints.KubeletEndpoint.Port = 10250
	n.Status.NodeInfo = corev1.NodeSystemInfo{
		MachineID: fmt.Sprintf("%032x", i), SystemUUID: fmt.Sprintf("%032x", i), BootID: fmt.Sprintf("%032x", i), KernelVersion: "6.1.0-40-amd64",
		OSImage: "Debian GNU/Linux 12 (bookworm)", ContainerRuntimeVersion: "containerd://2.1.4", KubeletVersion: "v1.37.1", OperatingSystem: "linux", Architecture: "amd64",
	}
	for _, c := range []struct {
		name            corev1.NodeConditionType
		is              corev1.ConditionStatus
		reason, message string
	}{
		{corev1.NodeMemoryPressure, corev1.ConditionFalse, "KubeletHasSufficientMemory", "kubelet has sufficient memory available"},
		{corev1.NodeDiskPressure, corev1.ConditionFalse, "KubeletHasNoDiskPressure", "kubelet has no disk pressure"},
		{corev1.NodePIDPressure, corev1.ConditionFalse, "KubeletHasSufficientPID", "kubelet has sufficient PID available"},
		{corev1.NodeReady, corev1.ConditionTrue, "KubeletReady", "kubelet is posting ready status"},
	} {
		n.Status.Conditions = append(n.Status.Conditions, corev1.NodeCondition{
			Type: c.name, Status: c.is, Reason: c.reason, Message: c.message, LastHeartbeatTime: now, LastTransitionTime: now,
		})
	}
	for image := range 50 {
		name := fmt.Sprintf("registry.example.com/team-%d/service-%d", image%7, image)
		n.Status.Images = append(n.Status.Images, corev1.ContainerImage{
			Names: []string{fmt.Sprintf("%s@sha256:%064x", name, i*100+image), name + ":v1.2.3"}, SizeBytes: int64(image) << 22,
		})
	}
	return n
}

func smallPod(i int) *corev1.Pod {
	p := &corev1.Pod{ObjectMeta: storedMeta(fmt.Sprintf("app-%05d", i), map[string]string{"app": "app-" + strconv.Itoa(i%100)})}
	p.Namespace = metav1.NamespaceDefault
	p.Spec = corev1.PodSpec{NodeName: largeName(i % manyNodes), RestartPolicy: corev1.RestartPolicyAlways, Containers: []corev1.Container{{
		Name: "app", Image: "registry.example.com/app:v1", Env: []corev1.EnvVar{{Name: "A", Value: "B"}},
		Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("100m")}},
	}}}
	p.Status.Phase = corev1.PodRunning
	return p
}
