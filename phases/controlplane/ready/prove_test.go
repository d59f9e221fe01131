package ready_test

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

func TestProveFindsAProbeWithTheWrongPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.healthyBut()
		pod, err := staticpod.Read(t.Context(), n.host, dir, "kube-scheduler")
		if err != nil {
			t.Fatal(err)
		}
		get := &corev1.HTTPGetAction{Path: "/livez", Port: intstr.FromInt32(10251)}
		staticpod.Main(pod).LivenessProbe = &corev1.Probe{ProbeHandler: corev1.ProbeHandler{HTTPGet: get}}
		manifest, err := yaml.Marshal(pod)
		if err := errors.Join(err, n.host.WriteFile(t.Context(), dir+"/kube-scheduler.yaml", manifest, 0o600), n.run()); err != nil {
			t.Fatal(err)
		}
		n.answer("http://127.0.0.1:10251/livez", syscall.ECONNREFUSED)
		if err := n.task.Prove(t.Context()); err == nil || !strings.Contains(err.Error(), "kube-scheduler") {
			t.Errorf("got %v", err)
		}
	})
}

func TestProve(t *testing.T) {
	const probe = "https://10.0.0.11:6443/livez"
	for name, c := range map[string]struct {
		answer, toAdmin error
		endsAfter       time.Duration
		fails, warns    bool
	}{
		"Passes":    {},
		"Refused":   {answer: staticpods.StatusError(401), fails: true},
		"Forbidden": {answer: staticpods.StatusError(403), fails: true},
		"Moment":    {answer: staticpods.StatusError(403), endsAfter: 5 * time.Second},
		"Starting":  {answer: staticpods.StatusError(403), toAdmin: errors.New("not ready"), warns: true},
		"Busy":      {answer: staticpods.StatusError(500), warns: true},
		"Silent":    {answer: syscall.ETIMEDOUT, warns: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				n.healthyBut()
				n.answer(probe, c.answer)
				if err := n.task.Prove(t.Context()); err != nil {
					t.Errorf("before the phase: %v", err)
				}
				if err := n.run(); err != nil {
					t.Fatal(err)
				}
				n.answer("/readyz", c.toAdmin)
				if c.endsAfter > 0 {
					time.AfterFunc(c.endsAfter, func() { n.answer(probe, nil) })
				}
				warnings := ""
				ctx := workflow.Reporting(t.Context(), "probes", func(e workflow.Event) {
					if e.Kind == workflow.Warning {
						warnings += e.Reason
					}
				}, time.Now)
				began := time.Now()
				err := n.task.Prove(ctx)
				if (err != nil) != c.fails || strings.Contains(warnings, "kube-apiserver") != c.warns {
					t.Errorf("got %v, and the warnings %q", err, warnings)
				}
				if took := time.Since(began); took > wait.Busy || c.answer == nil && took > 0 {
					t.Errorf("it took %s", took)
				}
				if n.task.WarnOfProbes(ctx); strings.Contains(warnings, "kube-apiserver") != (c.fails || c.warns) {
					t.Errorf("a recovery gets the warnings %q", warnings)
				}
			})
		})
	}
}
