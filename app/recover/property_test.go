package recover

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/recovery"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/templates/staticpod"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%+v", app.Explain(err))
	}
}

// restoreOn runs a whole restore, but for the files of etcd, which do not go through a port. The
// caller puts the objects of the database into the API.
func restoreOn(w *apptest.World, data []byte, c *config.Init) *apptest.Log {
	t, ctx, log := w.T, w.T.Context(), &apptest.Log{}
	notify := func(e workflow.Event) { log.Events = append(log.Events, e) }
	w.Balancer = func(context.Context) (net.Conn, error) { return nil, apptest.RefusedDial() }
	w.File("/saved", string(data), 0o600)
	content, err := snapshot.Open(ctx, w.Host, "/saved", sealed.Key{})
	check(t, err)
	defer content.Close()
	m := app.NewMachine(w.Ports(), false)
	defer m.Close()
	r, _, err := restoring(ctx, m, RestoreInput{Config: c}, content, notify)
	check(t, err)
	defer r.PKI.Keys.Close()
	defer r.Endpoint.Stop()
	r.data.Restore = func(ctx context.Context, to database.Dirs) error { return w.Host.Mkdir(ctx, to.Data+"/member", 0o700) }
	check(t, workflow.Run(ctx, bootstrap.Configured(restorePhases(), &r.NodeTasks, nil), r, workflow.Options{Notify: notify, Now: m.Now}))
	return log
}

// editFiles returns the files of a node, with the edits that chosen picks.
func editFiles(t *testing.T, original map[string][]byte, chosen func() bool) map[string]string {
	files := map[string]string{kubeletConfig: string(original[kubeletConfig]), kubeletconf.FlagsFile: string(original[kubeletconf.FlagsFile])}
	for _, file := range nodefiles.Manifests() {
		pod := sortedPod(t, string(original[file]))
		for _, edit := range manifestEdits() {
			if chosen() {
				edit(pod, staticpod.Main(pod))
			}
		}
		data, err := yaml.Marshal(pod)
		check(t, err)
		files[file] = string(data)
	}
	const vip = "{kind: Pod, metadata: {name: vip}, spec: {containers: [{name: vip}], volumes: [{name: a, hostPath: {path: /etc/vip}}]}}"
	for _, edit := range []map[string]string{
		{kubeletConfig: "maxPods: 99 # why\n"},
		{kubeletConfig: "fieldOfTomorrow: {a: 1}\n"},
		{kubeletConfig: "address: \"10.0.0.11\"\n"},
		{kubeletconf.FlagsFile: "KUBELET_KUBEADM_ARGS=\"--fail-swap-on --node-ip 10.0.0.11 --v=2\"\n"},
		{"/etc/default/kubelet": "KUBELET_EXTRA_ARGS=--config-dir=/etc/kubelet.d\n", "/etc/kubelet.d/10.conf": "podPidsLimit: 4096\n"},
		{"/etc/systemd/system/kubelet.service.d/20-limits.conf": "[Service]\nLimitNOFILE=99999\n"},
		{config.ManifestsDir + "/vip.yaml": vip, "/etc/vip/vip.conf": "a", "/etc/vip/bin/check": "#!/bin/sh\n"},
	} {
		if chosen() {
			for file, text := range edit {
				files[file] += text
			}
		}
	}
	return files
}

// editAddons returns the addons and the kubelets' configuration, with the edits that chosen picks.
func editAddons(old *apptest.World, chosen func() bool) []kube.Object {
	named := func(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: "kube-system", Name: name} }
	dns, corefile := &appsv1.Deployment{ObjectMeta: named("coredns")}, &corev1.ConfigMap{ObjectMeta: named("coredns")}
	proxy, settings := &appsv1.DaemonSet{ObjectMeta: named("kube-proxy")}, &corev1.ConfigMap{ObjectMeta: named("kube-proxy")}
	kubelets := &corev1.ConfigMap{ObjectMeta: named("kubelet-config")}
	objects := []kube.Object{dns, corefile, proxy, settings, kubelets}
	for _, obj := range objects {
		check(old.T, old.API.Get(old.T.Context(), obj))
	}
	for _, edit := range []func(){
		func() { dns.Spec.Replicas = new(int32(5)) },
		func() { dns.Spec.Template.Spec.Containers[0].Image = "example.com/dns:1" },
		func() { dns.Spec.Template.Spec.Tolerations = nil },
		func() { corefile.Data["Corefile"] += "corp:53 { forward . 192.0.2.1 }\n" },
		func() { proxy.Spec.Template.Spec.Containers[0].Command = []string{"kube-proxy", "--v=4"} },
		func() { settings.Data["config.conf"] += "\nfieldOfTomorrow: 1\n" },
		func() { kubelets.Data["kubelet"] += "fieldOfTomorrow: 1\n" },
	} {
		if chosen() {
			edit()
		}
	}
	return objects
}

// payload returns an object without its metadata.
func payload(t *testing.T, obj kube.Object) string {
	data, err := json.Marshal(obj)
	check(t, err)
	var parts struct{ Spec, Data json.RawMessage }
	check(t, json.Unmarshal(data, &parts))
	return string(parts.Spec) + string(parts.Data)
}

// Random edits come back on a machine with another address, and with another endpoint. Seed 0 edits
// nothing, and seed 1 everything.
func TestRestoreKeepsEdits(t *testing.T) {
	apptest.Cluster(t, func(t *testing.T, old *apptest.World) {
		original, ctx := savedFiles(old), t.Context()
		for seed := range uint64(6) {
			random := rand.New(rand.NewPCG(seed, 0))
			chosen := func() bool { return seed == 1 || seed > 1 && random.IntN(2) == 0 }
			files, objects := editFiles(t, original, chosen), editAddons(old, chosen)
			for _, file := range slices.Sorted(maps.Keys(files)) {
				old.File(file, strings.ReplaceAll(files[file], "10.0.0.11", "10.0.0.1"), 0o600)
				if chosen() {
					check(t, old.Host.Chown(ctx, file, host.Owner{Group: random.Int64N(99)}, 0o600|fs.FileMode(random.IntN(0o200))))
				}
			}
			w, c := apptest.NewWorld(t), config.NewInit()
			c.Cluster.ControlPlaneEndpoint.Host = "10.0.0.77"
			for _, obj := range objects {
				check(t, w.API.Set(obj))
			}
			log := restoreOn(w, archive(old, "3.7.1", nil), c)
			for file, want := range files {
				if diff := fileDiff(old, w, file, want); diff != "" {
					t.Errorf("seed %d, %s: -want +got\n%s", seed, file, diff)
				}
				old.Gone(file)
			}
			for _, obj := range objects {
				want := regexp.MustCompile(`https://[\w.]+:6443`).ReplaceAllString(payload(t, obj), "https://10.0.0.77:6443")
				check(t, w.API.Get(ctx, obj))
				if diff := gocmp.Diff(want, payload(t, obj)); diff != "" {
					t.Errorf("seed %d, %T %s: -want +got\n%s", seed, obj, obj.GetName(), diff)
				}
			}
			if bytes.Contains(w.Read(nodefiles.JournalPath), []byte("-patched")) {
				t.Errorf("seed %d: the journal pins an image", seed)
			}
			if log.Warns("manual changes") != (seed > 0) || log.Warns("is also for") {
				t.Errorf("seed %d: wrong warnings in %+v", seed, log.Events)
			}
		}
	})
}

// fileDiff compares a restored file with the wanted content, and with its old mode and owner.
func fileDiff(old, w *apptest.World, file, want string) string {
	mode := func(w *apptest.World) string {
		info, err := w.Host.Stat(w.T.Context(), file)
		return fmt.Sprint(info.Mode, info.Owner, err)
	}
	diff, got := gocmp.Diff(mode(old), mode(w)), string(w.Read(file))
	if slices.Contains(nodefiles.Manifests(), file) {
		return diff + gocmp.Diff(sortedPod(w.T, want), sortedPod(w.T, got))
	}
	return diff + gocmp.Diff(want, got)
}

// A restore runs what ran, also outside the table of releases.
func TestRestoreOfAnyVersion(t *testing.T) {
	apptest.Cluster(t, func(t *testing.T, old *apptest.World) {
		for _, c := range []struct{ version, etcd, api string }{
			{"v1.27.3", "3.4.23", "v1beta3"}, {"v1.33.1", "3.5.21", "v1beta4"},
			{"v1.36.4", "3.6.5", "v1beta4"}, {"v1.99.0", "3.7.2", "v9"},
		} {
			files := savedFiles(old)
			for _, file := range nodefiles.Manifests() {
				files[file] = regexp.MustCompile(`/etcd:3\S+`).ReplaceAll(files[file], []byte("/etcd:"+c.etcd+"-0"))
				files[file] = regexp.MustCompile(`:v1\.\S+`).ReplaceAll(files[file], []byte(":"+c.version))
			}
			stored := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "kubeadm-config"}, Data: map[string]string{
				"ClusterConfiguration": "apiVersion: kubeadm.k8s.io/" + c.api + "\nkind: ClusterConfiguration\nkubernetesVersion: " + c.version,
			}}
			w := apptest.NewWorld(t)
			check(t, errors.Join(old.API.Set(stored), w.API.Set(stored)))
			w.Host.Handle("kubelet", func([]string) ([]byte, error) { return []byte("Kubernetes " + c.version), nil })
			restoreOn(w, archiveWith(old, files, c.etcd, nil), config.NewInit())
			for _, file := range nodefiles.Manifests() {
				if diff := fileDiff(old, w, file, string(files[file])); diff != "" {
					t.Errorf("%s, %s: -want +got\n%s", c.version, file, diff)
				}
			}
			check(t, w.API.Get(t.Context(), stored))
			if text := stored.Data["ClusterConfiguration"]; !strings.Contains(text, c.api) || strings.Contains(text, "imageTag") {
				t.Errorf("%s stores\n%s", c.version, text)
			}
		}
	})
}

func TestRestoreLeavesOldMachine(t *testing.T) {
	const defaults, dropIn = "/etc/default/kubelet", "/etc/systemd/system/kubelet.service.d/20-pre.conf"
	apptest.Cluster(t, func(t *testing.T, old *apptest.World) {
		old.File(defaults, "KUBELET_EXTRA_ARGS=--provider-id=aws:///i-1 --node-ip=192.0.2.9 --resolv-conf=/run/gone --v=2", 0o644)
		old.File(dropIn, "[Service]\nExecStartPre=/opt/prepare\n", 0o644)
		w, c := apptest.NewWorld(t), config.NewInit()
		w.NodeName, c.Node.Name = "other", "other"
		w.File(defaults, "of the package", 0o644)
		log := restoreOn(w, archive(old, "3.7.1", nil), c)
		for file, want := range map[string]string{
			defaults: "KUBELET_EXTRA_ARGS=   --v=2", defaults + recovery.Replaced: "of the package",
			kubeletconf.FlagsFile: "KUBELET_KUBEADM_ARGS=\"--hostname-override=other \"\n",
		} {
			if got := string(w.Read(file)); got != want {
				t.Errorf("%s has %q, want %q", file, got, want)
			}
		}
		if nodefiles.Any(t.Context(), w.Host, dropIn) || !log.Warns("/opt/prepare") || !log.Warns("provider-id") {
			t.Errorf("what is left out is not named: %+v", log.Events)
		}
	})
}
