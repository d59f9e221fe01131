package addons

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	jsonpatch "github.com/evanphx/json-patch/v5"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

const budgetsPath = "/apis/policy/v1/namespaces/kube-system/poddisruptionbudgets"

func dnsState(t *testing.T, task *Task) *nodeinfo.NodeDNS {
	t.Helper()
	state, err := NodeDNSState(t.Context(), task)
	noError(t, err)
	return state
}

// rule is the specification of a budget, or else a term of a required anti-affinity.
type rule struct{ budget, term string }

// add returns the object that has the rule.
func (r rule) add(t *testing.T, api *kubetest.Memory) kube.Object {
	if r.budget != "" {
		list := &policyv1.PodDisruptionBudgetList{Items: []policyv1.PodDisruptionBudget{{ObjectMeta: metav1.ObjectMeta{Name: "dns"}}}}
		noError(t, yaml.UnmarshalStrict([]byte("{"+r.budget+"}"), &list.Items[0].Spec))
		api.HandleRaw(budgetsPath, func() ([]byte, error) { return json.Marshal(list) })
		return &list.Items[0]
	}
	terms := []corev1.PodAffinityTerm{{TopologyKey: "other"}, {TopologyKey: corev1.LabelHostname}}
	noError(t, yaml.UnmarshalStrict([]byte("{"+r.term+"}"), &terms[1]))
	d := deployment(t, api)
	d.Spec.Template.Spec.Affinity = &corev1.Affinity{PodAntiAffinity: &corev1.PodAntiAffinity{RequiredDuringSchedulingIgnoredDuringExecution: terms}}
	noError(t, api.Update(t.Context(), d))
	return deployment(t, api)
}

// runPatch does what the kubectl command would.
func runPatch(t *testing.T, api kube.API, object kube.Object, command string) {
	t.Helper()
	_, quoted, _ := strings.Cut(command, " --type json -p ")
	patch, err := jsonpatch.DecodePatch([]byte(strings.Trim(quoted, "'")))
	noError(t, err)
	data, err := json.Marshal(object)
	noError(t, err)
	data, err = patch.Apply(data)
	noError(t, err)
	noError(t, json.Unmarshal(data, object))
	if _, isDeployment := object.(*appsv1.Deployment); isDeployment {
		noError(t, api.Update(t.Context(), object))
	}
}

func TestNodeDNSAndRulesForCoreDNS(t *testing.T) {
	const (
		byLabel      = "{matchLabels: {k8s-app: kube-dns}}"
		byExpression = "{matchExpressions: [{key: k8s-app, operator: In, values: [kube-dns]}]}"
	)
	for name, c := range map[string]struct {
		rule
		collides bool
	}{
		"MaxUnavailable":   {rule{budget: "maxUnavailable: 1, selector: " + byLabel}, true},
		"Percentage":       {rule{budget: "minAvailable: 50%, selector: " + byExpression}, true},
		"MinAvailable":     {rule{budget: "minAvailable: 1, selector: " + byLabel}, false},
		"OtherPods":        {rule{budget: "maxUnavailable: 1, selector: {matchLabels: {k8s-app: metrics}}"}, false},
		"OnlyNodeDNS":      {rule{budget: `maxUnavailable: 1, selector: {matchLabels: {hactl.io/node-dns: "true"}}`}, false},
		"AntiAffinity":     {rule{term: "labelSelector: " + byLabel}, true},
		"AnyNamespace":     {rule{term: "namespaceSelector: {}, labelSelector: " + byExpression}, true},
		"NamedNamespace":   {rule{term: "namespaces: [kube-system], labelSelector: " + byLabel}, true},
		"OtherNamespace":   {rule{term: "namespaces: [shop], labelSelector: " + byLabel}, false},
		"OnlySameRevision": {rule{term: "matchLabelKeys: [pod-template-hash], labelSelector: " + byLabel}, false},
		"OnlyOtherApps":    {rule{term: "mismatchLabelKeys: [k8s-app], labelSelector: {}"}, false},
	} {
		for order, isLater := range map[string]bool{"First": false, "Later": true} {
			t.Run(name+order, func(t *testing.T) {
				task, api := newTask()
				run(t, task)
				task.Cluster.Failover = config.FailoverFast
				if isLater {
					noError(t, task.writeNodeDNS(t.Context()))
				}
				object := c.add(t, api)
				warnings := strings.Join(runNodeDNS(t, task), "\n")
				state := dnsState(t, task)
				if wanted := isLater || !c.collides; state.Installed != wanted || state.Preferred != wanted || len(state.Differences) > 0 {
					t.Errorf("want the DaemonSet: %t, got %+v", wanted, state)
				}
				if (len(state.Collisions) > 0) != c.collides || strings.Contains(warnings, " patch ") != c.collides {
					t.Fatalf("want a collision: %t, got %+v and %q", c.collides, state, warnings)
				}
				if !c.collides {
					return
				}
				runPatch(t, api, object, state.Collisions[0].Command)
				runNodeDNS(t, task)
				if state := dnsState(t, task); len(state.Collisions) > 0 || !state.Installed {
					t.Errorf("after the fix: %+v", state)
				}
			})
		}
	}
}

func TestNodeDNSIsNotCreatedBesideUnknownBudgets(t *testing.T) {
	task, api := newTask()
	run(t, task)
	task.Cluster.Failover = config.FailoverFast
	api.HandleRaw(budgetsPath, func() ([]byte, error) { return nil, errors.New("refused") })
	err := task.writeNodeDNS(t.Context())
	if set, _ := dnsObjects(t, api); set != nil || err == nil {
		t.Errorf("got %v, and the DaemonSet %+v", err, set)
	}
}

func TestNodeDNSFollowsTheDeployment(t *testing.T) {
	zone := func(pod *corev1.PodTemplateSpec) {
		files := pod.Spec.Volumes[0].ConfigMap
		files.Items = append(files.Items, corev1.KeyToPath{Key: "shop.server", Path: "shop.server"})
	}
	variable := func(pod *corev1.PodTemplateSpec) {
		pod.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "ZONE", Value: "shop"}}
	}
	annotate := func(key string) func(*corev1.PodTemplateSpec) {
		return func(pod *corev1.PodTemplateSpec) { metav1.SetMetaDataAnnotation(&pod.ObjectMeta, key, "now") }
	}
	untouched := func(*corev1.PodTemplateSpec) {}
	for name, c := range map[string]struct {
		deployment, set func(*corev1.PodTemplateSpec)
		says            string
	}{
		"Zone":              {zone, untouched, "other volumes"},
		"Variable":          {variable, untouched, "its containers"},
		"Annotation":        {annotate("scrape"), untouched, "its pods"},
		"EditedDaemonSet":   {untouched, variable, "its containers"},
		"Restarted":         {annotate(restartedAt), untouched, ""},
		"RestartedTheOther": {untouched, annotate(restartedAt), ""},
		"Placement":         {func(pod *corev1.PodTemplateSpec) { pod.Spec.NodeSelector["tier"] = "system" }, untouched, ""},
	} {
		t.Run(name, func(t *testing.T) {
			task, api := newTask()
			task.Cluster.Failover = config.FailoverFast
			run(t, task)
			d := deployment(t, api)
			set, _ := dnsObjects(t, api)
			c.deployment(&d.Spec.Template)
			c.set(&set.Spec.Template)
			noError(t, errors.Join(api.Update(t.Context(), d), api.Update(t.Context(), set)))
			said := strings.Join(dnsState(t, task).Differences, "\n")
			if (said == "") != (c.says == "") || !strings.Contains(said, c.says) {
				t.Errorf("want %q, got %q", c.says, said)
			}
			warnings := runNodeDNS(t, task)
			if left := dnsState(t, task).Differences; len(left)+len(warnings) > 0 {
				t.Errorf("not mended: %q, %q", left, warnings)
			}
		})
	}
}

func TestAWebhookOnNodeDNSFailsNoRun(t *testing.T) {
	task, api := newTask()
	task.Cluster.Failover = config.FailoverFast
	api.Intercept(func(_ kube.Verb, object runtime.Object) error {
		if set, is := object.(*appsv1.DaemonSet); is && set.Name != KubeProxy {
			metav1.SetMetaDataAnnotation(&set.Spec.Template.ObjectMeta, "policy", "checked")
		}
		return nil
	})
	if warnings := strings.Join(run(t, task).warnings, "\n"); !strings.Contains(warnings, "hactl diff --adopt") {
		t.Errorf("the warnings are %q", warnings)
	}
}

func TestTheLastDNSPodsStay(t *testing.T) {
	task, api := newTask()
	task.Cluster.Failover = config.FailoverFast
	run(t, task)
	noError(t, api.Delete(t.Context(), deployment(t, api)))
	runNodeDNS(t, task)
	if state := dnsState(t, task); !state.Installed || len(state.Differences) > 0 {
		t.Errorf("without the Deployment, only these pods answer: %+v", state)
	}
}
