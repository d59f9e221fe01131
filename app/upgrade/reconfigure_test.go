package upgrade

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/certs/autorenew"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// TestApplyPlan: a change of the configuration changes what follows from it, and nothing else.
func TestApplyPlan(t *testing.T) {
	const manifests, stored, file = config.ManifestsDir + "/", "ConfigMap kubeadm-config", "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\nencryptionAlgorithm: ECDSA-P256\n"
	recorded := []string{"ConfigMap hactl-rollout", "Node cp-1", "Role hactl:nodes-hactl-rollout", "RoleBinding hactl:nodes-hactl-rollout"}
	cases := map[string]struct {
		reason, file string
		want         []string
	}{
		"Nothing":  {"the file has what the cluster has", file, []string{}},
		"Manager":  {"one component restarts", file + "controllerManager: {extraArgs: [{name: v, value: '2'}]}\n", append([]string{manifests + "kube-controller-manager.yaml", stored}, recorded...)},
		"Name":     {"only the certificate changes", file + "apiServer: {certSANs: [api.example.com]}\n", append([]string{"/etc/kubernetes/pki/apiserver.crt", "/etc/kubernetes/pki/apiserver.key", stored}, recorded...)},
		"Kubelet":  {"its file, and the cluster's", "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nmaxPods: 99\n", append([]string{"/var/lib/kubelet/config.yaml", "reload", "kubelet.service", "ConfigMap kubelet-config"}, recorded...)},
		"NoAddons": {"the addon that is there stays", file + "proxy: {disabled: true}\n", append([]string{stored}, recorded...)},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewEtcdUser(t)
				if _, _, err := w.Init(t.Context(), apptest.Input(), nil); err != nil {
					t.Fatal(err)
				}
				docs, err := kubeadm.LoadShared("file", []byte(c.file))
				if err != nil {
					t.Fatal(err)
				}
				in := ApplyInput{Given: &docs.Init.Cluster, Kinds: docs.Kinds}
				in.DryRun, in.IgnorePreflight = true, []string{"all"}
				r, err := Apply(t.Context(), &app.App{Ports: w.Ports()}, in, func(string) {}, func(workflow.Event) {})
				if err != nil {
					t.Fatal(app.Explain(err))
				}
				got := []string{}
				for _, m := range r.DryRun.Machine {
					if m.Target == "" { // systemd rereads its units
						got = append(got, m.Action)
					} else if !strings.Contains(m.Target, "/tmp") && !strings.HasSuffix(m.Target, ".before") {
						got = append(got, m.Target)
					}
				}
				for _, o := range r.DryRun.Objects {
					got = append(got, o.Kind+" "+o.Name)
				}
				slices.Sort(got)
				slices.Sort(c.want)
				if diff := cmp.Diff(c.want, got); diff != "" {
					t.Errorf("%s: changes %v, -want +got\n%s", c.reason, r.Changes, diff)
				}
			})
		})
	}
}

// TestApplyEmpty: the last setting of hactl that is removed is removed from the cluster, too.
func TestApplyEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const own = "apiVersion: hactl.io/v1alpha1\nkind: HighAvailability\n"
		w := apptest.NewEtcdUser(t)
		if _, _, err := w.Init(t.Context(), apptest.Input(), nil); err != nil {
			t.Fatal(err)
		}
		stored := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "hactl-config"}, Data: map[string]string{"HighAvailability": own + "renewCertificates: true\n"}}
		if err := w.API.Set(stored); err != nil {
			t.Fatal(err)
		}
		docs, err := kubeadm.LoadShared("file", []byte(own))
		if err != nil {
			t.Fatal(err)
		}
		in := ApplyInput{Given: &docs.Init.Cluster, Kinds: docs.Kinds}
		in.DryRun, in.IgnorePreflight = true, []string{"all"}
		r, err := Apply(t.Context(), &app.App{Ports: w.Ports()}, in, func(string) {}, func(workflow.Event) {})
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		if len(r.Changes) == 0 || !slices.ContainsFunc(r.DryRun.Objects, func(o report.ObjectChange) bool { return o.Name == "hactl-config" }) {
			t.Errorf("changes %+v, and the cluster keeps its configuration: %+v", r.Changes, r.DryRun.Objects)
		}
	})
}

// published returns the configuration in the cluster.
func published(t *testing.T, p app.Ports) *config.Cluster {
	t.Helper()
	m := app.NewMachine(p, false)
	defer m.Close()
	own, err := m.OwnServer(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	m.ConnectRunning(t.Context(), own, "")
	c, err := m.Fetch(t.Context(), own)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TestRefreshInterrupted: a refresh gives up a change that was interrupted on the same node, and no
// other node has to follow.
func TestRefreshInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewEtcdUser(t)
		if _, _, err := w.Init(t.Context(), apptest.Input(), nil); err != nil {
			t.Fatal(err)
		}
		proxy := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "kube-proxy"}}
		if err := w.API.Get(t.Context(), proxy); err != nil {
			t.Fatal(err)
		}
		proxy.Data["config.conf"] = strings.Replace(proxy.Data["config.conf"], "\nhealthzBindAddress: ", "\nhealthzBindAddress: 127.0.0.1:10299 # ", 1)
		if err := w.API.Set(proxy); err != nil {
			t.Fatal(err)
		}
		from := published(t, w.Ports())
		to := *from
		to.CertificateValidity += time.Hour
		begun := &rollout.Task{API: w.API, Limit: time.Second, Node: "cp-1", From: from, To: &to}
		if err := workflow.Run(t.Context(), []workflow.Phase[rollout.Task]{rollout.RecordPhase()}, begun, workflow.Options{}); err != nil {
			t.Fatal(err)
		}
		r, err := Refresh(t.Context(), &app.App{Ports: w.Ports()}, ReconfigureInput{DryRun: true, IgnorePreflight: []string{"all"}}, func(string) {}, func(workflow.Event) {})
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		i := slices.IndexFunc(r.DryRun.Objects, func(o report.ObjectChange) bool { return o.Name == "hactl-rollout" })
		if i < 0 || !strings.Contains(r.DryRun.Objects[i].Diff, `id: ""`) {
			t.Errorf("the change is not given up: %+v", r.DryRun.Objects)
		}
	})
}

// TestRefreshOvertaken: a node notes the configuration that it has read. Another one may have been
// recorded since then.
func TestRefreshOvertaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewEtcdUser(t)
		if _, _, err := w.Init(t.Context(), apptest.Input(), nil); err != nil {
			t.Fatal(err)
		}
		record := func(id string) {
			cm := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "hactl-rollout"}, Data: map[string]string{"rollout": "id: " + id + "\nnodes: [cp-1]\n"}}
			if err := w.API.Set(cm); err != nil {
				t.Error(err)
			}
		}
		record("first")
		w.API.Intercept(func(_ kube.Verb, o runtime.Object) error {
			if cm, ok := o.(*corev1.ConfigMap); ok && cm.Name == "kubeadm-config" {
				record("second")
			}
			return nil
		})
		r, err := Refresh(t.Context(), &app.App{Ports: w.Ports()}, ReconfigureInput{DryRun: true, IgnorePreflight: []string{"all"}}, func(string) {}, func(workflow.Event) {})
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		i := slices.IndexFunc(r.DryRun.Objects, func(o report.ObjectChange) bool { return o.Kind == "Node" })
		if i < 0 || !strings.Contains(r.DryRun.Objects[i].Diff, "hactl.io/configuration: first") {
			t.Errorf("the node does not note the configuration that it got: %+v", r.DryRun.Objects)
		}
	})
}

// TestTimerFollows: the timer also gives a node a new configuration, so it may write all files
// that this changes.
func TestTimerFollows(t *testing.T) {
	h := hosttest.NewMemory()
	h.SetService(autorenew.Timer, host.ServiceStatus{})
	s := &autorenew.Setup{Host: h, CertDir: config.DefaultCertsDir, Executable: func() (string, error) { return "/usr/bin/hactl", nil }}
	if err := workflow.Run(t.Context(), []workflow.Phase[autorenew.Setup]{autorenew.EnablePhase()}, s, workflow.Options{}); err != nil {
		t.Fatal(err)
	}
	unit, err := h.ReadFile(t.Context(), "/etc/systemd/system/hactl-certs.service")
	if err != nil {
		t.Fatal(err)
	}
	_, paths, _ := strings.Cut(string(unit), "\nReadWritePaths=")
	paths, _, _ = strings.Cut(paths, "\n")
	workflow.Walk(refreshPhases(), func(name string, p *workflow.Phase[configuring]) {
		for _, file := range p.Writes {
			if strings.HasPrefix(file, "/") && !slices.ContainsFunc(strings.Fields(paths), func(dir string) bool { return strings.HasPrefix(file, strings.TrimPrefix(dir, "-")+"/") }) {
				t.Errorf("%s cannot write %s: only %s", name, file, paths)
			}
		}
	})
}

// TestInitAfterApply: the first control plane does not take a later configuration back when somebody
// repeats its init, whenever its API server begins to answer.
func TestInitAfterApply(t *testing.T) {
	for silent, says := range map[time.Duration]string{0: "", 10 * time.Second: "", 90 * time.Second: "has changed since its init"} {
		t.Run(silent.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { initAfterApply(t, silent, says) })
		})
	}
}

func initAfterApply(t *testing.T, silent time.Duration, says string) {
	w := apptest.NewEtcdUser(t)
	if _, _, err := w.Init(t.Context(), apptest.Input(), nil); err != nil {
		t.Fatal(err)
	}
	get := func(name string) *corev1.ConfigMap {
		cm := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: name}}
		if err := w.API.Get(t.Context(), cm); err != nil {
			t.Fatal(err)
		}
		return cm
	}
	kubelet, cluster := get("kubelet-config"), get("kubeadm-config")
	kubelet.Data["kubelet"] += "maxPods: 99\n"
	cluster.Data["ClusterConfiguration"] = strings.Replace(cluster.Data["ClusterConfiguration"], "certificateValidityPeriod: 8760h", "certificateValidityPeriod: 9999h", 1)
	record := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "hactl-rollout"}, Data: map[string]string{"rollout": "id: later"}}
	for _, cm := range []*corev1.ConfigMap{kubelet, cluster, record} {
		if err := w.API.Set(cm); err != nil {
			t.Fatal(err)
		}
	}
	answers := time.Now().Add(silent)
	w.API.Intercept(func(kube.Verb, runtime.Object) error {
		if time.Now().Before(answers) {
			return syscall.ECONNREFUSED
		}
		return nil
	})
	_, _, err := w.Init(t.Context(), apptest.Input(), nil)
	if (err != nil) != (says != "") || err != nil && !strings.Contains(err.Error(), says) {
		t.Errorf("got %v, want %q", err, says)
	}
	for object, want := range map[string]string{get("kubelet-config").Data["kubelet"]: "maxPods: 99", get("kubeadm-config").Data["ClusterConfiguration"]: "\ncertificateValidityPeriod: 9999h"} {
		if !strings.Contains(object, want) {
			t.Errorf("%s is gone:\n%s", want, object)
		}
	}
}

// TestApplyKeepsRenewedCA: when another node has renewed the CA, nodes that join keep getting the
// new certificate, although this node still has the earlier one.
func TestApplyKeepsRenewedCA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewEtcdUser(t)
		if _, _, err := w.Init(t.Context(), apptest.Input(), nil); err != nil {
			t.Fatal(err)
		}
		info := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-public", Name: "cluster-info"}}
		if err := w.API.Get(t.Context(), info); err != nil {
			t.Fatal(err)
		}
		old, err := certs.ParseCerts(w.MustRead("/etc/kubernetes/pki/ca.crt"))
		if err != nil {
			t.Fatal(err)
		}
		key, err := certs.ParseKey(w.MustRead("/etc/kubernetes/pki/ca.key"))
		if err != nil {
			t.Fatal(err)
		}
		renewed, err := (&certs.Authority{Cert: old[0], Key: key}).Renew(0, w.Now().Add(24*time.Hour))
		if err != nil {
			t.Fatal(err)
		}
		conf, err := clientcmd.Load([]byte(info.Data["kubeconfig"]))
		if err != nil {
			t.Fatal(err)
		}
		conf.Clusters[""].CertificateAuthorityData = certs.EncodeCert(renewed.Cert)
		data, err := clientcmd.Write(*conf)
		if err != nil {
			t.Fatal(err)
		}
		info.Data["kubeconfig"] = string(data)
		if err := w.API.Set(info); err != nil {
			t.Fatal(err)
		}
		docs, err := kubeadm.LoadShared("file", []byte("apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\nencryptionAlgorithm: ECDSA-P256\ncontrollerManager: {extraArgs: [{name: v, value: '2'}]}\n"))
		if err != nil {
			t.Fatal(err)
		}
		in := ApplyInput{Given: &docs.Init.Cluster, Kinds: docs.Kinds}
		in.DryRun, in.IgnorePreflight = true, []string{"all"}
		r, err := Apply(t.Context(), &app.App{Ports: w.Ports()}, in, func(string) {}, func(workflow.Event) {})
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		if i := slices.IndexFunc(r.DryRun.Objects, func(o report.ObjectChange) bool { return o.Name == "cluster-info" }); i >= 0 {
			t.Errorf("the earlier CA is back:\n%s", r.DryRun.Objects[i].Diff)
		}
	})
}

// TestApplyOlderEtcd: a node whose etcd an earlier hactl has installed is as it should be. A change of
// the configuration leaves its version to the next upgrade.
func TestApplyOlderEtcd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const file = config.ManifestsDir + "/etcd.yaml"
		w := apptest.NewEtcdUser(t)
		if _, _, err := w.Init(t.Context(), apptest.Input(), nil); err != nil {
			t.Fatal(err)
		}
		w.File(file, strings.Replace(string(w.MustRead(file)), ":"+string(release.Default().Etcd), ":3.6.1-0", 1), 0o600)
		dns := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "coredns"}}
		if err := w.API.Get(t.Context(), dns); err != nil {
			t.Fatal(err)
		}
		image := &dns.Spec.Template.Spec.Containers[0].Image
		*image = (*image)[:strings.LastIndex(*image, ":")] + ":v1.11.1"
		if err := w.API.Set(dns); err != nil {
			t.Fatal(err)
		}
		docs, err := kubeadm.LoadShared("file", []byte("apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\nencryptionAlgorithm: ECDSA-P256\ncontrollerManager: {extraArgs: [{name: v, value: '2'}]}\n"))
		if err != nil {
			t.Fatal(err)
		}
		in := ApplyInput{Given: &docs.Init.Cluster, Kinds: docs.Kinds}
		in.DryRun, in.IgnorePreflight = true, []string{"all"}
		r, err := Apply(t.Context(), &app.App{Ports: w.Ports()}, in, func(string) {}, func(workflow.Event) {})
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		if slices.ContainsFunc(r.DryRun.Machine, func(m report.MachineChange) bool { return m.Target == file }) {
			t.Error("etcd gets another version")
		}
	})
}

// TestRefreshRemovedFlag: a flag that a change of the configuration has removed was not added by hand
// on the nodes that follow.
func TestRefreshRemovedFlag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewEtcdUser(t)
		first := apptest.Input()
		first.Config.Cluster.APIServer.ExtraArgs = []config.Arg{{Name: "event-ttl", Value: "2h"}}
		if _, _, err := w.Init(t.Context(), first, nil); err != nil {
			t.Fatal(err)
		}
		from := published(t, w.Ports())
		to := *from
		to.APIServer.ExtraArgs = []config.Arg{{Name: "profiling", Value: "false"}}
		task := &rollout.Task{API: w.API, Limit: time.Second, Node: "cp-2", From: from, To: &to, Config: &to}
		cm := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "kubeadm-config"}}
		if err := w.API.Get(t.Context(), cm); err != nil {
			t.Fatal(err)
		}
		text := cm.Data["ClusterConfiguration"]
		cm.Data["ClusterConfiguration"] = strings.Replace(text, "  - name: event-ttl\n    value: 2h\n", "", 1)
		if err := w.API.Set(cm); err != nil {
			t.Fatal(err)
		}
		if err := workflow.Run(t.Context(), []workflow.Phase[rollout.Task]{rollout.RecordPhase(), rollout.StoredPhase()}, task, workflow.Options{}); err != nil {
			t.Fatal(err)
		}
		r, err := Refresh(t.Context(), &app.App{Ports: w.Ports()}, ReconfigureInput{DryRun: true}, func(string) {}, func(workflow.Event) {})
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		if !slices.ContainsFunc(r.DryRun.Machine, func(m report.MachineChange) bool { return m.Target == config.ManifestsDir+"/kube-apiserver.yaml" }) {
			t.Errorf("the flag stays: %+v", r.DryRun.Machine)
		}
	})
}
