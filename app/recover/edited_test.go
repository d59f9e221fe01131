package recover

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	appetcd "github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/templates/staticpod"
)

// manifestEdits are manual changes that a restore keeps.
func manifestEdits() []func(*corev1.Pod, *corev1.Container) {
	return []func(*corev1.Pod, *corev1.Container){
		func(p *corev1.Pod, _ *corev1.Container) { p.Labels["team"] = "a" },
		func(_ *corev1.Pod, c *corev1.Container) {
			c.Env = append(c.Env, corev1.EnvVar{Name: "GOGC", Value: "50"})
		},
		func(_ *corev1.Pod, c *corev1.Container) { c.Resources.Limits = c.Resources.Requests },
		func(_ *corev1.Pod, c *corev1.Container) { c.Image = "mirror.example.com/" + path.Base(c.Image) },
		func(_ *corev1.Pod, c *corev1.Container) { c.Image += "-patched@sha256:" + strings.Repeat("0", 64) },
		func(_ *corev1.Pod, c *corev1.Container) { c.LivenessProbe.FailureThreshold = 30 },
		func(_ *corev1.Pod, c *corev1.Container) {
			c.Command = append(c.Command, "--tls-min-version="+tlsVersion(c.Name))
		},
		func(_ *corev1.Pod, c *corev1.Container) {
			values := strings.NewReplacer("bind-address=127.0.0.1", "bind-address=0.0.0.0", "=NodeRestriction", "=NodeRestriction,AlwaysPullImages")
			for i := range c.Command {
				c.Command[i] = values.Replace(c.Command[i])
			}
		},
		func(_ *corev1.Pod, c *corev1.Container) {
			c.Command = slices.DeleteFunc(c.Command, func(arg string) bool { return arg == "--snapshot-count=10000" || arg == "--allow-privileged=true" })
		},
		func(p *corev1.Pod, c *corev1.Container) {
			c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: "more", MountPath: "/more"})
			p.Spec.Volumes = append(p.Spec.Volumes, corev1.Volume{Name: "more", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}})
		},
		func(p *corev1.Pod, _ *corev1.Container) {
			p.Spec.Containers = append(p.Spec.Containers, corev1.Container{Name: "sidecar", Image: "example.com/sidecar:1"})
		},
	}
}

func tlsVersion(component string) string {
	if component == roster.Etcd {
		return "TLS1.3"
	}
	return "VersionTLS13"
}

// written returns what a dry run would write to a file.
func written(r *RestoreResult, file string) string {
	for _, c := range r.DryRun.Machine {
		if c.Target == file {
			return c.Content
		}
	}
	return ""
}

// sortedPod parses a manifest, and sorts the lists whose order means nothing.
func sortedPod(t *testing.T, manifest string) *corev1.Pod {
	pod := &corev1.Pod{}
	if err := yaml.UnmarshalStrict([]byte(manifest), pod); err != nil {
		t.Fatal(err)
	}
	c := staticpod.Main(pod)
	slices.Sort(c.Command[1:])
	slices.SortFunc(c.VolumeMounts, func(a, b corev1.VolumeMount) int { return strings.Compare(a.Name, b.Name) })
	slices.SortFunc(pod.Spec.Volumes, func(a, b corev1.Volume) int { return strings.Compare(a.Name, b.Name) })
	return pod
}

func savedFiles(w *apptest.World) map[string][]byte {
	files, err := appetcd.ClusterFiles(w.T.Context(), app.NewMachine(w.Ports(), false), config.DefaultCertsDir)
	if err != nil {
		w.T.Fatal(err)
	}
	return files
}

// What belongs to the old member or machine must not come back.
func TestRestoreLeavesOldMember(t *testing.T) {
	apptest.Cluster(t, func(t *testing.T, old *apptest.World) {
		file := staticpod.Path(config.ManifestsDir, roster.Etcd)
		want := string(old.Read(file))
		old.File(file+".bak", want, 0o600)
		old.File(file, strings.NewReplacer(
			"path: /var/lib/etcd", "path: /var/lib/etcd-restored",
			"- --name=cp-1", "- --name=cp-1\n    - --force-new-cluster\n    - --initial-cluster-state=existing",
			"http://127.0.0.1:2381", "http://192.0.2.9:2381", "host: 127.0.0.1", "host: 192.0.2.9",
		).Replace(want), 0o600)
		r, log, err := rehearse(t, archive(old, "3.7.1", nil), RestoreInput{})
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		if diff := gocmp.Diff(sortedPod(t, want), sortedPod(t, written(r, file))); diff != "" {
			t.Errorf("-want +got\n%s", diff)
		}
		if written(r, file+".bak") != "" || !log.Warns("second manifest") || !log.Warns("192.0.2.9") {
			t.Errorf("what is left out is not named: %+v", log.Events)
		}
	})
}

func TestCheckAgreesWithRestore(t *testing.T) {
	apptest.Cluster(t, func(t *testing.T, old *apptest.World) {
		for _, missing := range []string{"", "/etc/kubernetes/pki/front-proxy-ca.crt", "/etc/kubernetes/pki/sa.key"} {
			files := savedFiles(old)
			delete(files, missing)
			data := archiveWith(old, files, "3.7.1", nil)
			old.File("/saved", string(data), 0o600)
			content, err := snapshot.Open(t.Context(), old.Host, "/saved", sealed.Key{})
			if err != nil {
				t.Fatal(err)
			}
			checked := Check(t.Context(), &app.App{Ports: old.Ports()}, content)
			content.Close()
			old.Gone("/saved")
			if _, _, err := rehearse(t, data, RestoreInput{}); fmt.Sprint(checked) != fmt.Sprint(err) || (err == nil) != (missing == "") {
				t.Errorf("without %q: the check says %v, the restore %v", missing, checked, err)
			}
		}
	})
}
