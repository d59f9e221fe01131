package node

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/reset"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/lb/holders"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
)

// others is the state of cp-2 and cp-3, on which the API depends while cp-1 is away. It is the test's own
// model, and shares nothing with the rule.
type others struct {
	endpoint string
	dead     []string
	// slow misses the first question to etcd, and cut says that the two members cannot reach each other.
	slow string
	cut  bool
	// split says that cp-1's member answers for another cluster.
	split bool
	// holders are those of the two whose kube-vip works.
	holders []string
}

const (
	usersBalancer = "10.0.0.5"
	ownAddress    = "10.0.0.11"
	otherAddress  = "10.0.0.12"
	kubeVIPs      = "10.0.0.100"
)

func drawOthers(seed uint64) *others {
	random := rand.New(rand.NewPCG(seed, 0))
	name := func() string { return []string{"cp-2", "cp-3"}[random.IntN(2)] }
	o := &others{endpoint: []string{usersBalancer, ownAddress, otherAddress, kubeVIPs}[seed%4]}
	switch seed / 4 % 6 {
	case 1:
		o.dead = []string{name()}
	case 2:
		o.slow = name()
	case 3:
		o.dead, o.slow = []string{"cp-3"}, "cp-2"
	case 4:
		o.cut = true
	case 5:
		o.split = true
	}
	if random.IntN(2) == 0 {
		o.holders = []string{name()}
	}
	return o
}

// survive reports whether the API works without cp-1, whose member pauses or leaves: both need the other two.
func (o *others) survive() bool {
	hasHolder := o.endpoint != ownAddress && (o.endpoint != kubeVIPs || len(o.holders) > 0)
	return len(o.dead) == 0 && !o.cut && !o.split && hasHolder
}

var (
	bringBack = regexp.MustCompile(`^bring (?:back )?(cp-\d)`)
	mendVIP   = regexp.MustCompile(`^first bring back what serves it on (cp-\d)`)
)

// follow does what a fix says, and reports whether that has changed anything.
func (o *others) follow(fix string) bool {
	before := fmt.Sprint(*o)
	if m := bringBack.FindStringSubmatch(fix); m != nil {
		o.dead = slices.DeleteFunc(o.dead, func(name string) bool { return name == m[1] })
	}
	if m := mendVIP.FindStringSubmatch(fix); m != nil {
		o.holders = append(o.holders, m[1])
	}
	o.cut = o.cut && !strings.Contains(fix, "2380, between cp-2 and cp-3")
	return fmt.Sprint(*o) != before
}

// slowEtcd lets a member miss the first question of each connection.
type slowEtcd struct {
	*etcdtest.Memory
	slow  string
	split bool
}

func (e *slowEtcd) Health(ctx context.Context) (etcd.Report, error) {
	if e.split {
		return etcd.Report{}, etcd.ErrClusters
	}
	r, err := e.Memory.Health(ctx)
	for i, m := range r.Members {
		if m.Name == e.slow {
			time.Sleep(2 * time.Second)
			r.Members[i] = etcd.MemberHealth{Member: m.Member, Err: etcd.ErrUnreachable}
			e.slow = ""
		}
	}
	return r, err
}

func (o *others) install(w *rebootable) {
	// Without data, a member that has founded its cluster counts as one that has never run.
	const manifest = config.ManifestsDir + "/etcd.yaml"
	w.File(manifest, strings.Replace(string(w.Read(manifest)), "--initial-cluster=", "--initial-cluster=cp-2=https://10.0.0.12:2380,", 1), 0o600)
	for _, name := range o.dead {
		w.Burn(int(name[3] - '0'))
	}
	if o.cut {
		must(w.T, w.Etcd.Cut("cp-2", "cp-3"))
	}
	w.app.DialEtcd = func(context.Context, host.Files, string, []string) (etcd.Cluster, func() error, error) {
		return &slowEtcd{w.Etcd, o.slow, o.split}, func() error { return nil }, nil
	}
	w.app.DialAPI = func(host.Files, string, []string) kube.API { return w.API }
	w.app.DialTCP = func(context.Context, string, string) (net.Conn, error) { return nil, apptest.RefusedDial() }
	w.app.Resolve = func(context.Context, string) ([]netip.Addr, error) {
		return []netip.Addr{netip.MustParseAddr(o.endpoint)}, nil
	}
	var pods corev1.PodList
	for _, node := range []string{"cp-1", "cp-2", "cp-3"} {
		if o.endpoint == kubeVIPs {
			pods.Items = append(pods.Items, kubeVIPPod(node, node == "cp-1" || slices.Contains(o.holders, node)))
		}
	}
	w.API.HandleRaw(holders.PodsPath, func() ([]byte, error) { return json.Marshal(pods) })
}

func kubeVIPPod(node string, works bool) corev1.Pod {
	pod := corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "kube-vip-" + node}}
	pod.Spec.NodeName = node
	pod.Spec.Containers = []corev1.Container{{
		Name: "kube-vip", Image: "example.com/kube-vip:v1", Args: []string{"manager"},
		Env: []corev1.EnvVar{{Name: "cp_enable", Value: "true"}, {Name: "address", Value: kubeVIPs}},
	}}
	state := corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ErrImagePull"}}
	if works {
		state = corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
	}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "kube-vip", State: state}}
	return pod
}

// stoppers are the commands that take cp-1 away, by the flag that accepts an outage.
var stoppers = map[string]func(w *rebootable, accept bool) error{
	"--allow-outage": func(w *rebootable, accept bool) error {
		_, err := Reboot(w.T.Context(), w.app, RebootInput{SkipDrain: true, AllowOutage: accept}, apptest.Silent)
		return err
	},
	"--force": func(w *rebootable, accept bool) error {
		in := reset.Input{Config: &config.Reset{Force: accept}, Ask: func(context.Context, string) (bool, error) { return true, nil }}
		_, err := reset.Reset(w.T.Context(), w.app, in, func(string) {}, apptest.Silent)
		return err
	},
}

// stop runs a command on a new cp-1, and returns the fixes of its refusal.
func (o *others) stop(t *testing.T, flag string) (fixes []string) {
	withRebootable(t, func(t *testing.T, w *rebootable) {
		o.install(w)
		err := stoppers[flag](w, false)
		if o.survive() {
			if err != nil {
				t.Fatalf("%+v: a safe command fails: %s", *o, app.Explain(err))
			}
			return
		}
		refused(t, err, faults.CodeUnsafe, "")
		fixes = app.Explain(err).Fix.Texts()
		kubelet, _ := w.Host.Services().Status(t.Context(), config.KubeletUnit)
		members, _ := w.Etcd.Members(t.Context())
		if !kubelet.Active || len(members) != 3 || !nodefiles.Any(t.Context(), w.Host, nodefiles.Conf("admin.conf")) {
			t.Errorf("%+v: the refusal has changed something", *o)
		}
		if !strings.Contains(strings.Join(fixes, "\n"), flag) {
			t.Errorf("%+v: the refusal does not name %s: %q", *o, flag, fixes)
		}
		if err := stoppers[flag](w, true); err != nil {
			t.Errorf("%+v: with %s: %s", *o, flag, app.Explain(err))
		}
	})
	return fixes
}

func TestNoNodeCommandStopsAnAPIThatWorks(t *testing.T) {
	for seed := range uint64(24) {
		for flag := range stoppers {
			t.Run(fmt.Sprint(seed, flag), func(t *testing.T) {
				t.Parallel()
				o := drawOthers(seed)
				for slices.ContainsFunc(o.stop(t, flag), o.follow) {
				}
				if !o.survive() && !o.split && o.endpoint != ownAddress {
					t.Errorf("%+v: the fixes lead nowhere", *o)
				}
			})
		}
	}
}

func TestSilentEtcdKeepsAMemberThatServes(t *testing.T) {
	withRebootable(t, func(t *testing.T, w *rebootable) {
		w.Etcd.Intercept(func(etcdtest.Method) error { return etcd.ErrUnreachable })
		refused(t, w.reboot(""), faults.CodeUnsafe, "")
		w.expect(serviceState{})
	})
}
