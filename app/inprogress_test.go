package app_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/state"
)

func TestWhatExcludesWhat(t *testing.T) {
	const upgrade, apply, ca, keys, migrate, address = app.Upgrade, app.Reconfiguration, app.CARotation, app.EncryptionChange, app.Migration, app.AddressChange
	const rotationFile = config.DefaultCertsDir + "/" + state.RotationName
	inSystem := func(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: "kube-system", Name: name} }
	configMap := func(name, key, text string) kube.Object {
		return &corev1.ConfigMap{ObjectMeta: inSystem(name), Data: map[string]string{key: text}}
	}
	record := func(kind rotation.Kind) kube.Object {
		return configMap(rotation.ConfigMap, "rotation", `{"kind": "`+string(kind)+`", "stages": ["a"], "stage": "a", "command": ["next"]}`)
	}
	server := func(node, version string) kube.Object {
		pod := &corev1.Pod{ObjectMeta: inSystem(node), Spec: corev1.PodSpec{NodeName: node, Containers: []corev1.Container{{Image: "s:" + version}}}}
		pod.Labels = map[string]string{"component": roster.APIServer}
		return pod
	}
	node := func(name, role string) kube.Object {
		return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{role: ""}}}
	}
	for name, c := range map[string]struct {
		file, content string
		object        kube.Object
		fix           string
		waits         []app.Change
	}{
		"Nothing":        {file: rotationFile, content: `{"stage": "finish"}`},
		"Versions":       {object: server("cp-2", "v1.36.5"), fix: "hactl upgrade node", waits: []app.Change{ca, keys}},
		"Manifest":       {file: config.ManifestsDir + "/.etcd.yaml.before", fix: "that command", waits: []app.Change{ca, keys, migrate}},
		"PlaneBehind":    {object: configMap("hactl-rollout", "rollout", "{id: a, nodes: [cp-2]}"), fix: "node refresh", waits: []app.Change{ca, keys, migrate}},
		"WorkerBehind":   {object: configMap("hactl-rollout", "rollout", "{id: a, nodes: [worker]}"), fix: "node refresh", waits: []app.Change{ca}},
		"EndpointBehind": {object: configMap("hactl-rollout", "rollout", "{id: a, nodes: [worker], server: 'https://old'}"), fix: "node refresh", waits: []app.Change{ca}},
		"CARotation":     {object: record(rotation.CA), fix: "hactl next", waits: []app.Change{upgrade, apply, ca, keys, migrate}},
		"Encryption":     {object: record(rotation.Encryption), fix: "hactl next", waits: []app.Change{upgrade, apply, ca, keys, migrate}},
		"LostRotation": {
			file: rotationFile, content: `{"stage": "sign", "secrets": {}}`, fix: "rotate-ca",
			waits: []app.Change{upgrade, apply, keys, migrate},
		},
		"TornKeys": {
			file: rotationFile, content: `{"stage": "sign", "secrets": {}, "redo": [{}]}`, fix: "rotate-ca",
			waits: []app.Change{upgrade, apply, keys, migrate, address},
		},
		"Migration": {file: state.KineBeforeMigration, fix: "datastore migrate", waits: []app.Change{upgrade, apply, ca, keys}},
		"Address": {
			file: config.KubeletDir + "/hactl-address.yaml", content: "{old: [10.0.0.1], new: 10.0.0.2}", fix: "set-address 10.0.0.2",
			waits: []app.Change{upgrade, apply, ca, keys, migrate},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api, m := kube.NewMemory(), app.NewMachine(app.Ports{Host: host.NewMemory()}, false)
				err := api.Set(node("cp-1", config.ControlPlaneRole), node("cp-2", config.ControlPlaneRole), node("worker", "other"), server("cp-1", "v1.37.1"))
				if c.object != nil {
					err = errors.Join(err, api.Set(c.object))
				} else {
					err = errors.Join(err, m.Host.WriteFile(t.Context(), c.file, []byte(c.content), 0o600))
				}
				if err != nil {
					t.Fatal(err)
				}
				for _, change := range []app.Change{upgrade, apply, ca, keys, migrate, address} {
					var through kube.API = api
					if change == address {
						through = nil // it must work while the API is down
					}
					err := m.MayBegin(t.Context(), change, through)
					if (err != nil) != slices.Contains(c.waits, change) {
						t.Errorf("%s: got %v", change, err)
					} else if err != nil && (app.Explain(err).Code != faults.CodeUnsafe || !strings.Contains(app.Explain(err).String(), c.fix)) {
						t.Errorf("%s: want code 5 and %q, got %s", change, c.fix, app.Explain(err))
					}
				}
			})
		})
	}
}
