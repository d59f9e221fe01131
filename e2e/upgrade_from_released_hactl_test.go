//go:build linux && e2e && soak

package e2e

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/internal/released"
	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/internal/testing/schematest"
)

// TestReleasedCluster creates and uses a cluster with each released hactl, and then
// replaces the binary with the current one.
func TestReleasedCluster(t *testing.T) {
	t.Parallel()
	for _, commit := range released.Commits() {
		t.Run(commit[:7], func(t *testing.T) { takeOverFrom(t, commit) })
	}
}

func takeOverFrom(t *testing.T, commit string) {
	program := buildReleased(t, commit)
	lab := start(t, nodes.Options{Name: "released", ControlPlanes: 1})
	if err := lab.InstallHactl(t.Context(), program); err != nil {
		t.Fatal(err)
	}
	n := lab.Node("cp-1")
	const passphrase = " --passphrase-file /etc/hactl/passphrase"
	must(t, n, "env", "-C", "/root", admin, "sh", "-exc", `
		test "$(hactl version -o short)" = released
		hactl init --kubernetes-version v1.37.1
		kubectl create configmap written-before
		hactl config print cluster | sed 's/^kind: KubeletConfiguration$/&\nmaxPods: 99/' > cluster.yaml
		hactl apply --config cluster.yaml --allow-outage --ignore-preflight-errors all
		hactl certs auto enable
		mkdir -p /etc/hactl
		(umask 077; echo 'the passphrase of the release' > /etc/hactl/passphrase)
		hactl etcd snapshot schedule enable`+passphrase+`
		hactl etcd snapshot save cluster.snapshot`+passphrase+`
		hactl certs export --file certs.age`+passphrase+`
		hactl diff`)

	if err := lab.InstallHactl(t.Context(), binary); err != nil {
		t.Fatal(err)
	}
	matchesSchema(t, n, "diff", "diff")
	must(t, n, "systemctl", "start", "hactl-certs.service")
	must(t, n, "systemctl", "start", "hactl-snapshots.service")
	for _, step := range [][2]string{
		{"certs-auto", "certs auto status"},
		{"apply", "node refresh --ignore-preflight-errors all"},
		{"services-update", "services update"},
		{"services-status", "services status"},
		{"certs-auto", "certs auto enable"},
		{"etcd-snapshot-schedule", "etcd snapshot schedule enable" + passphrase},
		{"diff", "diff"},
		{"certs-check-expiration", "certs check-expiration"},
		{"etcd-member-list", "etcd member list"},
		{"token-list", "token list"},
		{"certs-import", "certs import /root/certs.age --cert-dir /root/imported" + passphrase},
		{"etcd-snapshot-verify", "etcd snapshot verify /root/cluster.snapshot" + passphrase},
		{"reset", "reset --force"},
		{"recover-snapshot", "recover --yes --snapshot /root/cluster.snapshot" + passphrase},
	} {
		matchesSchema(t, n, step[0], step[1])
	}
	kubectl(t, n, "get", "configmap", "written-before")
	must(t, n, "cmp", "/root/imported/ca.key", "/etc/kubernetes/pki/ca.key")
	must(t, n, "grep", "-x", "maxPods: 99", "/var/lib/kubelet/config.yaml")
	// Without a pod network, the node needs attention.
	validateLines(t, "status", hactl(t, n, "status", "-o", "json").stdout)
}

// matchesSchema runs a command that must succeed, and validates its JSON output.
func matchesSchema(t *testing.T, n *nodes.Node, schema, command string) {
	t.Helper()
	o := hactl(t, n, strings.Fields(command+" -o json")...)
	if o.code != 0 {
		t.Errorf("hactl %s: exit code %d\n%s%s", command, o.code, o.stdout, o.stderr)
		return
	}
	validateLines(t, schema, o.stdout)
}

func validateLines(t *testing.T, schema, output string) {
	t.Helper()
	validLine := schematest.Validator(t, schematest.Read(t, "../docs/schemas/line.json"))
	validResult := schematest.Validator(t, schematest.Read(t, "../docs/schemas/results/"+schema+".json"))
	var last struct{ Result json.RawMessage }
	for line := range strings.Lines(output) {
		if err := errors.Join(validLine([]byte(line)), json.Unmarshal([]byte(line), &last)); err != nil {
			t.Errorf("%s: %v", line, err)
		}
	}
	if err := validResult(last.Result); err != nil {
		t.Errorf("%s: %v\n%s", schema, err, last.Result)
	}
}
