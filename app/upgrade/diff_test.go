package upgrade

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// byHand are changes of a cluster, by the name of what they change.
func byHand(t *testing.T, b *apptest.BalancedMachine) map[string]func() {
	edit := func(file, old, new string) func() {
		return func() {
			t.Helper()
			text := b.Text(t, file)
			if !strings.Contains(text, old) {
				t.Fatalf("%s has no %q:\n%s", file, old, text)
			}
			b.File(file, strings.Replace(text, old, new, 1), 0o600)
		}
	}
	object := func(o kube.Object, change func()) func() {
		return func() {
			t.Helper()
			if err := b.API.Get(t.Context(), o); err != nil {
				t.Fatal(err)
			}
			change()
			if err := b.API.Update(t.Context(), o); err != nil {
				t.Fatal(err)
			}
		}
	}
	system := func(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: "kube-system", Name: name} }
	dns, proxy := &appsv1.Deployment{ObjectMeta: system("coredns")}, &appsv1.DaemonSet{ObjectMeta: system("kube-proxy")}
	role := &rbacv1.ClusterRole{ObjectMeta: metav1.ObjectMeta{Name: "kubeadm:get-nodes"}}
	info := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-public", Name: "cluster-info"}}
	const manifests = "/etc/kubernetes/manifests/"
	return map[string]func(){
		manifests + "kube-apiserver.yaml":           edit(manifests+"kube-apiserver.yaml", "    - --allow-privileged=true\n", "    - --allow-privileged=true\n    - --event-ttl=2h\n"),
		manifests + "kube-scheduler.yaml":           edit(manifests+"kube-scheduler.yaml", "cpu: 100m", "cpu: 110m"),
		manifests + "kube-controller-manager.yaml":  edit(manifests+"kube-controller-manager.yaml", "    - --bind-address=127.0.0.1\n", ""),
		manifests + "etcd.yaml":                     edit(manifests+"etcd.yaml", "    - --client-cert-auth=true\n", "    - --client-cert-auth=true\n    - --max-txn-ops=256\n"),
		"/var/lib/kubelet/config.yaml":              edit("/var/lib/kubelet/config.yaml", "kind: KubeletConfiguration\n", "kind: KubeletConfiguration\nmaxPods: 99\n"),
		"/var/lib/kubelet/kubeadm-flags.env":        edit("/var/lib/kubelet/kubeadm-flags.env", `="`, `="--v=1 `),
		"/etc/haproxy/haproxy.cfg":                  edit("/etc/haproxy/haproxy.cfg", "timeout connect", "timeout check 5s\n    timeout connect"),
		"/etc/keepalived/keepalived.conf":           edit("/etc/keepalived/keepalived.conf", "advert_int 0.5", "advert_int 2"),
		"/etc/systemd/system/hactl-lb-sync.service": edit("/etc/systemd/system/hactl-lb-sync.service", "[Service]\n", "[Service]\nNice=5\n"),
		"/etc/systemd/system/hactl-certs.service":   edit("/etc/systemd/system/hactl-certs.service", "ProtectHome=read-only\n", ""),
		"/etc/systemd/system/hactl-certs.timer":     edit("/etc/systemd/system/hactl-certs.timer", "OnCalendar=daily", "OnCalendar=weekly"),
		"Deployment kube-system/coredns":            object(dns, func() { dns.Spec.Template.Spec.PriorityClassName = "mine" }),
		"DaemonSet kube-system/kube-proxy":          object(proxy, func() { proxy.Spec.Template.Spec.Tolerations = nil }),
		"ClusterRole kubeadm:get-nodes":             object(role, func() { role.Rules[0].Verbs = []string{"get", "list"} }),
		"ConfigMap kube-public/cluster-info":        object(info, func() { info.Data["kubeconfig"] = "none" }),
		"RoleBinding kube-system/kubeadm:kubelet-config": func() {
			if err := b.API.Delete(t.Context(), &rbacv1.RoleBinding{ObjectMeta: system("kubeadm:kubelet-config")}); err != nil {
				t.Fatal(err)
			}
		},
	}
}

// TestDiff: nothing differs after init. Each change by hand is found, until it is adopted.
func TestDiff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := apptest.NewBalanced(apptest.NewWorld(t), "10.0.0.11")
		in := apptest.BalancedInput()
		in.Config.Cluster.RenewCertificates = config.On
		b.Host.SetService("hactl-certs.timer", host.ServiceStatus{})
		b.MustInit(in)
		a := &app.App{Ports: b.With(b.Ports())}
		names := func(in DiffInput) []string {
			t.Helper()
			r, err := Diff(context.WithoutCancel(t.Context()), a, in, func(string) {}, func(workflow.Event) {})
			if err != nil {
				t.Fatal(app.Explain(err))
			}
			var list []string
			for _, it := range r.Differences {
				if it.Diff == "" {
					t.Errorf("%s has no text", it.Name)
				}
				list = append(list, it.Name)
			}
			for _, p := range r.Problems {
				t.Errorf("problem: %+v", p)
			}
			return list
		}
		if list := names(DiffInput{}); len(list) > 0 {
			t.Fatalf("after init: %q", list)
		}
		var want []string
		for name, change := range byHand(t, b) {
			change()
			want = append(want, name)
		}
		slices.Sort(want)
		if diff := cmp.Diff(want, names(DiffInput{})); diff != "" {
			t.Errorf("changed by hand: -want +got\n%s", diff)
		}
		if diff := cmp.Diff([]string(nil), names(DiffInput{Adopt: true, Names: want[:1]})); diff != "" {
			t.Errorf("one is adopted: -want +got\n%s", diff)
		}
		if diff := cmp.Diff(want[1:], names(DiffInput{})); diff != "" {
			t.Errorf("the others: -want +got\n%s", diff)
		}
		if diff := cmp.Diff([]string(nil), names(DiffInput{Adopt: true})); diff != "" {
			t.Errorf("all are adopted: -want +got\n%s", diff)
		}
		if diff := cmp.Diff(want, names(DiffInput{All: true})); diff != "" {
			t.Errorf("with what was adopted: -want +got\n%s", diff)
		}
	})
}

// The time that status gives Diff may end just as a phase succeeds.
func TestDiffEndsBetweenPhases(t *testing.T) {
	apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		a := &app.App{Ports: w.Ports()}
		var readings atomic.Int32
		a.Now = func() time.Time { // each event reads the clock
			if readings.Add(1) == 0 {
				cancel()
			}
			return w.Now()
		}
		if _, err := Diff(ctx, a, DiffInput{}, func(string) {}, apptest.Silent); err != nil {
			t.Fatal(err)
		}
		readings.Store(-readings.Load()) // the next run is canceled at its last event
		if _, err := Diff(ctx, a, DiffInput{}, func(string) {}, apptest.Silent); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want the end of the context", err)
		}
	})
}
