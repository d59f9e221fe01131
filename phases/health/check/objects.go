package check

import (
	"crypto/sha256"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

const (
	// namePrefix begins the names of all test objects.
	namePrefix = "hactl-check-"
	// runLabel has the ID of their check.
	runLabel = "hactl.io/check"
	// processAnnotation names the node and the process that will remove them.
	processAnnotation = "hactl.io/check-process"

	mainContainer = "pause"
	servicePort   = 443
	// pauseUser is the user of Kubernetes' pause image.
	pauseUser = 65535
)

// pause returns a container that the restricted Pod Security level admits.
func pause(name, image string) corev1.Container {
	return corev1.Container{
		Name: name, Image: image, ImagePullPolicy: corev1.PullIfNotPresent,
		SecurityContext: &corev1.SecurityContext{
			RunAsNonRoot: new(true), RunAsUser: new(int64(pauseUser)),
			AllowPrivilegeEscalation: new(false), ReadOnlyRootFilesystem: new(true),
			Capabilities:   &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
			SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
		},
	}
}

func pauseSpec(image string) corev1.PodSpec {
	return corev1.PodSpec{
		Containers:    []corev1.Container{pause(mainContainer, image)},
		RestartPolicy: corev1.RestartPolicyNever, TerminationGracePeriodSeconds: new(int64(0)),
		AutomountServiceAccountToken: new(false), EnableServiceLinks: new(false),
	}
}

func (s *Setup) meta(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Name: name, Namespace: s.Namespace, Labels: map[string]string{runLabel: s.ID}}
}

// ownedBy returns the metadata of an object that Kubernetes deletes with the Job.
func (s *Setup) ownedBy(job *batchv1.Job, name string) metav1.ObjectMeta {
	m := s.meta(name)
	m.OwnerReferences = []metav1.OwnerReference{{APIVersion: "batch/v1", Kind: "Job", Name: job.Name, UID: job.UID}}
	return m
}

// expiringJob returns a Job that Kubernetes deletes after its lifetime, with all that it owns. That
// is what cleans up after a check that was killed.
func expiringJob(meta metav1.ObjectMeta, pods int32, spec corev1.PodSpec, lifetime time.Duration) *batchv1.Job {
	return &batchv1.Job{ObjectMeta: meta, Spec: batchv1.JobSpec{
		Parallelism: &pods, Completions: new(int32(1)), BackoffLimit: new(int32(0)),
		ActiveDeadlineSeconds: new(int64(lifetime.Seconds())), TTLSecondsAfterFinished: new(int32(0)),
		Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: meta.Labels}, Spec: spec},
	}}
}

// ordinarySpec has no tolerations, and the requests and limits that quotas ask for.
func ordinarySpec(image string) corev1.PodSpec {
	spec := pauseSpec(image)
	spec.NodeSelector = map[string]string{corev1.LabelOSStable: "linux"}
	spec.Containers[0].Resources = corev1.ResourceRequirements{
		Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("1m"), corev1.ResourceMemory: resource.MustParse("8Mi")},
		Limits:   corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("500m"), corev1.ResourceMemory: resource.MustParse("64Mi")},
	}
	return spec
}

// nodePod returns the test pod of a node. It requests nothing and tolerates everything, so that a
// full or tainted node runs it too.
func (s *Setup) nodePod(owner *batchv1.Job, node, image string) *corev1.Pod {
	sum := sha256.Sum256([]byte(node)) // a node's name may be too long
	pod := &corev1.Pod{ObjectMeta: s.ownedBy(owner, fmt.Sprintf("%s-%x", s.ID, sum[:5])), Spec: pauseSpec(image)}
	pod.Spec.NodeName = node
	pod.Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
	return pod
}

// remoteProbe is a connection that the kubelet makes in hactl's place, as the readiness probe of a
// container. It comes from the node, not from the pod.
type remoteProbe struct {
	container string
	kind      Kind
	address   string // host:port
}

func (p remoteProbe) addTo(pod *corev1.Pod) {
	host, port, _ := net.SplitHostPort(p.address) // the caller has joined them
	number, _ := strconv.Atoi(port)
	probe := &corev1.Probe{
		ProbeHandler:  corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{Host: host, Port: intstr.FromInt32(int32(number))}},
		PeriodSeconds: 1, TimeoutSeconds: 3,
	}
	if p.container != mainContainer {
		pod.Spec.Containers = append(pod.Spec.Containers, pause(p.container, pod.Spec.Containers[0].Image))
	}
	pod.Spec.Containers[len(pod.Spec.Containers)-1].ReadinessProbe = probe
}

// service returns a Service that leads to the API servers, because a pause pod serves nothing. As it
// is new, it works only on nodes whose kube-proxy still follows the API.
func (s *Setup) service(owner *batchv1.Job, servers discoveryv1.EndpointSlice) (*corev1.Service, *discoveryv1.EndpointSlice) {
	service := &corev1.Service{ObjectMeta: s.ownedBy(owner, s.ID), Spec: corev1.ServiceSpec{
		Ports:    []corev1.ServicePort{{Name: "https", Port: servicePort}},
		Selector: map[string]string{runLabel: "no-pod"},
	}}
	slice := &discoveryv1.EndpointSlice{
		ObjectMeta: s.ownedBy(owner, s.ID), AddressType: servers.AddressType, Endpoints: servers.Endpoints, Ports: servers.Ports,
	}
	slice.Labels[discoveryv1.LabelServiceName], slice.Labels[discoveryv1.LabelManagedBy] = s.ID, "hactl"
	return service, slice
}

// addressOf returns the zero value for a Service without a cluster IP.
func addressOf(service *corev1.Service, port uint16) netip.AddrPort {
	if ip, err := netip.ParseAddr(service.Spec.ClusterIP); err == nil {
		return netip.AddrPortFrom(ip, port)
	}
	return netip.AddrPort{}
}

func parseAddresses(list ...string) (addresses []netip.Addr) {
	for _, text := range list {
		if a, err := netip.ParseAddr(text); err == nil {
			addresses = append(addresses, a)
		}
	}
	return addresses
}
