package bootstrap_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/workflow"
)

const probesOverTCP = `spec:
  containers:
  - name: kube-apiserver
    startupProbe: {httpGet: null, tcpSocket: {host: 127.0.0.1, port: 6443}}
    livenessProbe: {httpGet: null, tcpSocket: {host: 127.0.0.1, port: 6443}}
    readinessProbe: {httpGet: null, tcpSocket: {host: 127.0.0.1, port: 6443}}
`

// What the components will be started with is judged before anything is written.
func TestInitRefusesComponents(t *testing.T) {
	files := func(in *bootstrap.InitInput) {
		in.Config.Cluster.APIServer = config.Component{
			ExtraArgs:    []config.Arg{{Name: "audit-policy-file", Value: "/etc/audit/policy.yaml"}},
			ExtraVolumes: []config.HostPathMount{{Name: "audit", HostPath: "/srv/audit", MountPath: "/etc/audit"}},
		}
	}
	dataDir := func(in *bootstrap.InitInput) {
		in.Config.Cluster.Etcd.Local = &config.LocalEtcd{ExtraArgs: []config.Arg{{Name: "data-dir", Value: "/srv/etcd"}}}
	}
	closed := func(in *bootstrap.InitInput) {
		in.Config.Cluster.APIServer.ExtraArgs = []config.Arg{{Name: "anonymous-auth", Value: "false"}}
	}
	alone := func(change func(*bootstrap.InitInput), only string) func(*bootstrap.InitInput) {
		return func(in *bootstrap.InitInput) { change(in); in.Only = []string{only} }
	}
	cases := map[string]struct {
		reason string
		before func(*apptest.World)
		change func(*bootstrap.InitInput)
		words  []string // of the error; nil for none
	}{
		"MissingFile": {"the API server would not find it", nil, files,
			[]string{"FilesOfComponents", "files: [{from: LOCAL-FILE, to: /srv/audit/policy.yaml, role: control-plane}]"}},
		"File":    {"it is there", func(w *apptest.World) { w.File("/srv/audit/policy.yaml", "content", 0o600) }, files, nil},
		"DataDir": {"etcd's data would be lost", nil, dataDir, []string{"Components", "etcd.local.extraArgs[0]", "set etcd.local.dataDir"}},
		"Phase":   {"a phase alone has no preflight", nil, alone(dataDir, "etcd/local"), []string{"etcd.local.extraArgs[0]"}},
		"Ignored": {"the user knows better", nil, func(in *bootstrap.InitInput) {
			dataDir(in)
			in.Config.Node.IgnorePreflight = []string{"Components"}
		}, nil},
		"IgnoredPhase": {"the user knows better", nil, alone(func(in *bootstrap.InitInput) {
			dataDir(in)
			in.Config.Node.IgnorePreflight = []string{"Components"}
		}, "etcd/local"), nil},
		"Probes":        {"the kubelet would end it", nil, closed, []string{"Probes", "extraArgs[0]: anonymous-auth", "remove it"}},
		"ProbesOfPhase": {"the manifest may be lost, or be edited next", nil, alone(closed, "control-plane/apiserver"), nil},
		"PatchedProbes": {"they need no credentials", func(w *apptest.World) {
			w.File("/patches/kube-apiserver.yaml", probesOverTCP, 0o600)
		}, func(in *bootstrap.InitInput) { closed(in); in.Config.PatchesDir = "/patches" }, nil},
		"Patch": {"a patch leaves no valid pod", func(w *apptest.World) {
			w.File("/patches/kube-scheduler.yaml", `{"spec": {"containers": [{"name": "scheduler"}]}}`, 0o600)
		}, func(in *bootstrap.InitInput) { in.Config.PatchesDir = "/patches" }, []string{"kube-scheduler.yaml", `"scheduler" has no image`}},
		"PatchedKubelet": {"a patch leaves a kubelet that does not start", func(w *apptest.World) {
			w.File("/patches/kubeletconfiguration.yaml", `{"evictionHard": {"memory.free": "1Gi"}}`, 0o600)
		}, func(in *bootstrap.InitInput) { in.Config.PatchesDir = "/patches" }, []string{"Components", "memory.free"}},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, in := apptest.NewWorld(t), apptest.Input()
				if c.before != nil {
					c.before(w)
				}
				c.change(&in)
				_, _, err := w.Init(t.Context(), in, nil)
				if c.words == nil {
					if err != nil {
						t.Errorf("%s: %v", c.reason, app.Explain(err))
					}
					return
				}
				if err == nil {
					t.Fatalf("%s: no error", c.reason)
				}
				e := app.Explain(err)
				text := strings.Join(append(e.Fix.Texts(), e.What, e.Why), "\n")
				for _, word := range c.words {
					if !strings.Contains(text, word) {
						t.Errorf("%s: %q is not in\n%s", c.reason, word, text)
					}
				}
			})
		})
	}
}

func TestInitWarnsOfAnAuthenticationFileThatUndoesTheProfile(t *testing.T) {
	const open = "apiVersion: apiserver.config.k8s.io/v1\nkind: AuthenticationConfiguration\n"
	const limited = open + "anonymous: {enabled: true, conditions: [{path: /livez}, {path: /readyz}, {path: /healthz}]}\n"
	for content, want := range map[string]bool{open: true, limited: false} {
		synctest.Test(t, func(t *testing.T) {
			w := apptest.NewWorld(t)
			w.File("/srv/auth/config.yaml", content, 0o600)
			in := apptest.Input()
			in.Only = []string{"preflight"}
			in.Config.Cluster.Profile = config.ProfileHardened
			in.Config.Cluster.APIServer = config.Component{
				ExtraArgs:    []config.Arg{{Name: "authentication-config", Value: "/etc/auth/config.yaml"}},
				ExtraVolumes: []config.HostPathMount{{Name: "auth", HostPath: "/srv/auth", MountPath: "/etc/auth"}},
			}
			_, log, err := w.Init(t.Context(), in, nil)
			if err != nil {
				t.Fatal(app.Explain(err))
			}
			warned := slices.ContainsFunc(log.Events, func(e workflow.Event) bool {
				return e.Kind == workflow.Warning && strings.Contains(e.Reason, "anonymous requests is off")
			})
			if warned != want {
				t.Errorf("warned: %t, with\n%s", warned, content)
			}
		})
	}
}
