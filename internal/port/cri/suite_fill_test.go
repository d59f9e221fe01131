package cri_test

import (
	"context"
	"errors"
	"time"

	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/cri/critest"
)

// filled puts an image and a running container into the runtime and returns
// the fixture that says so.
func filled(m *critest.Memory) fixture {
	f := fixture{
		Runtime: m,
		Image:   "registry.k8s.io/pause:3.10.2",
		NoImage: "registry.k8s.io/no-such-image:v0",
		Running: cri.Container{
			ID: "c1", Namespace: "kube-system", Pod: "kube-apiserver-node-1", PodUID: "a1", Name: "kube-apiserver",
			State:   cri.Running,
			Attempt: 2, CreatedAt: time.Unix(1_800_000_000, 0).UTC(),
		},
		Log: []string{"starting", "serving securely"},
	}
	m.SetImages(f.Image)
	m.OnPull(func(_ context.Context, image string) error {
		if image == f.NoImage {
			return errors.New("not found")
		}
		return nil
	})
	m.SetContainer(f.Running, f.Log...)
	other := f.Running
	other.ID, other.Name, other.Pod, other.PodUID = "c2", "etcd", "etcd-node-1", "e1"
	m.SetContainer(other, "etcd is up")
	f.Sandboxes = []cri.Sandbox{
		{ID: "s2", Namespace: "kube-system", Pod: "etcd-node-1", PodUID: "e1", Ready: true, CreatedAt: time.Unix(1_800_000_000, 0).UTC()},
		{ID: "s3", Namespace: "kube-system", Pod: "kube-apiserver-node-1", PodUID: "a1", Ready: true, CreatedAt: time.Unix(1_800_000_009, 0).UTC()},
		{ID: "s1", Namespace: "kube-system", Pod: "kube-apiserver-node-1", PodUID: "a0", CreatedAt: time.Unix(1_800_000_000, 0).UTC()},
	}
	for _, s := range f.Sandboxes {
		m.SetSandbox(s)
	}
	return f
}
