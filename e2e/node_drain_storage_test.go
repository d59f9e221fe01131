//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/internal/laptop"
	"github.com/hactl/hactl/e2e/nodes"
)

// storageLab is the cluster of examples/metrics.yaml. Each of its three nodes gets a copy of a GlusterFS volume.
type storageLab struct {
	shopLab
	servers []*nodes.Node
}

const (
	// brick is not on a node's overlay.
	brick = "/var/lib/containerd/brick"

	glusterCheck = `drainChecks:
- name: gluster
  selector: pool=storage
  timeout: 4m
  check: |
    kubectl get node "$HACTL_NODE" -o name
    entries=$(gluster volume heal store info summary | grep 'Total Number')
    echo $entries
    [ "$(echo "$entries" | grep -c ': 0$')" = 3 ]
`
)

// unpack gives nodes packages of Debian.
func unpack(t *testing.T, on []*nodes.Node, packages ...string) {
	archive, err := build.Packages(t.Context(), build.Options{Progress: os.Stderr}, packages...)
	fatalIf(t, err)
	for _, n := range on {
		fatalIf(t, n.CopyTo(t.Context(), archive, "/root/packages.tar", 0o600))
	}
	onEach(t, on, "tar -C / --keep-directory-symlink -xf /root/packages.tar; rm /root/packages.tar")
}

// startOlder creates a cluster of one control plane and two workers, with the previous patch release.
func startOlder(t *testing.T, name, example string, edit func(*fleetLab)) shopLab {
	f := startFleet(t, nodes.Options{Name: name, ControlPlanes: 1, Workers: 2, From: build.PatchBefore}, example)
	installCrictl(t, f.Lab)
	fatalIf(t, f.PodNetwork(t.Context(), podCIDR))
	f.edit(t, f.Next().Kubernetes, f.Versions().Kubernetes+"\nnetworking: {podSubnet: "+podCIDR+"}")
	f.edit(t, "kind: Hosts\npodNetwork: flannel\n", localMirror)
	edit(f)
	f.change(t, "apply --skip-check")
	return shopLab{f, f.Node("cp-1")}
}

// TestStorage maintains a cluster whose data is safe only some time after its pods are Ready.
func TestStorage(t *testing.T) {
	s := storageLab{shopLab: startOlder(t, "storage", "metrics", func(f *fleetLab) {
		f.edit(t, "\nhosts:", "\nroles: {control-plane: {labels: {pool: storage}}, worker: {labels: {pool: storage}}}\n"+
			"files: [{from: key, to: /etc/store.key, selector: 'pool=storage,kubernetes.io/hostname!=worker-1'}]\nhosts:")
		f.put(t, "key", "key")
	})}
	s.servers = []*nodes.Node{s.cp, s.Node("worker-1"), s.Node("worker-2")}
	t.Run("Files", func(t *testing.T) {
		prints(t, s.Node("worker-1"), "cat /etc/store.key", "")
		prints(t, s.Node("worker-2"), "cat /etc/store.key", "key")
	})
	t.Run("Prometheus", s.prometheus)
	t.Run("Budget", s.managedBudget)
	t.Run("Timeout", s.checkTimesOut)
	t.Run("Gluster", s.gluster)
}

func (s storageLab) prometheus(t *testing.T) {
	unpack(t, []*nodes.Node{s.laptop}, "prometheus")
	s.sh(t, `kubectl -n kube-system create serviceaccount prometheus
		kubectl create clusterrolebinding prometheus --clusterrole system:monitoring --serviceaccount kube-system:prometheus`)
	s.put(t, "token", s.sh(t, "kubectl -n kube-system create token prometheus --duration 8760h"))
	for _, name := range []string{"prometheus-scrape.yaml", "prometheus-rules.yaml"} {
		text, err := os.ReadFile("../docs/" + name)
		fatalIf(t, err)
		s.put(t, name, laptop.Localize(s.Lab, strings.Replace(string(text), "scrape_interval: 15s", "scrape_interval: 3s", 1)))
	}
	must(t, s.laptop, "systemd-run", "--unit=scrape", "prometheus", "--config.file=/root/prometheus-scrape.yaml", "--storage.tsdb.path=/root/data")
	defer must(t, s.laptop, "systemctl", "stop", "scrape")
	ask := func(path string) string {
		return run(t, s.laptop, "curl", "-sS", "http://127.0.0.1:9090/api/v1/"+path).stdout
	}
	eventually(t, time.Minute, "three targets on the control plane, and kube-proxy on each node", func() (bool, string) {
		targets := ask("targets")
		return strings.Count(targets, `"health":"up"`) == 6, targets
	})
	for _, metric := range []string{"node_collector_zone_size", "scheduler_pending_pods", "etcd_server_has_leader", "kubeproxy_sync_proxy_rules_last_timestamp_seconds"} {
		eventually(t, time.Minute, metric, func() (bool, string) {
			answer := ask("query?query=" + metric)
			return strings.Contains(answer, `"value"`), answer
		})
	}
	written := must(t, s.laptop, "grep", "-c", "alert:", "/root/prometheus-rules.yaml")
	if rules := ask("rules"); fmt.Sprint(strings.Count(rules, `"type":"alerting"`)) != written {
		t.Errorf("not all %s rules are loaded: %s", written, rules)
	}
	// What the manual says is exposed.
	const anonymous = `for url in https://%[1]s:10257 https://%[1]s:10259 http://%[1]s:2381 http://%[1]s:10249; do
		curl -ks -o /dev/null -w '%%{http_code} ' $url/metrics; done
		curl -s -o /dev/null -w '%%{http_code}' -d '{"key": "Lw=="}' http://%[1]s:2381/v3/kv/range`
	prints(t, s.laptop, fmt.Sprintf(anonymous, s.cp.Address()), "403 403 200 200 404")
}

// managedBudget has a controller that, like Longhorn's, sets no owner, and deletes its budget a minute after the cordon.
func (s storageLab) managedBudget(t *testing.T) {
	s.avoiding(t, "worker-1", 1, shape("Deployment", "engine", "app: engine", 1, ""))
	s.sh(t, `kubectl create pdb engine --selector app=engine --min-available 1 --field-manager engine-controller
		kubectl wait pdb/engine --for=jsonpath={.status.currentHealthy}=1`)
	defer kubectl(t, s.cp, "delete", "deployment/engine")
	o := hactl(t, s.cp, "node", "drain", "worker-2", "--drain-timeout", "3s")
	if said := o.stdout + o.stderr; o.code != 4 || !strings.Contains(said, "is managed by engine-controller") || strings.Contains(said, "ignore-budget") {
		t.Errorf("exit code %d:\n%s", o.code, said)
	}
	must(t, s.cp, "systemd-run", "--setenv="+admin, "sh", "-ec",
		"kubectl wait node/worker-2 --for=jsonpath={.spec.unschedulable}=true --timeout=10m; sleep 60; kubectl delete pdb engine")
	must(t, s.Node("worker-2"), "touch", "/run/reboot-required")
	o = run(t, s.laptop, "sh", "-c", s.commandLine(t, "reboot --yes --if-needed --skip-check"))
	said := o.stdout + o.stderr
	t.Log(said)
	if o.code != 0 || !strings.Contains(said, "which engine-controller manages") || strings.Contains(said, "ignore-budget") {
		t.Errorf("exit code %d", o.code)
	}
	prints(t, s.cp, "kubectl get pdb -o name", "")
}

func (s storageLab) checkTimesOut(t *testing.T) {
	const failing = `drainChecks: [{name: broken, timeout: 3s, check: 'printf "\033[2J$HACTL_NODE\n"; kubectl get volumes.example.com'}]`
	s.with(t, "\nhosts:", "\n"+failing+"\nhosts:").
		cluster(t, "reboot --yes --allow-outage --skip-check", 4, "broken has not passed", `\x1b[2Jcp-1`, "doesn't have a resource type")
	s.noCordon(t)
}

func (s storageLab) gluster(t *testing.T) {
	s.startGluster(t)
	const writer = `i=0; while sleep 1; do i=$((i + 1)); echo $i | dd of=/mnt/$i conv=fsync status=none && echo $i >>/root/acknowledged; done`
	s.put(t, "writer", writer)
	must(t, s.laptop, "systemd-run", "--unit=writer", "sh", "/root/writer")
	unchecked := s.with(t, s.Versions().Kubernetes, s.Next().Kubernetes)
	s.edit(t, "\nhosts:", "\n"+glusterCheck+"hosts:")
	guarded := func(args string) func(*testing.T) {
		return func(t *testing.T) {
			s.change(t, args+" --allow-outage --skip-check", "await the drain checks gluster")
			if unhealed := s.unhealed(t); !slices.Equal(unhealed, []string{"0", "0", "0"}) {
				t.Errorf("the files that were not healed when each node went down: %q", unhealed)
			}
			onEach(t, s.servers, "! ls "+brick+"/.glusterfs/indices/xattrop | grep -v ^xattrop")
		}
	}
	t.Run("Reboot", guarded("reboot"))
	s.edit(t, s.Versions().Kubernetes, s.Next().Kubernetes)
	t.Run("Upgrade", guarded("apply --no-snapshot --adopt-kubelets"))
	t.Run("NothingLost", func(t *testing.T) {
		acknowledged := must(t, s.laptop, "cat", "/root/acknowledged")
		t.Log(len(strings.Fields(acknowledged)), "writes were acknowledged")
		for _, n := range s.servers {
			prints(t, n, "cd "+brick+" && cat "+strings.Join(strings.Fields(acknowledged), " ")+" </dev/null", acknowledged)
		}
	})
	t.Run("WithoutTheCheck", func(t *testing.T) {
		s.askForReboots(t)
		unchecked.change(t, "reboot --if-needed --skip-check")
		unhealed := s.unhealed(t)
		t.Log("files that were not healed when each node went down:", unhealed)
		if len(unhealed) != 2 || unhealed[1] == "0" {
			t.Error("worker-2 has not gone down during a heal")
		}
	})
}

// startGluster creates the volume, and mounts it on the laptop. Each read takes a second, and only a heal reads.
func (s storageLab) startGluster(t *testing.T) {
	unpack(t, append(s.servers[:3:3], s.laptop), "glusterfs-server")
	server, err := os.ReadFile("testdata/gluster.yaml")
	fatalIf(t, err)
	var objects, addresses string
	for _, n := range s.servers {
		objects += strings.NewReplacer("NODE", n.Name(), "BRICK", brick).Replace(string(server))
		addresses += " " + n.Address().String()
	}
	s.objects(t, objects)
	const create = `retry() { for i in $(seq 60); do "$@" && return; sleep 1; done; return 1; }
		for server in $0; do retry gluster peer probe $server; bricks="$bricks $server:$1"; done
		retry gluster volume create store replica 3 $bricks force
		gluster volume set store delay-gen posix delay-gen.enable read delay-gen.delay-percentage 100 delay-gen.delay-duration 1000000
		gluster volume start store`
	must(t, s.cp, "sh", "-ec", create, addresses, brick)
	const mount = `[ -e /dev/fuse ] || mknod /dev/fuse c 10 229; systemd-run --unit=client glusterfs --no-daemon --volfile-id=store $(printf ' -s %s' $0) /mnt`
	must(t, s.laptop, "sh", "-ec", mount, addresses)
	eventually(t, time.Minute, "the volume is mounted", func() (bool, string) {
		o := run(t, s.laptop, "sh", "-c", "mountpoint /mnt && touch /mnt/first")
		return o.code == 0, o.stdout + o.stderr
	})
}

// unhealed returns what the servers have noted at their evictions since the last call.
func (s storageLab) unhealed(t *testing.T) (counts []string) {
	for _, n := range s.servers {
		counts = append(counts, strings.Fields(must(t, n, "sh", "-c", "cat /srv/unhealed; rm -f /srv/unhealed"))...)
	}
	return counts
}
