package kubeletconf

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/internal/port/host"
)

func TestRead(t *testing.T) {
	const (
		service = "/lib/systemd/system/kubelet.service"
		usual   = "/var/lib/kubelet/config.yaml"
		start   = "[Service]\nExecStart=/usr/bin/kubelet "
	)
	type found struct{ Pods, Root, Serving, Socket string }
	for name, c := range map[string]struct {
		reason string
		files  map[string]string
		want   found
	}{
		"FlagsFile": {
			reason: "older kubeadm names the socket in a flag, which overrides the file",
			files: map[string]string{
				usual:     "containerRuntimeEndpoint: unix:///old.sock\nstaticPodPath: pods.d",
				FlagsFile: `KUBELET_KUBEADM_ARGS="--container-runtime-endpoint=/crio.sock --root-dir /data/"`,
			},
			want: found{"/var/lib/kubelet/pods.d", "/data", "/var/lib/kubelet/pki/kubelet.crt", "unix:///crio.sock"},
		},
		"DropIns": {
			reason: "the last drop-in of the unit and the last *.conf count",
			files: map[string]string{
				service:               start + "--config=" + usual,
				service + ".d/9.conf": "[Service]\nEnvironmentFile=-/env\nExecStart=\nExecStart=/bin/kubelet --config /k.yaml $MORE",
				"/env":                "MORE=--config-dir=/d --cert_dir=/certs",
				usual:                 "containerRuntimeEndpoint: unix:///unused.sock",
				"/k.yaml":             "staticPodPath: /a\nserverTLSBootstrap: true",
				"/d/1.conf":           "staticPodPath: /b",
				"/d/2/1.conf":         "staticPodPath: /c",
				"/d/3.conf.bak":       "staticPodPath: /d",
			},
			want: found{"/c", "/var/lib/kubelet", "/certs/kubelet-server-current.pem", ""},
		},
		"Wrapper": {
			reason: "only the process shows what a script has started",
			files: map[string]string{
				"/sys/fs/cgroup/system.slice/kubelet.service/cgroup.procs": "7\n8\n",

				service:           "[Service]\nExecStart=/opt/start.sh",
				"/proc/7/cmdline": "sh\x00/opt/start.sh\x00",
				"/proc/8/cmdline": "/opt/kubelet\x00--pod-manifest-path=/my pods\x00--config=/k.yaml\x00",
				"/k.yaml":         "staticPodPath: /a\ntlsCertFile: own.crt\ntlsPrivateKeyFile: own.key",
			},
			want: found{"/my pods", "/var/lib/kubelet", "/own.crt", ""},
		},
		"RotationTurnedOff": {
			reason: "a rotated certificate that was left behind is not served",
			files:  map[string]string{usual: "port: 10250", "/var/lib/kubelet/pki/kubelet-server-current.pem": ""},
			want:   found{"", "/var/lib/kubelet", "/var/lib/kubelet/pki/kubelet.crt", ""},
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := host.NewMemory()
			for file, text := range c.files {
				if err := h.WriteFile(t.Context(), file, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			s := Read(t.Context(), h)
			serving, _ := s.ServingPair(t.Context(), h)
			if diff := cmp.Diff(c.want, found{s.StaticPodPath, s.RootDir, serving, s.CRISocket}); diff != "" || s.Unreadable != nil {
				t.Errorf("%s: %v (-want +got):\n%s", c.reason, s.Unreadable, diff)
			}
		})
	}
}
