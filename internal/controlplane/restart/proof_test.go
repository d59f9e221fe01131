package restart_test

import (
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/port/cri"
)

// candidate is a node with the manifest of its next API server.
type candidate struct {
	*node
	pod   corev1.Pod
	image string
}

func newCandidate(t *testing.T, address string) *candidate {
	c := &candidate{node: newNode(t), image: "sha256:1"}
	p := staticPod("kube-apiserver", "v2")
	p.Command = []string{
		p.Name, "--advertise-address=" + address, "--secure-port=6443", "--tls-cert-file=/in/tls.crt",
		"--service-account-signing-key-file=/in/sa.key", "--audit-policy-file", "/in/audit.yaml",
	}
	data, err := p.YAML()
	c.check(err)
	c.check(yaml.Unmarshal(data, &c.pod))
	c.main().LivenessProbe.HTTPGet.Host = address
	c.main().VolumeMounts = []corev1.VolumeMount{{Name: "in", MountPath: "/in"}}
	c.pod.Spec.Volumes = []corev1.Volume{{Name: "in"}}
	c.pod.Spec.Volumes[0].HostPath = &corev1.HostPathVolumeSource{Path: "/srv"}
	c.write("tls.crt", address)
	c.write("sa.key", "shared")
	c.write("audit.yaml", "rules")
	time.Sleep(2 * time.Second)
	return c
}

func (c *candidate) main() *corev1.Container { return &c.pod.Spec.Containers[0] }

func (c *candidate) write(name, text string) {
	c.check(c.host.WriteFile(c.t.Context(), "/srv/"+name, []byte(text), 0o600))
}

func (c *candidate) container() string {
	list, err := c.runtime.Containers(c.t.Context(), cri.Filter{Name: "kube-apiserver"})
	c.check(err)
	return list[0].ID
}

// mirror reports a running API server as its kubelet does.
func (c *candidate) mirror(node, container string) {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "kube-apiserver-" + node}}
	c.check(c.api.Get(c.t.Context(), pod))
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{
		Name: "kube-apiserver", ContainerID: "containerd://" + container, ImageID: c.image,
		State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}},
	}}
	c.put(pod)
}

// swap returns the proof in the cluster afterwards, and whether the trial was short.
func (c *candidate) swap() (proof *corev1.ConfigMap, short bool) {
	manifest, err := yaml.Marshal(c.pod)
	c.check(err)
	began := time.Now()
	time.AfterFunc(5*time.Second, func() { c.mirror("cp-1", c.container()) })
	c.check(c.restarter().Swap(c.t.Context(), map[string][]byte{"kube-apiserver": manifest}))
	proof = &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "hactl-trial"}}
	c.check(c.api.Get(c.t.Context(), proof))
	return proof, time.Since(began) < 35*time.Second
}

// Only the same image and settings get a short trial, and only a full one yields a proof.
func TestShortTrial(t *testing.T) {
	for name, change := range map[string]func(*candidate){
		"Same":            func(*candidate) {},
		"OtherFlag":       func(c *candidate) { c.main().Args = []string{"--v=2"} },
		"OtherProbe":      func(c *candidate) { c.main().LivenessProbe.HTTPGet.Host = "10.0.0.2" },
		"OtherFile":       func(c *candidate) { c.write("audit.yaml", "other rules") },
		"OtherImageID":    func(c *candidate) { c.image = "sha256:2" },
		"OtherKey":        func(c *candidate) { c.write("sa.key", "another") },
		"ProverRestarted": func(c *candidate) { c.mirror("cp-2", "next") },
		"ProverDown":      func(c *candidate) { c.dead = []string{url(2)} },
		"ProverIsWorker":  func(c *candidate) { c.put(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-2"}}) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				first, next := newCandidate(t, "10.0.0.2"), newCandidate(t, "10.0.0.1")
				proof, short := first.swap()
				if short {
					t.Error("the first trial was short")
				}
				next.put(proof)
				next.mirror("cp-2", first.container())
				change(next)
				after, short := next.swap()
				if short != (name == "Same") || short != (after.Data["proof"] == proof.Data["proof"]) {
					t.Errorf("short trial: %t; the proof was %s, and is %s", short, proof.Data, after.Data)
				}
			})
		})
	}
}
