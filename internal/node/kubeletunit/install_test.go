package kubeletunit

import (
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

const (
	packaged     = "/usr/lib/systemd/system/kubelet.service"
	ofKubeadm    = packaged + ".d/10-kubeadm.conf"
	ofUser       = UnitFile + ".d/override.conf"
	plainUnit    = "[Service]\nExecStart=/usr/bin/kubelet\n"
	newStart     = "[Service]\nExecStart=\nExecStart="
	standardArgs = " --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf --kubeconfig=/etc/kubernetes/kubelet.conf" +
		" --config=/var/lib/kubelet/config.yaml"
)

func machine(t *testing.T, files map[string]string) *hosttest.Memory {
	t.Helper()
	h := hosttest.NewMemory()
	for name, text := range files {
		if err := h.WriteFile(t.Context(), name, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return h
}

func TestInstall(t *testing.T) {
	cases := map[string]struct {
		files  map[string]string
		writes []string
		starts string // once kubeadm's package is removed
	}{
		"BinaryOnly":     {map[string]string{"/opt/bin/kubelet": ""}, []string{DropInFile, UnitFile}, "/opt/bin/kubelet" + standardArgs},
		"KubeletPackage": {map[string]string{packaged: plainUnit}, []string{DropInFile}, "/usr/bin/kubelet" + standardArgs},
		"KubeadmPackage": {
			map[string]string{
				packaged: plainUnit, ofKubeadm: newStart + "/usr/bin/kubelet --config=/a\n",
				"/etc/sysconfig/kubelet": "KUBELET_EXTRA_ARGS=--v=2\n",
			},
			[]string{DropInFile}, "/usr/bin/kubelet" + standardArgs + " --v=2",
		},
		"UserRefersToVariables": {
			map[string]string{packaged: plainUnit, ofUser: newStart + "/srv/kubelet $KUBELET_CONFIG_ARGS\n"},
			[]string{DropInFile}, "/srv/kubelet --config=/var/lib/kubelet/config.yaml",
		},
		"OtherInstaller": {
			map[string]string{
				packaged: plainUnit, "/etc/k.env": "ARGS=\"--v=2 \\\n--config=/k.yaml\"\n",
				UnitFile: "[Service]\r\nEnvironmentFile=-/etc/k.env\r\nExecStart=/usr/local/bin/kubelet \\\r\n\t$ARGS\r\n",
			},
			nil, "/usr/local/bin/kubelet --v=2 --config=/k.yaml",
		},
		"Wrapper": {map[string]string{UnitFile: newStart + "/bin/kubelet-wrapper\n"}, nil, "/bin/kubelet-wrapper"},
		"Masked":  {map[string]string{packaged: plainUnit, UnitFile: ""}, nil, ""},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			ctx, h := t.Context(), machine(t, c.files)
			missing, err := Missing(ctx, h)
			if err != nil || !slices.EqualFunc(missing, c.writes, func(f host.Content, name string) bool { return f.Path == name }) {
				t.Fatalf("missing: %s, %v; want %s", missing, err, c.writes)
			}
			if err := Install(ctx, h); err != nil {
				t.Fatal(err)
			}
			if missing, err := Missing(ctx, h); len(missing) > 0 || err != nil {
				t.Errorf("still missing: %s, %v", missing, err)
			}
			if err := h.Remove(ctx, ofKubeadm); err != nil {
				t.Fatal(err)
			}
			d, err := kubeletconf.ReadUnit(ctx, h)
			if got := strings.Join(d.Command(ctx, h), " "); got != c.starts || err != nil {
				t.Errorf("the unit starts %q (%v), want %q", got, err, c.starts)
			}
		})
	}
}

func TestInstallRefuses(t *testing.T) {
	for name, files := range map[string]map[string]string{
		"NoKubelet":         nil,
		"OverrideHasNoFile": {packaged: plainUnit, ofUser: newStart + "/usr/bin/kubelet --config-dir=/d\n"},
	} {
		h := host.NewOverlay(machine(t, files))
		if err := Install(t.Context(), h); err == nil || len(h.Changes()) > 0 {
			t.Errorf("%s: error %v, changes %v", name, err, h.Changes())
		}
	}
}

func TestInstallStopsOnlyAKubeletWithoutCluster(t *testing.T) {
	for file, keepsRunning := range map[string]bool{"/var/lib/kubelet/config.yaml": true, "/var/lib/kubelet/other": false} {
		h := machine(t, map[string]string{packaged: plainUnit, file: ""})
		h.SetService(config.KubeletUnit, host.ServiceStatus{Active: true})
		if err := Install(t.Context(), h); err != nil {
			t.Fatal(err)
		}
		if status, _ := h.Services().Status(t.Context(), config.KubeletUnit); status.Active != keepsRunning {
			t.Errorf("with %s: active is %t", file, status.Active)
		}
	}
}

func TestVersionIsThatOfTheUnit(t *testing.T) {
	h := machine(t, map[string]string{packaged: plainUnit, "/usr/local/bin/kubelet": ""})
	for binary, version := range map[string]string{"kubelet": "v1.35.0", "/usr/local/bin/kubelet": "v1.36.0", "/usr/bin/kubelet": "v1.37.1"} {
		h.Handle(binary, func([]string) ([]byte, error) { return []byte("Kubernetes " + version + "\n"), nil })
	}
	if got, err := Version(t.Context(), h); got != "v1.37.1" || err != nil {
		t.Errorf("with a unit: %s, %v", got, err)
	}
	if err := h.Remove(t.Context(), packaged); err != nil {
		t.Fatal(err)
	}
	if got, err := Version(t.Context(), h); got != "v1.36.0" || err != nil {
		t.Errorf("outside PATH: %s, %v", got, err)
	}
}

func TestHowToInstallRestartsNothing(t *testing.T) {
	if got := HowToInstall("/usr/bin/kubelet", "v1.37.1")[0]; !strings.Contains(got, "NEEDRESTART_MODE=l apt-get") {
		t.Errorf("needrestart would restart the kubelet after: %s", got)
	}
}

func TestHowToInstallAlsoReplacesANewerPackage(t *testing.T) {
	if got := HowToInstall("/usr/bin/kubelet", "v1.34.3")[0]; !strings.Contains(got, " --allow-downgrades ") {
		t.Errorf("apt-get may refuse an older kubelet: %s", got)
	}
}
