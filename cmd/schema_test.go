package cmd

import (
	"encoding/json"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/app/certs/autorenew"
	"github.com/hactl/hactl/app/check"
	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/datastore"
	"github.com/hactl/hactl/app/encryption"
	"github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/app/lb"
	"github.com/hactl/hactl/app/node"
	"github.com/hactl/hactl/app/recover"
	"github.com/hactl/hactl/app/repair"
	"github.com/hactl/hactl/app/reset"
	"github.com/hactl/hactl/app/status"
	"github.com/hactl/hactl/app/token"
	"github.com/hactl/hactl/app/upgrade"
	"github.com/hactl/hactl/cmd/cli"
	clustercmd "github.com/hactl/hactl/cmd/cluster"
	"github.com/hactl/hactl/internal/testing/goldentest"
	"github.com/hactl/hactl/internal/testing/schematest"
)

const resultSchemas = "../docs/schemas/results/"

// resultKind is a schema and the commands whose results have it.
type resultKind struct {
	name   string
	schema *schematest.Schema // nil if the command's own package generates it
	// commands include their subcommands, unless these are listed themselves.
	commands string
}

var resultKinds = sync.OnceValue(func() []resultKind {
	return []resultKind{
		{"addon-manifest", schematest.Result(bootstrap.AddonManifest), "init phase addon coredns, init phase addon kube-proxy"},
		{"apply", schematest.Result(upgrade.Apply), "apply, endpoint set, node refresh"},
		{"certs-auto", schematest.Result(autorenew.Status), "certs auto"},
		{"certs-certificate-key", single("certificateKey"), "certs certificate-key"},
		{"certs-check-expiration", schematest.Result(certs.Expiration), "certs check-expiration"},
		{"certs-export", schematest.Result(certs.Export), "certs export"},
		{"certs-generate-csr", schematest.Result(certs.SigningRequests), "certs generate-csr"},
		{"certs-import", schematest.Result(certs.Import), "certs import"},
		{"certs-renew", schematest.Result(certs.Renew), "certs renew, certs restore"},
		{"certs-renew-ca", schematest.Result(certs.RenewCA), "certs renew ca, certs renew etcd-ca, certs renew front-proxy-ca"},
		{"certs-rotate-ca", schematest.Result(certs.RotateCA), "certs rotate-ca, cluster rotate-ca"},
		{"certs-verify", schematest.Result(certs.Verify), "certs verify"},
		{"check", schematest.Result(check.Check), "check, cluster check"},
		{"check-finish", single("removed"), "check finish"},
		{"check-pod-network", single("podNetwork"), "check pod-network"},
		{"check-probe", schematest.Result(check.Probe), "check probe"},
		{"check-start", schematest.Result(check.Start), "check start"},
		{"cluster-import", schematest.Result(cluster.Import), "cluster import, cluster new"},
		{"cluster-kubeconfig-merge", schematest.Result(cluster.MergeKubeconfig), "cluster kubeconfig"},
		{"cluster-plan", schematest.Result(cluster.Plan), "cluster plan, cluster apply, cluster renew, cluster reboot, cluster recover, cluster reset, " +
			"cluster rotate-ca, cluster encryption"},
		{"cluster-encryption-status", schematest.Result(cluster.EncryptionStatus), "cluster encryption status"},
		{"cluster-diff", schematest.Result(cluster.Diff), "cluster diff"},
		{"cluster-logs", schematest.Output[clustercmd.Log](), "cluster logs"},
		{"cluster-ssh", schematest.Output[clustercmd.Streamed](), "cluster ssh"},
		{"cluster-snapshot-list", schematest.Result(cluster.ListSnapshots), "cluster snapshot list"},
		{"cluster-snapshot-save", schematest.Result(cluster.SaveSnapshot), "cluster snapshot save, cluster snapshot fetch"},
		{"cluster-snapshot-verify", schematest.Result(cluster.VerifySnapshot), "cluster snapshot verify"},
		{"cluster-repair", schematest.Result(cluster.Repair), "cluster repair"},
		{"cluster-status", schematest.Result(cluster.Status), "cluster status"},
		{"cluster-bundle", schematest.Result(cluster.Bundle), "cluster bundle"},
		{"cluster-export-ansible", schematest.Result(cluster.ExportAnsible), "cluster export ansible"},
		{"cluster-export-cloud-init", single("userData"), "cluster export cloud-init"},
		{"cluster-support", schematest.Result(cluster.Support), "cluster support"},
		{"completion", single("script"), "completion"},
		{"config-images", nil, "config images"},
		{"config-migrate", nil, "config migrate"},
		{"config-print", single("config"), "config print"},
		{"config-validate", nil, "config validate"},
		{"config-view", nil, "config view"},
		{"datastore-load", schematest.Result(datastore.Load), "datastore load"},
		{"datastore-migrate", schematest.Result(datastore.Migrate), "datastore migrate"},
		{"diff", schematest.Result(upgrade.Diff), "diff"},
		{"encryption", schematest.Result(encryption.Change), "encryption enable, encryption rotate, encryption disable"},
		{"encryption-status", schematest.Result(encryption.Status), "encryption status"},
		{"etcd-credentials-export", schematest.Result(etcd.Export), "etcd credentials export"},
		{"etcd-credentials-import", schematest.Result(etcd.Import), "etcd credentials import"},
		{"etcd-init", schematest.Result(etcd.Init), "etcd init, etcd join"},
		{"etcd-maintenance", schematest.Result(etcd.Defrag), "etcd defrag, etcd compact, etcd alarm disarm, etcd member move-leader"},
		{"etcd-member-list", schematest.Result(etcd.Members), "etcd member list, etcd alarm list"},
		{"etcd-member-replace", schematest.Result(etcd.Replace), "etcd member replace"},
		{"etcd-move", schematest.Result(etcd.MoveIn), "etcd move check, etcd move in, etcd move out"},
		{"etcd-remove", schematest.Result(etcd.Remove), "etcd remove"},
		{"etcd-inventory", schematest.Result(etcd.Inventory), "etcd inventory"},
		{"etcd-snapshot-copy", schematest.Result(etcd.SnapshotCopy), "etcd snapshot copy"},
		{"etcd-snapshot-delete", schematest.Result(etcd.SnapshotRemove), "etcd snapshot delete, etcd snapshot prune"},
		{"etcd-snapshot-get", schematest.Result(etcd.SnapshotGet), "etcd snapshot get, cluster snapshot get"},
		{"etcd-snapshot-inspect", schematest.Result(etcd.SnapshotInspect), "etcd snapshot inspect"},
		{"etcd-snapshot-list", schematest.Result(etcd.SnapshotList), "etcd snapshot list"},
		{"etcd-snapshot-save", schematest.Result(etcd.SnapshotSave), "etcd snapshot save, datastore dump"},
		{"etcd-snapshot-schedule", schematest.Result(etcd.SnapshotSchedule), "etcd snapshot schedule"},
		{"etcd-snapshot-verify", schematest.Result(etcd.SnapshotVerify), "etcd snapshot verify"},
		{"etcd-status", schematest.Result(etcd.Status), "etcd status"},
		{"etcd-upgrade", schematest.Result(etcd.Upgrade), "etcd upgrade"},
		{"init", schematest.Result(bootstrap.Init), "init, init phase addon coredns, init phase addon kube-proxy"},
		{"join", schematest.Result(bootstrap.Join), "join"},
		{"kubeconfig-user", single("kubeconfig"), "kubeconfig user, cluster kubeconfig"},
		{"lb-agent", schematest.Result(lb.Agent), "lb agent"},
		{"lb-check", schematest.Result(lb.Check), "lb check"},
		{"lb-install", schematest.Result(lb.Install), "lb install"},
		{"lb-render", schematest.Result(lb.Render), "lb render"},
		{"lb-sync", schematest.Result(lb.Sync), "lb sync, lb agent run, node approve"},
		{"node-chart", schematest.Result(node.Chart), "node chart"},
		{"node-configure", schematest.Result(node.Configure), "node configure"},
		{"node-network-policies", schematest.Result(bootstrap.SwitchPolicies), "node network-policies"},
		{"node-update", schematest.Result(node.Update), "node update"},
		{"node-facts", schematest.Result(node.Facts), "node facts"},
		{"node-maintenance", schematest.Result(node.Drain), "node adopt-kubelet, node await-workloads, node drain, node hold, node reboot, node reload, node resume, node stop"},
		{"node-drain-dry-run", schematest.Result(node.ForecastDrain), "node drain --dry-run"},
		{"node-try-network", schematest.Result(check.TryNetwork), "node try-network"},
		{"node-support", schematest.Result(node.Support), "node support"},
		{"node-prepare", schematest.Result(bootstrap.PrepareNode), "node prepare"},
		{"node-prepare-files", schematest.Result(bootstrap.ListReleaseFiles), "node prepare"},
		{"node-changes", schematest.Result(repair.Changes), "node changes"},
		{"node-remember", schematest.Result(repair.Remember), "node remember"},
		{"node-repair", schematest.Result(repair.Repair), "node repair"},
		{"node-remove", schematest.Result(node.Remove), "node remove"},
		{"node-set-address", schematest.Result(node.SetAddress), "node set-address"},
		{"node-wipe", schematest.Result(node.Wipe), "node wipe"},
		{"phase-list", schematest.Output[cli.PhaseTree](), "phase list"},
		{"recover", schematest.Result(recover.Recover), "recover"},
		{"recover-etcd-host", schematest.Output[recover.RestoredHostResult](), "recover"},
		{"recover-rehearsal", schematest.Result(recover.Rehearse), "recover"},
		{"recover-snapshot", schematest.Output[recover.RestoreResult](), "recover"},
		{"reset", schematest.Result(reset.Reset), "reset"},
		{"services-status", schematest.Result(node.ServicesStatus), "services status"},
		{"services-update", schematest.Result(node.ServicesUpdate), "services update, services follow"},
		{"status", schematest.Result(status.Status), "status"},
		{"token-create", schematest.Result(token.Create), "token create"},
		{"token-delete", schematest.Result(token.Delete), "token delete"},
		{"token-generate", single("token"), "token generate"},
		{"token-generate-shared", single("sharedSecret"), "token generate"},
		{"token-list", schematest.Result(token.List), "token list"},
		{"token-rotate", schematest.Result(token.RotateShared), "token rotate"},
		{"token-show", schematest.Result(token.ShowShared), "token show"},
		{"token-show-worker", single("workerSecret"), "token show"},
		{"upgrade", schematest.Result(upgrade.Upgrade), "upgrade apply, upgrade node, upgrade diff, upgrade etcd, upgrade finish"},
		{"upgrade-plan", schematest.Result(upgrade.UpgradePlan), "upgrade plan"},
		{"upgrade-rollback", schematest.Result(upgrade.Rollback), "upgrade rollback"},
		{"version", schematest.Output[versions](), "version"},
	}
})

// single returns the schema of a cli.Single.
func single(field string) *schematest.Schema {
	return &schematest.Schema{
		Type: "object", Required: []string{field},
		Properties: map[string]*schematest.Schema{field: {Type: "string"}},
	}
}

// schemasOf returns the names of the schemas that the result of a command can have.
func schemasOf(c *cobra.Command) (names []string) {
	if !c.HasParent() {
		return nil
	}
	path := strings.TrimPrefix(c.CommandPath(), "hactl ")
	if strings.HasSuffix(path, " phase list") {
		path = "phase list"
	}
	for _, k := range resultKinds() {
		if slices.Contains(strings.Split(k.commands, ", "), path) {
			names = append(names, k.name)
		}
	}
	if names == nil {
		return schemasOf(c.Parent())
	}
	return names
}

func TestSchemaOfResults(t *testing.T) {
	var files []string
	for _, k := range resultKinds() {
		file := resultSchemas + k.name + ".json"
		files = append(files, file)
		if k.schema != nil {
			goldentest.Check(t, "../"+file, schematest.Encode(t, "hactl result: "+k.name, k.schema))
		}
	}
	for _, file := range sources(t, resultSchemas+"*") {
		if !slices.Contains(files, file) {
			t.Errorf("%s belongs to no command", file)
		}
	}
	commands(newCommand(&cli.Program{}), func(c *cobra.Command) {
		if c.Annotations["group"] == "" && schemasOf(c) == nil {
			t.Errorf("%s has no schema: add it to resultKinds, and run make golden", c.CommandPath())
		}
	})
}

// A cli.Single is a map, so the name of its field is not part of a type.
func TestSchemaOfSingles(t *testing.T) {
	literal := regexp.MustCompile(`cli\.(?:Single|Credential)\{"(\w+)"`)
	for _, file := range slices.Concat(sources(t, "*.go"), sources(t, "*/*.go")) {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range literal.FindAllStringSubmatch(string(data), -1) {
			describes := func(k resultKind) bool { return k.schema != nil && slices.Equal(k.schema.Required, m[1:]) }
			if !slices.ContainsFunc(resultKinds(), describes) {
				t.Errorf("%s: no schema has the field %q", file, m[1])
			}
		}
	}
}

func TestSchemaMatchesOutput(t *testing.T) {
	for _, command := range []string{
		"version", "completion bash", "token generate", "certs certificate-key", "join phase list",
		"config view", "config print reset-defaults", "config images list --kubernetes-version v1.37.1",
		"etcd snapshot list --directory " + t.TempDir(),
	} {
		args := strings.Fields(command + " -o json")
		c, _, err := newCommand(&cli.Program{}).Find(args)
		if err != nil {
			t.Fatal(err)
		}
		var last struct{ Result json.RawMessage }
		for line := range strings.Lines(output(t, args...)) {
			if err := json.Unmarshal([]byte(line), &last); err != nil {
				t.Fatal(err)
			}
		}
		schema := schematest.Read(t, resultSchemas+schemasOf(c)[0]+".json")
		if err := schematest.Validator(t, schema)(last.Result); err != nil {
			t.Errorf("%s: %v", command, err)
		}
	}
}
