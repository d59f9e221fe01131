//go:build linux && e2e

package e2e

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/internal/testing/lifetest"
)

// isWell checks what must hold after every step.
func (l *lifeLab) isWell(t *testing.T) {
	began := time.Now()
	l.runsApplication(t)
	l.connect(t)
	if l.ledger.Acknowledged() > 0 {
		writes, err := l.ledger.Verify(t.Context(), l.clients)
		if t.Logf("%d acknowledged writes", writes); err != nil {
			t.Error(err)
		}
	}
	l.hasUpkeep(t)
	l.matchesFile(t)
	l.hasNoLastingToken(t)
	for _, args := range []string{"plan --exit-code", "status", "check"} {
		if o := run(t, l.laptop, "sh", "-c", l.commandLine(t, args)); o.code != 0 {
			t.Errorf("hactl cluster %s: exit code %d\n%s%s", args, o.code, o.stdout, o.stderr)
		}
	}
	t.Logf("the checks took %.0f s", time.Since(began).Seconds())
}

func (l *lifeLab) runsApplication(t *testing.T) {
	t.Helper()
	kubectl(t, l.plane(), "rollout", "status", "deployment/web", "statefulset/db", "--timeout=1m")
	prints(t, l.Node(lifetest.VolumeHost), "cat /proc/$(pgrep -x echo | while read p; do test -e /proc/$p/root/data && echo $p; done)/root/data/data", "orders")
}

// upkeepScript starts the service of each timer, and prints the active timers. Then it prints the
// certificates that no key on the host can renew.
const upkeepScript = `for timer in $(systemctl list-units --plain --no-legend --state active 'hactl-*.timer' | cut -d' ' -f1); do
	systemctl start ${timer%.timer}.service || journalctl --no-pager -n 20 -u ${timer%.timer}.service
	echo $timer
done
cd /etc/kubernetes/pki
for certificate in $(find . -name '*.crt' ! -name '*ca.crt'); do
	for key in $(find . -name '*ca.key'); do
		openssl verify -partial_chain -CAfile ${key%.key}.crt $certificate >/dev/null 2>&1 && continue 2
	done
	echo $certificate
done`

func (l *lifeLab) hasUpkeep(t *testing.T) {
	each(t, l.hosts(lifetest.ControlPlane, lifetest.Worker, lifetest.Etcd), func(n *nodes.Node) error {
		want := "hactl-certs.timer\n"
		if n.Role() != nodes.Worker {
			want += "hactl-snapshots.timer\n"
		}
		r, err := n.Run(t.Context(), "sh", "-c", upkeepScript)
		if err == nil && string(r.Stdout) != want {
			err = fmt.Errorf("%s must have only working timers, and certificates that it can renew:\n%s", n.Name(), r.Stdout)
		}
		return err
	})
}

// matchesFile checks that the cluster is what the file says, without asking hactl.
func (l *lifeLab) matchesFile(t *testing.T) {
	c := l.now
	var want []string
	for _, name := range slices.Sorted(slices.Values(c.Named(lifetest.ControlPlane, lifetest.Worker))) {
		want = append(want, name, l.site.Kubernetes[c.Upgrades], l.site.Containerd[c.Software%2])
		prints(t, l.Node(name), "cat /proc/sys/net/core/somaxconn", c.Backlog())
	}
	const versions = `kubectl get nodes -o jsonpath='{range .items[*]}{.metadata.name} {.spec.unschedulable}
		{.status.nodeInfo.kubeletVersion} {.status.nodeInfo.containerRuntimeVersion} {end}' | sed -E 's|containerd://v?|v|g'`
	eventually(t, 10*time.Second, "the Nodes to be "+strings.Join(want, " "), func() (bool, string) {
		got := must(t, l.plane(), "env", admin, "sh", "-c", versions)
		return slices.Equal(strings.Fields(got), want), got
	})
	prints(t, l.plane(), "kubectl -n demo get secret demo -o jsonpath='{.data.password}'", base64.StdEncoding.EncodeToString([]byte(c.Password())))
	prints(t, l.Node(lifetest.VolumeHost), "grep server: /etc/kubernetes/kubelet.conf", "server: https://"+l.site.Endpoint(c))
}

// hasNoLastingToken checks that no command has left a token with which a machine could join later.
func (l *lifeLab) hasNoLastingToken(t *testing.T) {
	const ends = `go-template={{range .items}}{{if index .data "usage-bootstrap-authentication"}}{{.data.expiration | base64decode}} {{end}}{{end}}`
	listed := kubectl(t, l.plane(), "-n", "kube-system", "get", "secrets", "--field-selector", "type=bootstrap.kubernetes.io/token", "-o", ends)
	for text := range strings.FieldsSeq(listed) {
		if end, err := time.Parse(time.RFC3339, text); err != nil || time.Until(end) > 10*time.Minute {
			t.Errorf("a token lasts until %s", text)
		}
	}
}
