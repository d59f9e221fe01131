package podnetwork

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/workflow"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestResetRemovesTheRule(t *testing.T) {
	h := hosttest.NewMemory()
	noError(t, h.WriteFile(t.Context(), vxlanguard.RecordFile, []byte("iptables-nft closed\nip6tables-nft open\n"), 0o644))
	noError(t, h.WriteFile(t.Context(), vxlanguard.LinkFile, nil, 0o644))
	rules := map[string]string{"-D": "-A INPUT -p udp -m udp --dport 8472 -j HACTL-VXLAN\n", "-F": "-A HACTL-VXLAN -j DROP\n", "-X": "-N HACTL-VXLAN\n"}
	h.Handle("iptables", func(argv []string) ([]byte, error) {
		action := argv[slices.Index(argv, "mangle")+1]
		if action == "-X" && len(rules) > 1 {
			return nil, errors.New("the chain is in use")
		}
		delete(rules, action)
		return []byte(rules["-X"] + rules["-D"] + rules["-F"]), nil
	})
	noError(t, workflow.Run(t.Context(), []workflow.Phase[Task]{ResetPhase()}, &Task{Host: h}, workflow.Options{Notify: func(e workflow.Event) {
		if e.Kind == workflow.Warning {
			t.Error(e.Reason)
		}
	}}))
	if len(rules) > 0 || nodefiles.Any(t.Context(), h, vxlanguard.LinkFile) {
		t.Errorf("left behind: %q", rules)
	}
}

func TestAnEarlierFlannelGetsTheRule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := kubetest.NewMemory()
		meta := metav1.ObjectMeta{Name: ObjectName, Namespace: metav1.NamespaceSystem}
		settings := &corev1.ConfigMap{ObjectMeta: meta, Data: map[string]string{"net-conf.json": "edited", "start.sh": "exec \"$@\""}}
		set := &appsv1.DaemonSet{ObjectMeta: meta}
		set.Spec.Template.Spec.Containers = []corev1.Container{{Name: "flannel", Image: "mirror/flannel:v0.28.10", Args: []string{"-v=2"}}}
		set.Status.ObservedGeneration = 100
		noError(t, errors.Join(api.Set(settings), api.Set(set)))
		for _, restarts := range []bool{true, false} {
			u := &Update{API: api, Version: "v0.28.10", MaxUnavailable: 1}
			noError(t, workflow.Run(t.Context(), []workflow.Phase[Update]{UpdatePhase(podparts.Flannel)}, u, workflow.Options{Now: time.Now}))
			if (u.From != "") != restarts {
				t.Errorf("it has restarted from %q, want a restart: %t", u.From, restarts)
			}
		}
		noError(t, errors.Join(api.Get(t.Context(), settings), api.Get(t.Context(), set)))
		if diff := cmp.Diff(map[string]string{"net-conf.json": "edited", "start.sh": startScript}, settings.Data); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
		want := corev1.Container{
			Name: "flannel", Image: "mirror/flannel:v0.28.10", Args: []string{"-v=2"},
			Env: []corev1.EnvVar{
				{Name: vxlanguard.SwitchVariable, Value: "true"},
				{Name: vxlanguard.SendersVariable, Value: vxlanguard.TriedNodes},
				{Name: "LINK_DIR", Value: "/run/systemd/network"},
			},
			VolumeMounts: []corev1.VolumeMount{{Name: linkVolume, MountPath: "/run/systemd/network"}},
		}
		if diff := cmp.Diff(want, set.Spec.Template.Spec.Containers[0]); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	})
}

func TestCreationWarnsOfAPublicAddress(t *testing.T) {
	for address, warns := range map[string]bool{"2001:db8::1": true, "fd77::1": false} {
		api := kubetest.NewMemory()
		task := newTask(t)
		task.API = api
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-1", Annotations: map[string]string{"flannel.alpha.coreos.com/public-ipv6": address}}}
		node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
		noError(t, errors.Join(api.Set(node), api.Set(pod(ObjectName, "cp-1", true)), api.Set(pod("kube-dns", "cp-1", true))))
		var said string
		noError(t, workflow.Run(t.Context(), []workflow.Phase[Task]{Phase()}, task, workflow.Options{Notify: func(e workflow.Event) { said += e.Reason }}))
		if strings.Contains(said, "private network") != warns {
			t.Errorf("%s: %q", address, said)
		}
	}
}

func TestOnlyANewClusterGetsWhatCouldBreakOne(t *testing.T) {
	const record = "setting CLOSE_PUBLIC_VXLAN false\nsetting VXLAN_SENDERS nodes,203.0.113.7\nsetting ROUTES_FROM 10.0.9.0/24\n"
	older := vxlanguard.Settings{Switch: "true", Senders: vxlanguard.TriedNodes}
	meta := metav1.ObjectMeta{Name: ObjectName, Namespace: metav1.NamespaceSystem}
	current := &corev1.ConfigMap{ObjectMeta: meta, Data: map[string]string{"start.sh": startScript}}
	createdIn := func(d time.Duration) kube.Object {
		created := metav1.NewTime(time.Now().Add(d))
		return &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: metav1.NamespaceSystem, CreationTimestamp: created}}
	}
	for name, c := range map[string]struct {
		object kube.Object
		record string
		routes vxlanguard.Routes
		want   vxlanguard.Settings
	}{
		"New":         {want: vxlanguard.NewSettings()},
		"NewWithFlag": {routes: "10.0.9.0/24", want: vxlanguard.Settings{Switch: "true", Senders: vxlanguard.Nodes, Routes: "10.0.9.0/24"}},
		"Interrupted": {object: current, want: vxlanguard.NewSettings()},
		"Older":       {object: &appsv1.DaemonSet{ObjectMeta: meta}, want: older},
		"OlderScript": {object: &corev1.ConfigMap{ObjectMeta: meta}, want: older},
		"OlderLost":   {record: "iptables-nft closed\n", want: older},
		"ReusedHost":  {object: createdIn(time.Hour), record: record, want: vxlanguard.NewSettings()},
		"OldCluster":  {object: createdIn(-time.Hour), record: "iptables-nft closed\n", want: older},
		"Lost":        {record: record, want: vxlanguard.Settings{Switch: "false", Senders: "nodes,203.0.113.7", Routes: "10.0.9.0/24"}},
	} {
		api := kubetest.NewMemory()
		task := newTask(t)
		task.API = api
		task.Routes = c.routes
		if c.object != nil {
			noError(t, api.Set(c.object))
		}
		if c.record != "" {
			noError(t, task.Host.WriteFile(t.Context(), ConfigFile, nil, 0o644))
			noError(t, task.Host.WriteFile(t.Context(), vxlanguard.RecordFile, []byte(c.record), 0o644))
		}
		list, err := task.flannelObjects(t.Context())
		noError(t, err)
		pod := &list[len(list)-1].(*appsv1.DaemonSet).Spec.Template.Spec
		if diff := cmp.Diff(c.want, vxlanguard.SettingsOf(pod)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
		hasServices := slices.Contains(pod.Containers[0].Env, corev1.EnvVar{Name: vxlanguard.ServicesVariable, Value: "10.96.0.0/12"})
		if hasServices != (c.want.Routes != "") {
			t.Errorf("%s: the variables are %v", name, pod.Containers[0].Env)
		}
	}
}
