//go:build linux && e2e

package e2e

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/internal/etcd/database"
)

// largeStep is a script on an etcd host. Only run is measured.
type largeStep struct{ name, before, run string }

// largeSetup lets the first etcd host serve the database /root/seed.
const largeSetup = `
echo "$IDENTITY" >identity
hactl etcd init
systemctl stop hactl-etcd
restore seed --skip-hash-check
rm seed
systemctl start hactl-etcd
serves`

// largeFunctions are available in all scripts.
const largeFunctions = `
cd /root; umask 077; PKI=/etc/kubernetes/pki/etcd; PEER=https://$ADDRESS:2380
ctl() { etcdctl --cacert $PKI/ca.crt --cert $PKI/peer.crt --key $PKI/peer.key "$@"; }
serves() { timeout 600 sh -c 'until curl -fs 127.0.0.1:2381/readyz; do sleep 0.05; done'; }
empty() { systemctl stop hactl-etcd; rm -rf /var/lib/etcd/*; }
restore() {
	empty
	etcdutl snapshot restore "$@" --data-dir /var/lib/etcd \
		--name etcd-1 --initial-cluster etcd-1=$PEER --initial-advertise-peer-urls $PEER
}
sampled() {
	hactl "$@" >&2 &
	while grep -s RssAnon /proc/$!/status; do sleep 0.1; done
	wait $!
}
`

func largeSteps() []largeStep {
	return []largeStep{
		{"etcdctl-save", "", "ctl snapshot save plain"},
		{"save", "", "sampled etcd snapshot save /root/archive --recipient $RECIPIENT"},
		{"etcdutl-restore", "empty", "restore plain"},
		{"etcd-start", "rm plain", "systemctl start hactl-etcd; serves"},
		{"verify", "", "sampled etcd snapshot verify /root/archive --identity /root/identity"},
		{"restore", "empty; rm /etc/systemd/system/hactl-etcd.service", "sampled recover --snapshot /root/archive --identity /root/identity --yes"},
		{"defrag", "rm archive", "sampled etcd defrag --force --allow-outage"},
	}
}

// BenchmarkLargeDatabase measures the commands that move a whole database, beside etcd's own
// tools, with HACTL_KEYS keys (500,000, which is 2 GB) and with a tenth of them.
func BenchmarkLargeDatabase(b *testing.B) {
	keys, err := strconv.Atoi(cmp.Or(os.Getenv("HACTL_KEYS"), "500000"))
	if err != nil {
		b.Fatal("HACTL_KEYS: ", err)
	}
	for b.Loop() {
		small, large := measureLarge(b, keys/10), measureLarge(b, keys)
		for name, took := range large.seconds {
			b.ReportMetric(took/small.seconds[name], name+"-growth")
		}
		s := large.seconds
		b.ReportMetric(s["save"]/s["etcdctl-save"], "save/etcdctl")
		b.ReportMetric(s["verify"]/(s["etcdutl-restore"]+s["etcd-start"]), "verify/etcdutl+start")
		b.ReportMetric(float64(large.peak)*1024/1e6, "private-MB")
		b.ReportMetric(0, "ns/op")
	}
}

// largeRun is the measurement of one size.
type largeRun struct {
	b       *testing.B
	keys    int
	env     string
	seconds map[string]float64
	peak    int // kB
}

func measureLarge(b *testing.B, keys int) *largeRun {
	ctx, r := b.Context(), &largeRun{b: b, keys: keys, seconds: map[string]float64{}}
	//lint:ignore SA1019 Most users have this kind of key.
	identity, err := age.GenerateX25519Identity()
	r.check(err)
	lab, err := nodes.Up(ctx, nodes.Options{Name: "bench-large", EtcdHosts: 2})
	r.check(err)
	defer func() { r.check(lab.Down(context.WithoutCancel(ctx))) }()
	r.check(lab.InstallHactl(ctx, binary))
	first, second := lab.Node("etcd-1"), lab.Node("etcd-2")
	r.env = fmt.Sprintf("ADDRESS=%s SECOND=%s IDENTITY=%s RECIPIENT=%s", first.Address(), second.Address(), identity, identity.Recipient())
	for _, n := range lab.Nodes() {
		r.sh(n, `cd /etc/systemd/system; mkdir hactl-etcd.service.d
			printf '[Service]\nEnvironment=ETCD_QUOTA_BACKEND_BYTES=8000000000\n' >hactl-etcd.service.d/quota.conf`)
	}
	r.seed(first)
	r.sh(first, largeSetup)
	fmt.Printf("%d keys: %s", keys, r.sh(first, "du --si /var/lib/etcd/member/snap/db"))
	for _, step := range largeSteps() {
		r.measure(first, step)
	}
	files := r.sh(first, "hactl etcd credentials export --for-member etcd-2=$SECOND --directory /root/pki >&2; tar c pki")
	r.check(second.WriteFile(ctx, "/root/pki.tar", []byte(files), 0o600))
	r.measure(second, largeStep{"join", "mkdir -p /etc/kubernetes; tar xf pki.tar -C /etc/kubernetes", "sampled etcd join https://$ADDRESS:2379"})
	return r
}

func (r *largeRun) check(err error) {
	r.b.Helper()
	if err != nil {
		r.b.Fatal(err)
	}
}

// seed writes a database without an etcd, which would take many minutes. As in a real cluster,
// the keys are not written in their order. Each object takes one page.
func (r *largeRun) seed(n *nodes.Node) {
	db, err := database.NewScratch()
	r.check(err)
	defer db.Close()
	object := runtime.Unknown{TypeMeta: runtime.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"}, Raw: make([]byte, 3850)}
	rand.Read(object.Raw)
	value, err := object.Marshal()
	r.check(err)
	value = append([]byte("k8s\x00"), value...)
	r.check(database.Build(db, func(put database.Put) (int64, error) {
		for i := range int64(r.keys) {
			key := fmt.Appendf(nil, "/registry/configmaps/namespace-%03d/settings-%s", i%997, rand.Text())
			if err := put(&mvccpb.KeyValue{Key: key, Value: value, CreateRevision: i + 2, ModRevision: i + 2, Version: 1}, 0); err != nil {
				return 0, err
			}
		}
		return int64(r.keys) + 1, nil
	}))
	r.check(n.CopyTo(r.b.Context(), fmt.Sprintf("/proc/self/fd/%d", db.Fd()), "/root/seed", 0o600))
}

func (r *largeRun) sh(n *nodes.Node, script string) string {
	r.b.Helper()
	result, err := n.Run(r.b.Context(), "sh", "-ec", r.env+largeFunctions+script)
	r.check(err)
	return string(result.Stdout)
}

func (r *largeRun) measure(n *nodes.Node, step largeStep) {
	r.sh(n, step.before+"\nsync")
	began, peak := time.Now(), 0
	result, err := n.Run(r.b.Context(), "sh", "-ec", r.env+largeFunctions+step.run)
	r.check(err)
	r.seconds[step.name] = time.Since(began).Seconds()
	for line := range strings.Lines(string(result.Stdout)) {
		var now int
		if _, err := fmt.Sscanf(line, "RssAnon: %d kB", &now); err == nil {
			peak = max(peak, now)
		}
	}
	r.peak = max(r.peak, peak)
	// The log of a benchmark is cut after a few lines.
	fmt.Printf("%d keys: %-16s %6.1f s %4d MB\n", r.keys, step.name, r.seconds[step.name], peak*1024/1e6)
	if testing.Verbose() && peak > 0 {
		fmt.Printf("%s", result.Stderr)
	}
}
