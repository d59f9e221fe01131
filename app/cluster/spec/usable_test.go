package spec

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/config/kubeadm"
)

func withFlag(name, value string) string {
	return "- {name: w, address: 10.0.0.21, nodeRegistration: {kubeletExtraArgs: [{name: " + name + `, value: "` + value + "\"}]}}\n"
}

// Such files still load, so that they can manage a cluster that runs.
func TestFilesThatCannotBuildACluster(t *testing.T) {
	single, stacked, external := example(t, "single"), example(t, "stacked"), example(t, "external-etcd")
	const worker, key = "- {name: w, address: 10.0.0.21}\n", "files: [{from: mistakes.yaml, to: "
	const datastore = "---\napiVersion: hactl.io/v1alpha1\nkind: HighAvailability\n" +
		"datastore: {type: postgres, endpoint: db, user: u, passwordFile: /etc/db, caFile: /etc/db.crt}\n"
	ipv6 := strings.Replace(single, "10.0.0.11", "'fd00::2'", 1)
	for text, want := range map[string]string{
		stacked + "- {name: w, address: 10.0.0.100}\n":                          "also the virtual address",
		external + "keepalived: {virtualIP: 10.0.0.21/24}\n":                    "also the virtual address",
		single + withFlag("node-labels", "a=b,node-role.kubernetes.io/worker="): "does not start with the label",
		single + withFlag("node-labels", "node.kubernetes.io/a=b,k8s.io.a/b=c"): "",
		single + withFlag("hostname-override", "other"):                         "another name",
		single + withFlag("hostname-override", "w"):                             "",
		single + withFlag("node-ip", "10.0.0.22"):                               "lacks the host's address",
		single + withFlag("node-ip", "fd00::21,10.0.0.21"):                      "",
		ipv6: "another IP family",
		strings.Replace(ipv6, "---", "networking: {podSubnet: 'fd00:10:244::/56', serviceSubnet: 'fd00:10:96::/112'}\n---", 1): "",
		single + key + "/etc/kubernetes/pki/ca.key}]\n":                               "",
		single + worker + key + "/etc/kubernetes/pki/ca.key}]\n":                      "is secret",
		single + worker + key + "/etc/kubernetes/pki/sa.key, role: worker}]\n":        "is secret",
		single + worker + key + "/etc/kubernetes/pki/own.key}]\n":                     "is secret",
		single + worker + key + "/etc/kubernetes/pki/own.key, role: worker}]\n":       "",
		single + worker + key + "/etc/kubernetes/pki/ca.key, role: control-plane}]\n": "",
		external + key + "/etc/kubernetes/pki/etcd/ca.key, role: etcd}]\n":            "",
		single + worker + key + "/etc/db}]\n" + datastore:                             "is secret",
	} {
		s, err := load(text)
		if err != nil {
			t.Errorf("%v:\n%s", err, text)
			continue
		}
		if want == "" && len(s.Unbuildable) > 0 || want != "" && (len(s.Unbuildable) != 1 || !strings.Contains(s.Unbuildable[0].What, want)) {
			t.Errorf("got %v, want %q:\n%s", s.Unbuildable, want, text)
		}
		if want == "is secret" && (len(s.FilesOf(Host{Role: Worker})) > 0 || len(s.Warnings) == 0) {
			t.Errorf("workers get the key, or there is no warning:\n%s", text)
		}
	}
}

func TestMistakesNameTheWayForward(t *testing.T) {
	single := example(t, "single")
	host := func(field string) string { return single + "- {name: w, address: 10.0.0.21, " + field + "}\n" }
	for text, want := range map[string]string{
		host("state: absent"):                         "absent: true",
		host("ssh: {address: a, user: root}"):         "ssh://",
		host("ssh: 'root@192.0.2.4:2222'"):            "write ssh://root@192.0.2.4:2222",
		host("ssh: '[fd00::1]:22'"):                   "ssh://",
		single + "ssh: {keyPath: id_rsa}\n":           "ssh.configFile",
		single + "ssh: {port: 2222}\n":                "ssh://",
		strings.Replace(single, "v1.37.1", "1.30", 1): "exact version",
	} {
		_, err := load(text)
		if e, ok := errors.AsType[*kubeadm.Error](err); !ok || len(e.Problems) != 1 || !strings.Contains(e.Problems[0].Fix, want) {
			t.Errorf("want one problem with the advice %q, got: %v", want, err)
		}
	}
	for _, destination := range []string{"root@fd00::1", "fd00::1:22", "ssh://box:22"} {
		if _, err := load(host("ssh: '" + destination + "'")); err != nil {
			t.Error(err)
		}
	}
}

func TestTildeIsTheHomeDirectory(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	if err := os.WriteFile(filepath.Join(home, "config"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if s, err := load(example(t, "single") + "ssh: {configFile: ~/config}\n"); err != nil || s.SSH.ConfigFile != filepath.Join(home, "config") {
		t.Errorf("the file is not found: %v", err)
	}
}
