package node

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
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
		refused(t, reload("wrong"), faults.CodeFailed, "")
		refused(t, reload(strings.Repeat("x", 4<<20+1)), faults.CodeUsage, "")
		must(t, reload("new"))
		if diff := cmp.Diff([]string{"edited", "wrong", "edited", "new"}, read); diff != "" {
			t.Errorf("what the unit has started with (-want +got):\n%s", diff)
		}
	})
}

const holderFile = "/etc/kubernetes/manifests/holder.yaml"

func holderPod(arg string) string {
	return "kind: Pod\nmetadata: {name: holder, namespace: kube-system}\nspec: {containers: [{name: holder, image: holder, args: [" + arg + "]}]}\n"
}

// goodHolders returns the files that have the good manifest.
func goodHolders(w *apptest.World) []string {
	return slices.DeleteFunc(w.Names(), func(file string) bool {
		data, _ := w.Host.ReadFile(w.T.Context(), file) // it may be a directory
		return string(data) != holderPod("good")
	})
}

// interruptWrongHolder leaves a static pod that runs, but has broken the endpoint. It returns the interrupted command.
func interruptWrongHolder(t *testing.T, w *apptest.World) func() error {
	a := &app.App{Ports: w.Ports()}
	a.Now = time.Now
	w.File(holderFile, holderPod("good"), 0o600)
	w.File("/new"+holderFile, holderPod("wrong"), 0o600)
	w.Runtime.SetContainer(cri.Container{ID: "h", Namespace: "kube-system", Pod: "holder-cp-1", Name: "holder", State: cri.Running})
	w.API.HandleRaw("/readyz", func() ([]byte, error) {
		if strings.Contains(string(w.Read(holderFile)), "wrong") {
			return nil, apptest.RefusedDial()
		}
		return []byte("ok"), nil
	})
	in := ReloadInput{Files: []string{holderFile}, From: "/new", Limit: 2 * time.Minute}
	ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
	defer cancel()
	if _, err := Reload(ctx, a, in, apptest.Silent); err == nil || string(w.Read(holderFile)) != holderPod("wrong") {
		t.Fatalf("the first run was not interrupted with the wrong manifest: %v", err)
	}
	return func() error {
		_, err := Reload(t.Context(), a, in, apptest.Silent)
		return err
	}
}

func TestReloadAgainAfterABrokenEndpoint(t *testing.T) {
	record := state.RecordFile(state.CopyPath(state.Reload, holderFile))
	for name, c := range map[string]struct {
		between func(*apptest.World)
		// comesBack says that the good manifest must be put back, and not only named.
		comesBack bool
	}{
		"AtOnce": {func(*apptest.World) {}, true},
		"RecordOfARelease": {func(w *apptest.World) {
			w.File(record, strings.Replace(string(w.Read(record)), `,"worked":{"endpoint":true}`, "", 1), 0o600)
		}, true},
		"MonthsLater":     {func(*apptest.World) { time.Sleep(90 * 24 * time.Hour) }, false},
		"WrongCorrection": {func(w *apptest.World) { w.File(holderFile, holderPod("still-wrong"), 0o600) }, false},
	} {
		apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
			again := interruptWrongHolder(t, w)
			c.between(w)
			err := again()
			if err == nil {
				t.Fatalf("%s: the reload succeeds without an endpoint", name)
			}
			found := string(w.Read(holderFile)) == holderPod("good")
			for _, file := range goodHolders(w) {
				found = found || !c.comesBack && strings.Contains(app.Explain(err).String(), file)
			}
			if !found {
				t.Errorf("%s: the good manifest is not at hand: %s", name, app.Explain(err))
			}
		})
	}
}

func TestReloadAgainWithoutReadersKeepsTheCopy(t *testing.T) {
	apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
		again := interruptWrongHolder(t, w)
		w.Host.SetService(config.KubeletUnit, host.ServiceStatus{Exists: true})
		must(t, again())
		if len(goodHolders(w)) == 0 {
			t.Error("the good manifest is gone")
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
		refused(t, adopt("/opt/wrapper /usr/bin/kubelet"), faults.CodePreflight, "")
		for range 2 {
			must(t, adopt("/usr/bin/kubelet $ARGS --v=2"))
			dropIn := string(w.Read(kubeletunit.AdoptedFile))
			if !strings.HasSuffix(dropIn, "=/usr/local/bin/kubelet $ARGS --v=2\n") || string(w.Read(kubeletunit.OwnProgram)) != "program" {
				t.Errorf("the copy or its drop-in is wrong:\n%s", dropIn)
			}
		}
	})
}
