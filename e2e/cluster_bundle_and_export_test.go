//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

const offlineFile = `apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: %s
---
apiVersion: hactl.io/v1alpha1
kind: Hosts
ssh: {user: root, configFile: ssh_config}
software: {mirror: "http://10.77.0.1", registryMirror: "http://10.77.0.1:5000", images: [%s]}
podNetwork: flannel
files: [{from: ssh_config, to: "/etc/example/{{ literal }}", role: worker}]
hosts:
- {name: cp-1, address: %s, role: control-plane}
`

// offlineSite has a control plane that cannot reach the lab's servers, and two workers that can.
// The operator's machine is the one that cloud-init's commands join in the end.
type offlineSite struct {
	lab                     *nodes.Lab
	cp, byAnsible, operator *nodes.Node
}

// TestBundleAndExports creates and upgrades a cluster from a bundle, and leaves its workers to
// Ansible and cloud-init.
func TestBundleAndExports(t *testing.T) {
	t.Parallel()
	s := startOffline(t)
	from, to := s.lab.Versions().Kubernetes, s.lab.Next().Kubernetes
	const apply = "hactl cluster apply --config cluster.yaml --bundle software.zip --yes --accept-new-host-keys"

	s.describe(t, to)
	s.shell(t, "hactl cluster bundle software.zip --config cluster.yaml --arch $(dpkg --print-architecture) --from "+from)
	s.describe(t, from)
	t.Run("Damaged", func(t *testing.T) {
		const damage = "cp software.zip bad.zip; echo changed | dd of=bad.zip bs=1 seek=5000000 conv=notrunc; "
		if got := s.shell(t, damage+"! "+strings.Replace(apply, "software", "bad", 1)+" 2>&1; rm bad.zip"); !strings.Contains(got, "not an intact bundle") {
			t.Errorf("the damage is not named:\n%s", got)
		}
		must(t, s.cp, "test", "!", "-e", "/usr/local/bin/hactl")
	})
	prerequisite(t, "Create", func(t *testing.T) { s.shell(t, apply) })
	t.Run("Pinned", func(t *testing.T) {
		run(t, s.cp, "crictl", "rmi", "--prune")
		if got := must(t, s.cp, "crictl", "inspecti", build.EchoImage); !strings.Contains(got, `"pinned": true`) {
			t.Errorf("an unused image is not pinned:\n%s", got)
		}
	})
	t.Run("AnsibleJoins", func(t *testing.T) {
		s.shell(t, "hactl cluster export ansible workers --config cluster.yaml")
		s.shell(t, fmt.Sprintf(`printf '[kube_node]\nworker-1 ansible_host=%[1]s ip=%[1]s\n' >more.ini`, s.byAnsible.Address()))
		s.playbook(t, from)
		must(t, s.byAnsible, "test", "-f", "/etc/example/{{ literal }}")
		if tokens := must(t, s.cp, "hactl", "token", "list"); strings.Contains(tokens, "ansible") {
			t.Error("the token was not deleted")
		}
	})
	t.Run("Upgrade", func(t *testing.T) {
		s.describe(t, to)
		s.shell(t, apply+" --no-snapshot --allow-outage")
		s.runs(t, s.cp, to)
		must(t, s.cp, "test", "!", "-e", "/var/lib/hactl/bundle")
	})
	t.Run("AnsibleUpgrades", func(t *testing.T) { s.playbook(t, to) })
	t.Run("CloudInit", s.cloudInit)
	t.Run("Recover", func(t *testing.T) { s.recoverFromBundle(t, to) })
}

// recoverFromBundle reinstalls the control plane, and restores a snapshot on it.
func (s *offlineSite) recoverFromBundle(t *testing.T, version string) {
	kubectl(t, s.cp, "create", "configmap", "saved")
	s.shell(t, "echo a passphrase for this test >passphrase; hactl cluster snapshot save saved --passphrase-file passphrase")
	wipe(t, s.lab, s.cp)
	must(t, s.cp, "sh", "-ec", admitKey+goOffline, s.shell(t, "cat key.pub"))
	s.shell(t, "ssh-keygen -R "+s.cp.Address().String())
	s.shell(t, "hactl cluster recover --snapshot saved --passphrase-file passphrase --bundle software.zip --yes --accept-new-host-keys")
	kubectl(t, s.cp, "get", "configmap", "saved")
	s.runs(t, s.cp, version)
	s.runs(t, s.byAnsible, version)
	must(t, s.cp, "test", "!", "-e", "/var/lib/hactl/bundle")
	s.shell(t, "hactl cluster check")
}

const (
	admitKey        = `mkdir -p /root/.ssh; echo "$0" >>/root/.ssh/authorized_keys; `
	installPackages = "apt-get update; apt-get install -y --no-install-recommends "
	goOffline       = installPackages + "iptables; iptables -A OUTPUT -d 10.77.0.1 -p tcp -j REJECT; rm /usr/local/bin/hactl"
)

func startOffline(t *testing.T) *offlineSite {
	tools, err := build.Automation(t.Context(), build.Options{From: build.PatchBefore, Progress: os.Stderr})
	if err != nil {
		t.Fatal(err)
	}
	lab := start(t, nodes.Options{Name: "offline", Bare: true, From: build.PatchBefore, ControlPlanes: 1, Workers: 2})
	s := &offlineSite{lab, lab.Node("cp-1"), lab.Node("worker-1"), lab.Node("worker-2")}
	key := s.shell(t, `ssh-keygen -q -t ed25519 -N '' -f key; cat key.pub
		printf 'IdentityFile /root/key\nStrictHostKeyChecking accept-new\n' >ssh_config`)
	const unpack = "tar -C / -xf /root/tools.tar; "
	setup := map[*nodes.Node]string{
		s.cp:        goOffline,
		s.byAnsible: unpack + "rm /usr/local/bin/hactl",
		s.operator:  unpack + installPackages + "curl",
	}
	each(t, []*nodes.Node{s.cp, s.byAnsible, s.operator}, func(n *nodes.Node) error {
		if err := n.CopyTo(t.Context(), tools, "/root/tools.tar", 0o600); err != nil {
			return err
		}
		_, err := n.Run(t.Context(), "sh", "-ec", admitKey+setup[n], key)
		return err
	})
	return s
}

func (s *offlineSite) shell(t *testing.T, script string) string {
	t.Helper()
	o := run(t, s.operator, "sh", "-ec", "cd /root; "+script)
	if t.Logf("%s (%s)\n%s", script, o.took, o.stderr); o.code != 0 {
		t.Fatalf("exit code %d\n%s", o.code, o.stdout)
	}
	return o.stdout
}

func (s *offlineSite) describe(t *testing.T, version string) {
	text := fmt.Appendf(nil, offlineFile, version, strconv.Quote(build.EchoImage), s.cp.Address())
	if err := s.operator.WriteFile(t.Context(), "/root/cluster.yaml", text, 0o600); err != nil {
		t.Fatal(err)
	}
}

// runs checks that a node is in service with a version of the kubelet.
func (s *offlineSite) runs(t *testing.T, n *nodes.Node, version string) {
	t.Helper()
	kubectl(t, s.cp, "wait", "--for=condition=Ready", "node/"+n.Name(), "--timeout=5m")
	got := kubectl(t, s.cp, "get", "node", n.Name(), "-o", "jsonpath={.status.nodeInfo.kubeletVersion} {.spec.unschedulable}")
	if got != version {
		t.Errorf("version and cordon of %s: %q, want %s", n.Name(), got, version)
	}
}

func (s *offlineSite) playbook(t *testing.T, version string) {
	must(t, s.cp, "tar", "-C", "/", "-xf", "/root/tools.tar")
	t.Log(s.shell(t, "ANSIBLE_PIPELINING=1 python3 /opt/automation/usr/bin/ansible-playbook "+
		"-i workers/inventory.yaml -i more.ini workers/workers.yaml"))
	s.runs(t, s.byAnsible, version)
}

// cloudInit lets cloud-init only validate the user data, because its other commands look for a
// metadata service. The test writes the files and runs the commands itself.
func (s *offlineSite) cloudInit(t *testing.T) {
	var listener net.Listener
	var err error
	if entered := s.operator.InNetwork(func() { listener, err = net.Listen("tcp", "127.0.0.1:0") }); entered != nil || err != nil {
		t.Fatal(entered, err)
	}
	defer listener.Close()
	go http.Serve(listener, http.FileServer(http.Dir(filepath.Dir(binary))))
	text := s.shell(t, "hactl cluster export cloud-init --config cluster.yaml --arch $(dpkg --print-architecture) "+
		"--hactl-url http://"+listener.Addr().String()+"/hactl >user-data; cat user-data")
	t.Log(s.shell(t, "python3 /opt/automation/usr/bin/cloud-init schema --config-file user-data"))

	var data struct {
		Files    []struct{ Path, Permissions, Encoding, Content string } `json:"write_files"`
		Commands [][]string                                              `json:"runcmd"`
	}
	if err := yaml.Unmarshal([]byte(text), &data); err != nil {
		t.Fatal(err)
	}
	for _, f := range data.Files {
		decode := map[string]string{"": "cat", "b64": "base64 -d"}[f.Encoding]
		must(t, s.operator, "sh", "-ec", `printf %s "$0" | `+decode+` | install -D -m "$1" /dev/stdin "$2"`, f.Content, f.Permissions, f.Path)
	}
	must(t, s.operator, "rm", "/usr/local/bin/hactl")
	otherDownload := slices.Clone(data.Commands[0])
	otherDownload[2] = strings.TrimSuffix(otherDownload[2], "hactl")
	refusal := run(t, s.operator, otherDownload...)
	if refusal.code != 1 || !strings.Contains(refusal.stderr, "export the user data again") {
		t.Errorf("with another download: exit code %d\n%s", refusal.code, refusal.stderr)
	}
	prints(t, s.operator, "ls /usr/local/bin | grep -c hactl || true", "0")
	for _, command := range data.Commands {
		must(t, s.operator, command...)
	}
	s.runs(t, s.operator, nodeFacts(t, s.cp).APIServerVersion)
}
