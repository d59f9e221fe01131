package node

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/phases/shared/kubeletunit"
)

func TestReadersOfFiles(t *testing.T) {
	apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
		for file, want := range map[string][]string{
			"/etc/kubernetes/scheduler.conf":               {"kube-scheduler"},
			"/etc/kubernetes/pki/etcd/ca.crt":              {"etcd", "kube-apiserver"},
			"/etc/ssl/certs/company.pem":                   {"kube-apiserver", "kube-controller-manager"},
			"/etc/systemd/system/kubelet.service.d/a.conf": {"kubelet.service"},
			"/etc/default/kubelet":                         {"kubelet.service"},
			"/etc/kubernetes/pki/unused.crt":               nil,
			"/etc/ssl/certs.txt":                           nil,
		} {
			if diff := cmp.Diff(want, facts(t, w.Ports(), file).Readers[file]); diff != "" {
				t.Errorf("%s (-want +got):\n%s", file, diff)
			}
		}
	})
}

func TestReload(t *testing.T) {
	const file, unit = "/etc/containerd/config.toml", "containerd.service"
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		a := &app.App{Ports: w.Ports()}
		a.Now = time.Now
		var read []string
		w.Host.SetService(unit, host.ServiceStatus{Exists: true, Active: true, Started: time.Now()})
		w.Host.HandleService(unit, func(host.ServiceAction) error {
			if read = append(read, string(w.Read(file))); string(w.Read(file)) == "wrong" {
				return errors.New("it has exited")
			}
			return nil
		})
		reload := func(content string) error {
			w.File("/new"+file, content, 0o600)
			_, err := Reload(t.Context(), a, ReloadInput{Files: []string{file}, From: "/new"}, apptest.Silent)
			return err
		}
		time.Sleep(time.Second)
		w.File(file, "edited", 0o644)
		if got := facts(t, a.Ports, file).Unread; len(got) != 1 {
			t.Errorf("unread after an edit: %q", got)
		}
		must(t, reload("edited"))
		must(t, reload("edited"))
		refused(t, reload("wrong"), phases.CodeFailed, "")
		refused(t, reload(strings.Repeat("x", 4<<20+1)), phases.CodeUsage, "")
		must(t, reload("new"))
		if diff := cmp.Diff([]string{"edited", "wrong", "edited", "new"}, read); diff != "" {
			t.Errorf("what the unit has started with (-want +got):\n%s", diff)
		}
	})
}

func TestAdoptKubelet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		w.File("/usr/bin/kubelet", "program", 0o755)
		adopt := func(start string) error {
			w.File(kubeletunit.UnitFile+".d/override.conf", "[Service]\nExecStart=\nExecStart="+start+"\n", 0o644)
			_, err := AdoptKubelet(t.Context(), &app.App{Ports: w.Ports()}, apptest.Silent)
			return err
		}
		refused(t, adopt("/opt/wrapper /usr/bin/kubelet"), phases.CodePreflight, "")
		for range 2 {
			must(t, adopt("/usr/bin/kubelet $ARGS --v=2"))
			dropIn := string(w.Read(kubeletunit.AdoptedFile))
			if !strings.HasSuffix(dropIn, "=/usr/local/bin/kubelet $ARGS --v=2\n") || string(w.Read(kubeletunit.OwnProgram)) != "program" {
				t.Errorf("the copy or its drop-in is wrong:\n%s", dropIn)
			}
		}
	})
}
