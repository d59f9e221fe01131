//go:build linux && e2e && soak

package e2e

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/internal/testing/mistaketest"
)

// editable is a file that people edit. Its program is a process, and works a script that asks it.
type editable struct{ file, program, works string }

const (
	manifestDir  = "/etc/kubernetes/manifests/"
	probe        = "curl -fskm 3 "
	kubeletWorks = probe + "http://127.0.0.1:10248/healthz && pgrep -ax kubelet | grep -e --kubeconfig= | grep -e --config="
	runtimeWorks = "ctr --timeout 3s --connect-timeout 2s plugins ls | grep -E 'grpc.v1 +cri .* ok'"
)

var ofEveryCluster = []editable{
	{manifestDir + "etcd.yaml", "etcd", probe + "http://127.0.0.1:2381/health"},
	{manifestDir + "kube-apiserver.yaml", "kube-apiserver", probe + "https://127.0.0.1:6443/readyz"},
	{manifestDir + "kube-controller-manager.yaml", "kube-controller", probe + "https://127.0.0.1:10257/healthz"},
	{manifestDir + "kube-scheduler.yaml", "kube-scheduler", probe + "https://127.0.0.1:10259/healthz"},
	{"/var/lib/kubelet/config.yaml", "kubelet", kubeletWorks},
	{"/var/lib/kubelet/kubeadm-flags.env", "kubelet", kubeletWorks},
	{"/etc/containerd/config.toml", "containerd", runtimeWorks},
}

// editTools has save FILE, which takes the new content from standard input, and flag COMPONENT FLAG.
const editTools = damageTools + `m=/etc/kubernetes/manifests
save() { cat >/root/edited; cat /root/edited >"$1"; }
flag() { sed "s|^    - $1\$|&\n    - $2|" $m/$1.yaml | save $m/$1.yaml; }
within() { timeout 150 sh -c "until $1; do sleep 1; done" >/dev/null 2>&1; }
`

// workingEdits are never adopted.
const workingEdits = `echo 'maxPods: 200' >>/var/lib/kubelet/config.yaml
sed -i 's/"$/ --node-labels=rack=4"/' /var/lib/kubelet/kubeadm-flags.env
printf '[metrics]\n  address = "127.0.0.1:1338"\n' >>/etc/containerd/config.toml
if systemctl -q is-active haproxy; then
	printf 'frontend statistics\n    mode http\n    bind 127.0.0.1:8404\n' >>/etc/haproxy/haproxy.cfg
	systemctl reload haproxy
fi
flag kube-scheduler --kube-api-qps=60
flag kube-controller-manager --terminated-pod-gc-threshold=99
flag etcd --quota-backend-bytes=3000000000
flag kube-apiserver --event-ttl=2h
systemctl stop kubelet
stop_pod '(etcd|kube-apiserver|kube-scheduler|kube-controller-manager)'
systemctl restart containerd kubelet
within '[ $(pgrep -fc "^(etcd|kube-).*(qps=60|threshold=99|bytes=3000|ttl=2h)") = 4 ]'
within 'curl -fsk https://127.0.0.1:6443/readyz'
`

// runningSettings prints what the processes run with, and the Secret as this node's API server reads it.
const runningSettings = `ps -ww -o args= -C etcd,kube-apiserver,kube-controller,kube-scheduler,kubelet,containerd | sort
ss -Hltnp | awk '/haproxy|:1338/ { print $4 }' | sort -u
own="kubectl --request-timeout 5s --server https://$(hostname):6443"
$own get --raw /api/v1/nodes/$(hostname)/proxy/configz
$own -n shop get secret database -o jsonpath={.data}
`

// save writes the file, restarts its program without the kubelet's delays, and reports whether it then works.
func (e editable) save(t *testing.T, n *nodes.Node, text string, patience int) bool {
	fatalIf(t, n.WriteFile(t.Context(), "/root/next", []byte(text), 0o600))
	stop, crashed := "", "false"
	start := "systemctl daemon-reload; systemctl reset-failed; timeout 20 systemctl restart " + e.program + "; sleep 2"
	component, isManifest := strings.CutPrefix(strings.TrimSuffix(e.file, ".yaml"), manifestDir)
	if isManifest {
		exited := "crictl ps -q --state exited --name '^" + component + "$'"
		// A kubelet starts no etcd while it waits for an API server without one.
		stop = "systemctl stop kubelet; stop_pod " + strings.Replace(component, "etcd", "'(etcd|kube-apiserver)'", 1)
		start, crashed = exited+" >exited; systemctl start kubelet", exited+" | grep -vxFf exited"
	}
	script := fmt.Sprintf("%s%s\ncat /root/next >%s\n%s\n"+`timeout %d sh -c "until $0; do $1 && exit 1; sleep 1; done"`,
		damageTools, stop, e.file, start, patience)
	return run(t, n, "sh", "-ec", script, e.works, crashed).code == 0
}

// breakIt draws mistakes until one keeps the program from working.
func (e editable) breakIt(t *testing.T, n *nodes.Node, random *rand.Rand, good string) mistaketest.Mistake {
	patience := 5
	if strings.HasPrefix(e.file, manifestDir) {
		patience = 35
	}
	for {
		mistake := mistaketest.Make(random, good)
		// Without this line, containerd takes 90 s to stop, and then works. Slow is not broken.
		const stopsAlone = "KillMode=process\n"
		if strings.Contains(good, stopsAlone) && !strings.Contains(mistake.Text, stopsAlone) {
			continue
		}
		if !e.save(t, n, mistake.Text, patience) {
			return mistake
		}
		t.Logf("harmless: %s", mistake)
	}
}

var namesALine = regexp.MustCompile(`line \d+`)

// makeMistakes breaks a control plane again and again, and judges each repair. HACTL_SEED chooses other mistakes.
func (l *repairLab) makeMistakes(t *testing.T, n *nodes.Node, files []editable, count int) {
	seed, _ := strconv.ParseUint(cmp.Or(os.Getenv("HACTL_SEED"), "1"), 10, 64)
	must(t, n, "sh", "-ec", editTools+workingEdits)
	var before string
	settled := func() (bool, string) {
		o := run(t, n, "sh", "-ec", damageTools+runningSettings)
		if before == "" && o.code == 0 {
			before = o.stdout
		}
		return o.code == 0 && o.stdout == before, o.stdout + o.stderr + "\ninstead of\n" + before
	}
	eventually(t, time.Minute, "the edited node", settled)
	var table []string
	var times []time.Duration
	for i := range count {
		if !isOwn(t, i) {
			continue
		}
		e := files[i%len(files)]
		passed := t.Run(fmt.Sprint(i+1), func(t *testing.T) {
			good := must(t, n, "cat", e.file) + "\n"
			mistake := e.breakIt(t, n, rand.New(rand.NewPCG(seed, uint64(count*100+i))), good)
			repair := l.try(t, "repair --yes")
			t.Log(mistake, "\n", repair.stdout)
			outcome := wasMended
			if repair.code != 0 {
				outcome = wasHandedOver
				unchanged := must(t, n, "cat", e.file) == strings.TrimSpace(mistake.Text)
				named := strings.Contains(repair.stdout, e.file) && namesALine.MatchString(repair.stdout)
				if !unchanged || !named || strings.Contains(repair.stdout, "fixed: ") {
					t.Errorf("the file is unchanged: %t; it is named with a line: %t", unchanged, named)
				}
				e.save(t, n, good, 90)
			} else {
				if must(t, n, "cat", e.file) == strings.TrimSpace(mistake.Text) || !strings.Contains(repair.stdout, e.file) {
					t.Error("it is called mended, but the mistake is still there, or its file is not named")
				}
				times = append(times, repair.took)
				if run(t, n, "sh", "-c", e.works).code != 0 {
					t.Error("it is called mended, but does not work")
				}
			}
			if t.Failed() {
				outcome = "FAILED"
				e.save(t, n, good, 90)
			}
			table = append(table, fmt.Sprintf("%2d  %-28s  %-72s  %-11s  %3.0f s", i+1, path.Base(e.file), mistake, outcome, repair.took.Seconds()))
			t.Log("row:", table[len(table)-1])
			eventually(t, 40*time.Second, "the former settings", settled)
		})
		if same, _ := settled(); !passed && !same {
			break
		}
	}
	t.Logf("\n%s\n%d of %d were mended", strings.Join(table, "\n"), len(times), len(table))
	if len(times) > 0 {
		slices.Sort(times)
		t.Logf("the median repair took %.0f s", times[len(times)/2].Seconds())
	}
	handedOver := leftToUsers.Add(int32(len(table) - len(times)))
	if handedOver > 3 {
		t.Errorf("%d mistakes on both clusters were not mended", handedOver)
	}
}

var leftToUsers atomic.Int32

func TestMistakes(t *testing.T) {
	t.Parallel()
	l := startRepairLab(t, startFleet(t, nodes.Options{Name: "mistakes", Bare: true, ControlPlanes: 3, Workers: 1}, "stacked"))
	l.makeMistakes(t, l.Node("cp-2"), append(slices.Clone(ofEveryCluster),
		editable{"/etc/systemd/system/kubelet.service.d/00-hactl.conf", "kubelet", kubeletWorks},
		editable{"/etc/systemd/system/containerd.service", "containerd", runtimeWorks},
		editable{"/etc/haproxy/haproxy.cfg", "haproxy", probe + "https://" + withBalancerPort("127.0.0.1") + "/readyz"},
	), 20)
}

// TestMistakesOnKubeadm begins without any record, on a single control plane whose Secrets were encrypted by hand.
func TestMistakesOnKubeadm(t *testing.T) {
	t.Parallel()
	f := startFleet(t, nodes.Options{Name: "mistakes-kubeadm", ControlPlanes: 1}, "single")
	installCrictl(t, f.Lab)
	cp := f.Node("cp-1")
	fatalIf(t, f.PodNetwork(t.Context(), podCIDR))
	must(t, cp, "kubeadm", "init", "--kubernetes-version", f.Versions().Kubernetes, "--pod-network-cidr", podCIDR,
		"--ignore-preflight-errors="+f.IgnoredChecks())
	must(t, cp, "sh", "-ec", editTools+`kubectl taint nodes --all node-role.kubernetes.io/control-plane-
		(umask 077; printf '%s\n' 'apiVersion: apiserver.config.k8s.io/v1' 'kind: EncryptionConfiguration' \
			"resources: [{resources: [secrets], providers: [{aescbc: {keys: [{name: a, secret: '$(head -c 32 /dev/urandom | base64)'}]}}, {identity: {}}]}]" \
			>$pki/secrets.yaml)
		flag kube-apiserver --encryption-provider-config=$pki/secrets.yaml
		within 'pgrep -f "^kube-apiserver.*secrets.yaml" && kubectl create namespace shop'
		kubectl -n shop create secret generic database --from-literal password=`+shopPassword)
	f.file = must(t, f.laptop, "hactl", "cluster", "import", cp.Address().String()) + "\n"
	(&repairLab{fleetLab: f}).makeMistakes(t, cp, append(slices.Clone(ofEveryCluster),
		editable{"/usr/lib/systemd/system/kubelet.service.d/10-kubeadm.conf", "kubelet", kubeletWorks},
	), 10)
}
