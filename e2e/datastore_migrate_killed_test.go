//go:build linux && e2e && soak

package e2e

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// migrateSteps returns the steps of a migration. At the first progress of phase copy, all data is
// copied; from the turning point on, only etcd is used.
func migrateSteps(t *testing.T) []killStep {
	const (
		placed = "[ -d /var/lib/etcd/member ]"
		turned = "[ ! -e /etc/kubernetes/kine.env ]"
	)
	return slices.Concat(
		atEvents("started", "etcd", "copy"), // the checks have passed; the manifest is prepared
		[]killStep{
			inPhase("copy", "kubelet-stopped", kubeletStoppedSeen+" || "+turned),
			inPhase("copy", "copying", "[ -d /var/lib/etcd/migration ] || "+placed),
			{point: point{"copy", "progress", 0}},
			inPhase("copy", "turning-point", turned),
			inPhase("copy", "data-placed", placed),
			inPhase("copy", "manifest", "[ -e "+manifestsDir+"etcd.yaml ]"),
		},
		atEvents("started", "upload-config", "finish"),
		[]killStep{
			inPhase("finish", "no-unit", "[ ! -e /etc/systemd/system/hactl-kine.service ]"),
			seededMoment(t, point{"check", "started", 100 * time.Millisecond}, point{"copy", "started", 2 * time.Second},
				point{"copy", "progress", 7 * time.Second}, point{"upload-config", "started", 300 * time.Millisecond}),
		})
}

// TestMigrateKilled kills a migration from SQLite to etcd after each step, or cuts the power. There are two
// control planes with a cluster each, at the same time.
func TestMigrateKilled(t *testing.T) {
	t.Parallel()
	forgetful, err := build.Forgetful(t.Context(), build.Options{Progress: os.Stderr})
	if err != nil {
		t.Fatal(err)
	}
	lab := withKine(t, nodes.Options{Name: "migratekilled", ControlPlanes: 2})
	if err := lab.Install(t.Context(), forgetful, "/usr/local/bin/forgetful", 0o755); err != nil {
		t.Fatal(err)
	}
	steps := migrateSteps(t)
	for _, n := range lab.Nodes() {
		(&killedTest{migrateTest{lab: lab, cp: n}}).init(t)
	}
	t.Run("Nodes", func(t *testing.T) {
		for i, n := range lab.Nodes() {
			t.Run(n.Name(), func(t *testing.T) {
				t.Parallel()
				k := &killedTest{migrateTest{lab: lab, cp: n}}
				for number, p := range steps {
					if number%2 == i {
						k.kill(t, p, number%3 == 0)
					}
				}
			})
		}
	})
}

type killedTest struct{ migrateTest }

// The state of a control plane with SQLite: its files are saved while kine does not run, and put back
// before a boot. A file is not safe before it is synced by its name, see forgetful.
const (
	saveState = `set -e
systemctl stop hactl-kine
tar -cf /root/before.tar /var/lib/kine /etc/kubernetes /etc/systemd/system/hactl-kine.service /var/lib/kubelet/hactl.yaml
systemctl start hactl-kine`
	loadState = `set -e
systemctl stop kubelet
rm -rf /var/lib/etcd/* /var/lib/kine/* /etc/kubernetes/manifests/*
tar -C / -xf /root/before.tar
systemctl enable --quiet hactl-kine
find /var/lib/kine /etc/kubernetes -type f -exec sync {} +
sync`
)

// init makes a cluster, whose data is on disks that lose what was not synced.
func (k *killedTest) init(t *testing.T) {
	for _, dir := range []string{"etcd", "kine"} {
		unit := strings.NewReplacer("/var/lib/etcd", "/var/lib/"+dir, "Before=", "Before=hactl-kine.service ").Replace(forgetfulUnit)
		if dir == "kine" { // both would make /dev/fuse
			unit = strings.Replace(unit, "Before=", "After=forgetful-etcd.service\nBefore=", 1)
		}
		if err := k.cp.WriteFile(t.Context(), "/etc/systemd/system/forgetful-"+dir+".service", []byte(unit), 0o644); err != nil {
			t.Fatal(err)
		}
		must(t, k.cp, "sh", "-c", "mkdir -p -m 700 /var/lib/"+dir+" && systemctl enable --now forgetful-"+dir)
	}
	mustHactl(t, k.cp, "init", "--datastore", "sqlite", "--pod-network-cidr", podCIDR)
	kubectl(t, k.cp, "create", "configmap", "writes")
	must(t, k.cp, "sh", "-c", saveState)
	k.ready(t)
}

// back makes the node what it was before the migration.
func (k *killedTest) back(t *testing.T) {
	t.Helper()
	must(t, k.cp, "sh", "-c", loadState)
	k.reboot(t)
	k.ready(t)
}

func (k *killedTest) reboot(t *testing.T) {
	t.Helper()
	if err := errors.Join(k.cp.PowerOff(t.Context()), k.cp.Boot(t.Context())); err != nil {
		t.Fatal(err)
	}
}

// ready waits until the API server works with what it has.
func (k *killedTest) ready(t *testing.T) {
	t.Helper()
	eventually(t, 3*time.Minute, "the API server", func() (bool, string) {
		o := run(t, k.cp, "env", admin, "kubectl", "--request-timeout=5s", "get", "--raw", "/readyz")
		return o.code == 0, o.stderr
	})
}

// kill kills a migration, or cuts the power meanwhile. What serves then has all data, and after the
// same command every write is there that was ever acknowledged.
func (k *killedTest) kill(t *testing.T, p killStep, power bool) {
	began, what := time.Now(), k.cp.Name()+": killed at "+p.String()
	migrate := []string{"datastore", "migrate", "--to", "etcd"}
	kubectl(t, k.cp, "create", "configmap", "marker")
	writes := k.write(t)
	o := interruptAfter(t, k.cp, p, func(r *running) {
		if power {
			what += ", without power"
			k.reboot(t)
			return
		}
		r.signal(syscall.SIGKILL)
	}, append(migrate, "-o", "json")...)
	if o.code == 0 {
		what += " (too late)"
	}
	// Nothing serves if the kubelet was stopped, or kine for good.
	serves := run(t, k.cp, "sh", "-c", "systemctl is-active kubelet && ls /etc/kubernetes | grep -x kine.env || ls /etc/kubernetes/manifests/etcd.yaml").stdout
	if strings.HasPrefix(serves, "active\n") && strings.Count(serves, "\n") > 1 {
		k.ready(t)
		k.one(t, what)
		kubectl(t, k.cp, "get", "configmap", "marker")
		serves = "served with " + strings.Fields(serves)[1]
	} else {
		serves = "did not serve"
	}
	r := mustHactl(t, k.cp, migrate...)
	if r.took > 20*time.Second {
		t.Log(r.stdout, r.stderr)
	}
	acknowledged := writes()
	names := kubectl(t, k.cp, "get", "configmaps", "marker", "writes", "-o", "jsonpath={.items[*].data}")
	for _, name := range acknowledged {
		if !strings.Contains(names, `"`+name+`"`) {
			t.Errorf("%s: the write %s was acknowledged and is lost", what, name)
		}
	}
	k.one(t, what)
	k.stacked(t)
	t.Logf("%s: the node %s; the next run took %.1f s; %d writes; %.0f s in all", what, serves, r.took.Seconds(), len(acknowledged), time.Since(began).Seconds())
	if t.Failed() {
		t.FailNow()
	}
	k.back(t)
}

// one checks that there is a single datastore.
func (k *killedTest) one(t *testing.T, what string) {
	t.Helper()
	if all := strings.Fields(run(t, k.cp, "pgrep", "-l", "-x", "etcd|kine").stdout); len(all) != 2 {
		t.Errorf("%s: want one datastore, got %v", what, all)
	}
}

// write adds entries to a ConfigMap until the returned function is called, which returns those that
// the API server has acknowledged.
func (k *killedTest) write(t *testing.T) (stop func() []string) {
	t.Helper()
	url, client := k.configMaps(t, time.Second)
	done, all := make(chan struct{}), make(chan []string)
	go func() {
		var acknowledged []string
		tick := time.NewTicker(50 * time.Millisecond)
		defer tick.Stop()
		for i := 0; ; i++ {
			select {
			case <-done:
				all <- acknowledged
				return
			case <-tick.C:
			}
			name := fmt.Sprintf("w%d", i)
			r, err := http.NewRequestWithContext(t.Context(), http.MethodPatch, url+"/writes", strings.NewReader(`{"data":{"`+name+`":""}}`))
			if err != nil {
				panic(err)
			}
			r.Header.Set("Content-Type", "application/merge-patch+json")
			if answer, err := client.Do(r); err == nil {
				_, _ = io.Copy(io.Discard, answer.Body)
				_ = answer.Body.Close()
				if answer.StatusCode == http.StatusOK {
					acknowledged = append(acknowledged, name)
				}
			}
		}
	}()
	return func() []string { close(done); return <-all }
}
