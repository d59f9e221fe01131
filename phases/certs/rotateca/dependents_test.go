package rotateca

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/faults"
)

const (
	crdPath        = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
	mutatingPath   = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations"
	validatingPath = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
)

// list makes a path of the API return these objects.
func (w *world) list(path, items string) {
	w.api.HandleRaw(path, func() ([]byte, error) { return []byte(`{"items": [` + items + `]}`), nil })
}

// startPod creates or replaces a pod with a token and the cluster's CA.
func (w *world) startPod(name string) {
	time.Sleep(time.Second)
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, CreationTimestamp: metav1.Now()}}
	pod.Spec = corev1.PodSpec{NodeName: "cp", Volumes: []corev1.Volume{{}}}
	pod.Spec.Volumes[0].Projected = &corev1.ProjectedVolumeSource{Sources: []corev1.VolumeProjection{
		{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{}},
		{ConfigMap: &corev1.ConfigMapProjection{LocalObjectReference: corev1.LocalObjectReference{Name: rootCA}}},
	}}
	check(ignoreNotFound(w.api.Delete(w.t.Context(), pod.DeepCopy())))
	check(w.api.Set(pod))
}

// stopsFor checks that a run ends before the next stage, and that the status names these dependents.
func (m *machine) stopsFor(r Request, in stage, want ...Dependent) {
	m.w.t.Helper()
	_, err := m.run(r)
	got := must(m.status())
	if fault, ok := errors.AsType[*faults.Fault](err); !ok || fault.Code() != faults.CodeUnsafe {
		m.w.t.Errorf("got %v, want a refusal", err)
	}
	if got.Rotation.Stage != string(in) || !slices.Equal(got.Dependents, want) || !slices.Equal(got.Rotation.Command, r.Goal.args()) {
		m.w.t.Errorf("got %+v, want stage %s with %v", got, in, want)
	}
}

func TestRollbackRespectsDependents(t *testing.T) {
	back := Request{Goal: Rollback}
	simulate(t, "Tokens", "cp", func(w *world, cp *machine) {
		secret := func(name string) corev1.Secret {
			return corev1.Secret{ObjectMeta: inSystem(name), Data: map[string][]byte{"token": []byte(cp.token())}}
		}
		w.secrets.Items = append(w.secrets.Items, secret("old"))
		w.drive(only(ServiceAccount))
		w.secrets.Items = append(w.secrets.Items, secret("new"))
		w.startPod("cni")
		copied := cp.token()
		cp.stopsFor(back, revert, Dependent{"Pod", "shop/cni", "restart"}, Dependent{"Secret", "kube-system/new", "recreate"})
		if !slices.ContainsFunc(parseAnchors(cp.read(pki+"sa.pub")), func(a anchor) bool { return a.signedToken(copied) }) {
			w.t.Error("the pod's token is already refused")
		}
		w.startPod("cni")
		w.secrets.Items[1] = secret("new")
		w.ends(Rollback, rolledBack)
	})
	simulate(t, "Forced", "cp", func(w *world, cp *machine) {
		w.drive(only(ServiceAccount))
		w.startPod("cni")
		if got := cp.complete(Request{Goal: Rollback, Force: true}); got.Outcome != rolledBack {
			w.t.Errorf("got %+v", got)
		}
	})
	simulate(t, "PodsKeepTheOldCA", "cp", func(w *world, _ *machine) {
		w.drive(only(ClusterCA))
		w.startPod("web")
		w.ends(Rollback, rolledBack)
	})
}

func TestCABundles(t *testing.T) {
	simulate(t, "BothDirections", "cp", func(w *world, cp *machine) {
		hold := func(ca []byte) {
			bundle := `{"caBundle": ` + string(must(json.Marshal(ca))) + `}`
			w.list(apiServicesPath, `{"metadata": {"name": "a"}, "spec": `+bundle+`}`)
			w.list(crdPath, `{"metadata": {"name": "c"}, "spec": {"conversion": {"webhook": {"clientConfig": `+bundle+`}}}}`)
			for _, path := range []string{mutatingPath, validatingPath} {
				w.list(path, `{"metadata": {"name": "w"}, "webhooks": [{}, {"clientConfig": `+bundle+`}]}`)
			}
		}
		all := []Dependent{
			{"APIService", "a", "update"}, {"CustomResourceDefinition", "c", "update"},
			{"MutatingWebhookConfiguration", "w", "update"}, {"ValidatingWebhookConfiguration", "w", "update"},
		}
		hold(cp.read(pki + "ca.crt"))
		w.drive(only(ClusterCA))
		cp.stopsFor(Request{Goal: Finish}, sign, all...)
		hold(parseAnchors(cp.read(pki + "ca.crt"))[0].encode())
		cp.stopsFor(Request{Goal: Rollback}, revert, all...)
		hold(certs.EncodeCert(newCA("unrelated").Cert))
		w.ends(Rollback, rolledBack)
	})
}

// aggregate starts an aggregated API server, whose pod is "tap". Trusted returns what it has read.
func (w *world) aggregate(trusted func() []byte) {
	w.startPod("tap")
	w.list(apiServicesPath, `{"spec": {}}, {"spec": {"group": "tap.io", "version": "v1", "service": {"namespace": "shop", "name": "tap", "port": 443}}}`)
	meta := metav1.ObjectMeta{Namespace: "shop", Name: "tap", Labels: map[string]string{discoveryv1.LabelServiceName: "tap"}}
	check(w.api.Set(
		&corev1.Service{ObjectMeta: meta, Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Name: "other", Port: 80}, {Name: "api", Port: 443}}}},
		&discoveryv1.EndpointSlice{
			ObjectMeta: meta,
			Ports:      []discoveryv1.EndpointPort{{Name: new("other"), Port: new(int32(80))}, {Name: new("api"), Port: new(int32(8089))}},
			Endpoints:  []discoveryv1.Endpoint{{Addresses: []string{"10.244.0.5"}, TargetRef: &corev1.ObjectReference{Kind: "Pod", Name: "tap"}}},
		}))
	w.pods["10.244.0.5:8089"] = func(_ context.Context, q Question) (Answer, error) {
		return Answer{Accepted: q.Path == "/apis/tap.io/v1" && trusts(trusted(), q.Cert)}, nil
	}
}

func TestAggregatedServers(t *testing.T) {
	const file = pki + "front-proxy-ca.crt"
	simulate(t, "ReadsOnce", "cp", func(w *world, cp *machine) {
		atStart := cp.read(file)
		w.aggregate(func() []byte { return atStart })
		cp.stopsFor(only(FrontProxyCA), trust, Dependent{"Pod", "shop/tap", "restart"})
		if !trusts(atStart, cp.read(pki+"front-proxy-client.crt")) {
			w.t.Error("the API server is locked out")
		}
		w.startPod("tap") // it need not be reachable from here
		w.drive(Request{})
		w.ends(Finish, finished, FrontProxyCA)
	})
	simulate(t, "ReloadsAfterAPause", "cp", func(w *world, cp *machine) {
		atStart, resumes := cp.read(file), time.Now().Add(90*time.Second)
		w.aggregate(func() []byte {
			if time.Now().Before(resumes) {
				return atStart
			}
			return cp.read(file)
		})
		w.drive(only(FrontProxyCA))
		w.ends(Finish, finished, FrontProxyCA)
	})
	simulate(t, "Reloads", "cp", func(w *world, cp *machine) {
		w.aggregate(func() []byte { return cp.read(file) })
		w.drive(only(FrontProxyCA))
		w.ends(Finish, finished, FrontProxyCA)
	})
}
