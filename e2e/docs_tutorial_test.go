//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// nameMirrors puts them into a host's settings, so that the cluster's file needs no line for the lab.
func (f newcomer) nameMirrors(t *testing.T, n *nodes.Node) {
	t.Helper()
	const script = `mkdir -p /etc/hactl; printf 'mirror: %s\nregistry-mirror: %s\n' "$HACTL_MIRROR" "$HACTL_REGISTRY_MIRROR" >>/etc/hactl/config.yaml`
	must(t, n, "sh", "-ec", script)
}

func TestTutorial(t *testing.T) {
	f := startNewcomer(t, nodes.Options{Name: "tutorial", From: build.PatchBefore, ControlPlanes: 3, Workers: 2})
	lab := f.Lab
	p := openPage(t, lab, "tutorial.md")
	f.forgetHosts(t)
	p.section(t, "Create the cluster")
	p.section(t, "Deploy an application")
	p.section(t, "Add a worker")
	p.section(t, "Save a snapshot")
	p.section(t, "Upgrade")
	p.section(t, "Break and repair")
	f.answers(t)
	t.Log(f.onLaptop(t, "hactl cluster snapshot list; hactl cluster snapshot fetch latest fetched; hactl etcd snapshot inspect fetched --identity .ssh/id_ed25519"))
	p.section(t, "Destroy the cluster")
	f.isReset(t, "cp-1", "cp-2", "cp-3", "worker-1", "worker-2")
}

func (f newcomer) answers(t *testing.T) {
	t.Helper()
	f.onLaptop(t, "kubectl rollout status deployment hello --timeout 3m")
	call := "curl -fs --retry 30 --retry-all-errors --retry-delay 1 -m 3 " + f.Node("worker-1").Address().String() + ":30080"
	if answer := must(t, f.Node("cp-1"), "sh", "-c", call); !strings.HasPrefix(answer, "hello-") {
		t.Errorf("the application answers %q", answer)
	}
}

// install replaces the laptop's hactl with what make install makes.
func (f newcomer) install(t *testing.T) {
	t.Helper()
	dir := t.TempDir()
	hostShell(t, "..", `make install DESTDIR="$DIR/root"; tar -cf "$DIR/installed.tar" -C "$DIR/root" usr/local`, "DIR="+dir)
	fatalIf(t, f.laptop.CopyTo(t.Context(), dir+"/installed.tar", "/root/installed.tar", 0o600))
	f.onLaptop(t, "rm /usr/local/bin/hactl; tar -xf installed.tar -C /; hactl help tutorial")
}

// TestLaptopAlone runs the README's commands. Then it loses all control planes, and brings the cluster
// back with nothing but a file on the laptop.
func TestLaptopAlone(t *testing.T) {
	f := startNewcomer(t, nodes.Options{Name: "laptop-alone", ControlPlanes: 3, Workers: 1})
	readme := openPage(t, f.Lab, "../README.md")
	f.forgetHosts(t)
	f.install(t)
	for i, name := range []string{"cp-1", "cp-2", "cp-3", "worker-1"} {
		// The last is a clone of a machine with the name of another Node.
		rename(t, f.Node(name), []string{"Rack4.example.com", "ubuntu", "ubuntu", "cp-1"}[i])
	}
	readme.section(t, "Run")
	running := f.onLaptop(t, "hactl cluster ssh control-plane -- hactl etcd status")
	if newest := strings.TrimSuffix(build.NewestEtcd(f.Versions().Etcd), "-0"); strings.Count(running, " "+newest+" ") != 3 {
		t.Errorf("etcd is not the newest patch release:\n%s", running)
	}

	f.onLaptop(t, `kubectl create deployment hello --image `+build.EchoImage+`
		kubectl create service nodeport hello --tcp 8080 --node-port 30080
		kubectl create secret generic kept --from-literal word=saved
		echo a passphrase for this test >passphrase
		hactl cluster snapshot save saved --passphrase-file passphrase`)
	planes := []string{"cp-1", "cp-2", "cp-3"}
	for _, name := range planes {
		if err := f.Node(name).PowerOff(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if log := f.onLaptop(t, "hactl cluster logs worker-1 kubelet --lines 5"); strings.Count(log, "\n") != 4 {
		t.Errorf("without an API, the kubelet's log is:\n%s", log)
	}
	f.wipe(t, planes...)
	for _, name := range planes {
		f.nameMirrors(t, f.Node(name))
	}
	t.Log(f.onLaptop(t, "hactl cluster recover --snapshot saved --passphrase-file passphrase --yes 2>&1"))
	t.Log(f.onLaptop(t, "hactl cluster check 2>&1; hactl cluster status 2>&1"))
	if word := f.onLaptop(t, "kubectl get secret kept -o jsonpath={.data.word} | base64 -d"); word != "saved" {
		t.Errorf("the Secret has %q", word)
	}
	f.answers(t)
	if plan := f.onLaptop(t, "hactl cluster plan"); !strings.Contains(plan, "Nothing to do.") {
		t.Errorf("the restored cluster is not what the file describes:\n%s", plan)
	}
	t.Run("ManualChange", f.settlesManualChanges)
}

func (f newcomer) settlesManualChanges(t *testing.T) {
	const manifest = "/etc/kubernetes/manifests/kube-scheduler.yaml"
	edit := func(flag string) {
		f.onLaptop(t, "hactl cluster ssh cp-2 -- sed -i 's/^    - kube-scheduler$/&\\n    - "+flag+"/' "+manifest)
		if o := run(t, f.laptop, "env", "-C", "/root", "hactl", "cluster", "diff"); o.code != 1 || !strings.Contains(o.stdout, flag) {
			t.Fatalf("diff ends with %d:\n%s%s", o.code, o.stdout, o.stderr)
		}
	}
	edit("--v=3")
	t.Log(f.onLaptop(t, "hactl cluster diff --adopt --yes 2>&1; hactl cluster diff"))
	edit("--kube-api-burst=77")
	t.Log(f.onLaptop(t, "hactl cluster diff --drop --yes 2>&1; hactl cluster diff"))
	if text := must(t, f.Node("cp-2"), "cat", manifest); !strings.Contains(text, "--v=3") || strings.Contains(text, "--kube-api-burst=77") {
		t.Errorf("the manifest is:\n%s", text)
	}
}
