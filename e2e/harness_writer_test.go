//go:build linux && e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

// limitGap is how long the cluster may accept no writes while control planes join,
// leave and fail.
const limitGap = 3 * time.Second

// writer continuously writes to the cluster through the load balancer, and measures
// the longest time without an answer.
type writer struct {
	t    *testing.T
	n    *nodes.Node
	wait func() string
}

// stopWrites is the file that stops a writer.
const stopWrites = "/run/stop-writes"

// What a writer writes: a number to one ConfigMap, or new ConfigMaps. The names of those that were
// acknowledged are in acknowledgedWrites.
const (
	oneObject  = `write() { api -X PATCH -H 'Content-Type: application/merge-patch+json' -d "{\"data\":{\"n\":\"$n\"}}" https://$1/api/v1/namespaces/default/configmaps/writes; }`
	newObjects = `i=0; run=$(date +%s)
write() { i=$((i+1)); api -H 'Content-Type: application/json' -d "{\"metadata\":{\"name\":\"w-$run-$i\"}}" https://$1/api/v1/namespaces/default/configmaps && echo w-$run-$i >>` + acknowledgedWrites + `; }`
	acknowledgedWrites = "/run/acknowledged-writes"
)

// writeLimit is how many seconds a script waits for one write. On a saturated machine, the TLS
// handshake alone can take more than the benchmarks' one second.
func writeLimit() string {
	if budget.Strict() {
		return "1"
	}
	return "5"
}

// writerScript writes until stopWrites exists. Each write uses a new connection. It
// prints the number of answered writes, the longest time between two of them in
// milliseconds, and when that ended.
const writerScript = `umask 077; cd /run; limit=$2
api() { curl -sf -m "$limit" --cacert /etc/kubernetes/pki/ca.crt --cert writer.crt --key writer.key "$@" >/dev/null; }
sed -n 's/.*client-certificate-data: //p' /etc/kubernetes/admin.conf | base64 -d >writer.crt
sed -n 's/.*client-key-data: //p' /etc/kubernetes/admin.conf | base64 -d >writer.key
last=$(date +%s%3N); max=0; n=0; at=-
answered() {
  now=$(date +%s%3N); gap=$((now-last)); last=$now
  if [ $gap -gt $max ]; then max=$gap; at=$(date +%T); fi
}
while [ ! -e ` + stopWrites + ` ]; do
  if write "$1"; then answered; n=$((n+1)); fi
  sleep 0.05
done
answered
echo "$n $max $at"`

// startWriter starts a writer on a control plane.
func startWriter(t *testing.T, n *nodes.Node, endpoint string) *writer {
	t.Helper()
	return startWriterOf(t, n, endpoint, oneObject)
}

// startWriterOf is startWriter for oneObject or newObjects.
func startWriterOf(t *testing.T, n *nodes.Node, endpoint, what string) *writer {
	t.Helper()
	// The load balancer needs a moment to notice the new API server.
	eventually(t, 10*time.Second, "a write through the load balancer", func() (bool, string) {
		o := run(t, n, "env", admin, "kubectl", "create", "configmap", "writes", "--from-literal=n=0")
		return o.code == 0 || strings.Contains(o.stderr, "already exists"), o.stderr
	})
	must(t, n, "rm", "-f", stopWrites)
	must(t, n, "truncate", "--size=0", acknowledgedWrites)
	c, err := n.Command(t.Context(), "sh", "-c", what+"\n"+writerScript, "sh", endpoint, writeLimit())
	if err != nil {
		t.Fatal(err)
	}
	out := &strings.Builder{}
	c.Stdout = out
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	return &writer{t: t, n: n, wait: func() string {
		must(t, n, "touch", stopWrites)
		if err := c.Wait(); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}}
}

// stop stops the writer. It fails the test if writes have not resumed, were too few, or had
// too long a gap.
func (w *writer) stop() {
	w.t.Helper()
	waitEndpoint(w.t, w.n)
	limit := budget.Time(limitGap)
	if n, gap, at := w.result(); n < 10 || gap > limit {
		w.t.Errorf("%d writes with a gap of %s at %s, want at least 10 and no gap over %s", n, gap, at, limit)
	}
}

// result stops the writer. It returns the number of writes, the longest gap and when it ended.
func (w *writer) result() (n int, gap time.Duration, at string) {
	w.t.Helper()
	var ms int
	text := w.wait()
	if _, err := fmt.Sscan(text, &n, &ms, &at); err != nil {
		w.t.Fatalf("%v in %q", err, text)
	}
	w.t.Logf("%d writes, the longest gap was %d ms and ended at %s", n, ms, at)
	return n, time.Duration(ms) * time.Millisecond, at
}
