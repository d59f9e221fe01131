package spec

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/kubeadm/kubeadmtest"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/testing/fuzztest"
	"github.com/hactl/hactl/internal/testing/goldentest"
)

func read(t testing.TB, name string) string {
	t.Helper()
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func example(t testing.TB, name string) string {
	text := kubeadmtest.WithoutEncryption(read(t, "../../../docs/examples/"+name+".yaml"))
	return strings.ReplaceAll(text, release.Default().NewestPatch(), release.Default().Version)
}

func load(text string) (*Spec, error) { return Load("cluster.yaml", "testdata", []byte(text)) }

func workers(n int) (list string) {
	for i := range n {
		list += fmt.Sprintf("- {name: w%d, address: 10.1.%d.%d}\n", i, i/200, i%200+1)
	}
	return list
}

func TestAllMistakesTogether(t *testing.T) {
	_, err := load(read(t, "testdata/mistakes.yaml"))
	goldentest.Check(t, "mistakes.golden", fmt.Appendln(nil, err))
}

func TestMistakesInSettings(t *testing.T) {
	_, err := load(read(t, "testdata/settings.yaml"))
	goldentest.Check(t, "settings.golden", fmt.Appendln(nil, err))
	if strings.Contains(strings.ToLower(strings.ReplaceAll(err.Error(), "USER:PASSWORD", "")), "password") {
		t.Error("a secret is shown")
	}
}

func TestOneMistakeIsOneProblem(t *testing.T) {
	single, external := example(t, "single"), example(t, "external-etcd")
	for text, path := range map[string]string{
		single + workers(MaxHosts):                                               "hosts",
		single + "maxUnavailable: 0\n":                                           "maxUnavailable",
		single + "- {name: [a], address: 10.0.0.1}\n":                            "hosts[1].name",
		single + "- {name: b, address: '::ffff:10.0.0.11'}\n":                    "hosts[1].address",
		single + "- {name: b, address: 10.0.0.1, role: control-plane}\n":         "controlPlaneEndpoint",
		single + "manifests: [/dev/zero]\n":                                      "manifests[0]",
		strings.Replace(single, "role: control-plane", "role: worker", 1):        "hosts",
		strings.Replace(single, "v1.37.1", "v1.37", 1):                           "kubernetesVersion",
		strings.Replace(external, "10.0.0.100:", "api.example.com:", 1):          "controlPlaneEndpoint",
		strings.Replace(external, "---", "etcd: {local: {dataDir: /a}}\n---", 1): "etcd",
		strings.Split(single, "---")[0]:                                          "",
	} {
		_, err := load(text)
		if e, ok := errors.AsType[*kubeadm.Error](err); !ok || len(e.Problems) != 1 || e.Problems[0].Path != path {
			t.Errorf("want one problem at %q, got: %v", path, err)
		}
	}
}

func TestMaxUnavailable(t *testing.T) {
	for value, want := range map[string]int{"": 2, "1%": 1, "50%": 12, "7": 7} {
		s, err := load(example(t, "single") + workers(25) + "maxUnavailable: " + value)
		if err != nil || s.MaxUnavailable != want {
			t.Errorf("%q of 25 workers is not %d: %v", value, want, err)
		}
	}
}

func TestVersionWithoutPrefix(t *testing.T) {
	s, err := load(strings.Replace(example(t, "single"), "v1.37.1", "1.37.1", 1))
	if err != nil || s.Cluster.Version != "v1.37.1" {
		t.Errorf("the version would never equal a node's: %v", err)
	}
}

func TestRegistration(t *testing.T) {
	s, err := load(example(t, "single") + `- {name: plain, address: 10.0.0.21}
- name: special
  address: 10.0.0.22
  nodeRegistration: {taints: [], kubeletExtraArgs: [{name: node-ip, value: "10.0.0.22,fd00::22"}]}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
nodeRegistration: {taints: [{key: new, effect: NoSchedule}]}
`)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{
		"[{node-role.kubernetes.io/control-plane  NoSchedule <nil>}] [{node-ip 10.0.0.11 }]",
		"[{new  NoSchedule <nil>}] [{node-ip 10.0.0.21 }]",
		"[] [{node-ip 10.0.0.22,fd00::22 }]",
	} {
		n := s.Join(s.Hosts[i], Invitation{}).Node
		if got := fmt.Sprint(n.Taints, n.KubeletArgs); got != want {
			t.Errorf("%s registers with %s, want %s", n.Name, got, want)
		}
	}
}

func FuzzLoad(f *testing.F) {
	f.Add(example(f, "external-etcd"))
	f.Add(read(f, "testdata/mistakes.yaml"))
	f.Add(example(f, "single") + chartWith(aliasLevels(2)))
	f.Add(jsonFile)
	f.Fuzz(func(t *testing.T, text string) {
		var s *Spec
		var err error
		fuzztest.Within(t, func() { s, err = load(text) })
		if err != nil {
			return
		}
		for _, h := range s.Hosts {
			if !IsDestination(h.Destination) || !IsName(h.Name) {
				t.Errorf("accepted %+v", h)
			}
		}
	})
}
