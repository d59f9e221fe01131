package kubelet

import (
	"testing"

	kubeletconfig "k8s.io/kubelet/config/v1beta1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

func TestWorkerTrustsTheCAThatItHas(t *testing.T) {
	const ofPlanes, usual = "/etc/kubernetes/ssl/ca.crt", "/etc/kubernetes/pki/ca.crt"
	for name, c := range map[string]struct {
		join       *Join
		file, want string
	}{
		"a worker joins":        {&Join{Worker: true, CACertPath: usual}, "/other", usual},
		"a control plane joins": {&Join{CACertPath: usual}, "/other", ofPlanes},
		"hactl has joined it":   {nil, usual, usual},
		"kubespray has":         {nil, ofPlanes, ofPlanes},
	} {
		task := &Task{Host: hosttest.NewMemory(), Join: c.join, Cluster: &config.Cluster{CertificatesDir: "/etc/kubernetes/ssl"}}
		if err := task.Host.WriteFile(t.Context(), c.file, []byte("CA"), 0o644); err != nil {
			t.Fatal(err)
		}
		auth := kubeletconfig.KubeletX509Authentication{ClientCAFile: ofPlanes}
		if task.findClientCA(t.Context(), &auth); auth.ClientCAFile != c.want {
			t.Errorf("%s: got %s, want %s", name, auth.ClientCAFile, c.want)
		}
	}
}
