package upgrade

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// deadWebhook is a cluster that admits no pod.
type deadWebhook struct{ kube.API }

func (deadWebhook) Admit(context.Context, *corev1.Pod) error {
	return apierrors.NewInternalError(errors.New(`failed calling webhook "policy.example.com"`))
}

func TestDeadWebhook(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		p.app.DialAPI = func(host.Files, string, []string) kube.API { return deadWebhook{p.API} }
		p.refused(p.upgrade, faults.CodePreflight, "PodAdmission", "policy.example.com")
	})
}

func (p *plane) fails(err error, text string) {
	p.T.Helper()
	if err == nil || !strings.Contains(app.Explain(err).String(), text) {
		p.T.Errorf("got %v, want an error with %q", err, text)
	}
}

func TestOldServerStillRuns(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		p.API.HandleRaw("/version", func() ([]byte, error) { return []byte(`{"gitVersion": "v1.37.1"}`), nil })
		p.fails(p.upgrade(), "is v1.37.1, although its manifest names v1.37.2")
	})
}

func TestUpgradeFindsPodsWithARenewedFile(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		const pod = "metadata: {name: kube-vip}\nspec: {volumes: [{name: v, hostPath: {path: /etc/kubernetes/admin.conf}}], " +
			"containers: [{image: 'vip:1', imagePullPolicy: Always, volumeMounts: [{name: v}]}]}"
		p.File(config.ManifestsDir+"/kube-vip.yaml", pod, 0o600)
		var in UpgradeInput
		in.Config.RenewCertificates = true
		_, err := p.upgradeWith(in)
		p.must(err)
		said := strings.Join(p.warnings, "\n")
		if !strings.Contains(said, "keeps the old /etc/kubernetes/admin.conf") {
			t.Errorf("warnings: %s", said)
		}
	})
}

func TestFailingProbeRollsBack(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		p.app.Healthy = func(_ context.Context, url string) error {
			if strings.Contains(url, ":6443") && !p.has(serverFile, "Node,RBAC") {
				return errors.New("403 Forbidden")
			}
			return nil
		}
		p.fails(p.apply(clusterDoc+"apiServer: {extraArgs: [{name: authorization-mode, value: Node}]}\n"), "fails its probes")
		if !p.has(serverFile, "Node,RBAC") {
			t.Error("the previous manifest is not back")
		}
	})
}

func TestSettingThatFailsTheProbesIsRefusedOnlyIfItIsNew(t *testing.T) {
	const closed = clusterDoc + "apiServer: {extraArgs: [{name: anonymous-auth, value: 'false'}]}\n"
	onPlane(t, func(t *testing.T, p *plane) {
		p.refused(func() error { return p.apply(closed) }, faults.CodePreflight, "anonymous-auth=false refuses the probes")
		docs, err := kubeadm.LoadShared("file", []byte(closed))
		p.must(err)
		in := ApplyInput{Given: &docs.Init.Cluster, Kinds: docs.Kinds}
		in.AllowOutage = true
		in.IgnorePreflight = []string{"Probes"}
		_, err = Apply(t.Context(), p.app, in, func(string) {}, p.notify)
		p.must(err)
		p.must(p.apply(closed + "scheduler: {extraArgs: [{name: v, value: '2'}]}\n"))
		p.must(p.apply(clusterDoc))
		if p.has(serverFile, "anonymous-auth") {
			t.Error("the setting was not removed")
		}
	})
}

func TestEtcdWithOtherData(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		dial := p.app.DialEtcd
		p.app.DialEtcd = func(ctx context.Context, files host.Files, dir string, urls []string) (etcd.Cluster, func() error, error) {
			c, hangUp, err := dial(ctx, files, dir, urls)
			if p.has(etcdFile, "max-txn-ops") {
				c = otherCluster{c}
			}
			return c, hangUp, err
		}
		p.fails(p.apply(clusterDoc+"etcd: {local: {extraArgs: [{name: max-txn-ops, value: '256'}]}}\n"), "it was cluster")
	})
}

type otherCluster struct{ etcd.Cluster }

func (c otherCluster) Health(ctx context.Context) (etcd.Report, error) {
	r, err := c.Cluster.Health(ctx)
	r.ClusterID++
	return r, err
}

// Neither the first run nor the next one succeeds while only an old pod of kube-proxy runs.
func TestAddonMustRun(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		set := &appsv1.DaemonSet{ObjectMeta: inSystem("kube-proxy")}
		startPod := func() {
			p.must(p.API.Get(t.Context(), set))
			set.Status = appsv1.DaemonSetStatus{DesiredNumberScheduled: 2, UpdatedNumberScheduled: 1, NumberReady: 1}
			pod := &corev1.Pod{ObjectMeta: inSystem("kube-proxy-1"), Spec: set.Spec.Template.Spec}
			pod.Labels = set.Spec.Template.Labels
			pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
			p.must(p.API.Set(set, pod))
		}
		startPod()
		p.fails(p.upgrade(), "the new pods of kube-proxy do not run")
		p.fails(p.upgrade(), "the new pods of kube-proxy do not run")
		startPod()
		p.must(p.upgrade())
	})
}

// An addon that was down before gets a warning. One that a run has broken fails the next run, too.
func TestAddonDown(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		setReady := func(pods int32) {
			set := &appsv1.DaemonSet{ObjectMeta: inSystem("kube-proxy")}
			p.must(p.API.Get(t.Context(), set))
			set.Status = appsv1.DaemonSetStatus{DesiredNumberScheduled: 1, NumberReady: pods}
			p.must(p.API.Set(set))
		}
		setReady(0)
		p.must(p.upgrade())
		if !strings.Contains(strings.Join(p.warnings, "\n"), "kube-proxy had no ready pod before") {
			t.Errorf("the warnings are %q", p.warnings)
		}
		for _, pods := range []int32{1, 0} {
			setReady(pods)
			_, err := p.upgradeWith(UpgradeInput{Version: "v1.37.3"})
			p.fails(err, "the new pods of kube-proxy do not run")
		}
	})
}

// A single member has no leadership to hand over, and each outage is reported once.
func TestSingleMemberMessages(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		p.edit(etcdFile, "cpu: 100m", "cpu: 110m")
		said := ""
		_, err := Diff(t.Context(), p.app, DiffInput{Drop: true, AllowOutage: true}, func(string) {},
			func(e workflow.Event) { said += fmt.Sprintln(e) })
		p.must(err)
		if strings.Contains(said, "new leader") || strings.Count(said, "only member of etcd") != 1 {
			t.Error(said)
		}
	})
}
