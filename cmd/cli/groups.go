package cli

import (
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// group is a heading of the help, and the names below it, separated by spaces.
type group struct{ title, names string }

// commandGroups has, by the path of their parent, the commands in the order of the
// help. Those in no group follow as "Other commands".
var commandGroups = map[string][]group{
	"hactl": {
		{"A whole cluster, from your own machine", "cluster"},
		{"Create a cluster, node by node", "init join reset token config lb"},
		{"Inspect", "status check diff services"},
		{"Change", "upgrade apply endpoint node datastore"},
		{"Certificates and keys", "certs kubeconfig encryption"},
		{"Back up and repair", "etcd recover"},
	},
	"hactl cluster": {
		{"Create, change and upgrade", "new plan apply import bundle export"},
		{"Use and inspect", "kubeconfig status check diff logs ssh support"},
		{"Certificates and keys", "renew rotate-ca encryption"},
		{"Back up, reboot, repair and destroy", "snapshot reboot repair recover reset"},
	},
	"hactl certs": {
		{"Renew and replace", "check-expiration renew auto restore rotate-ca"},
		{"Copy and issue", "export import verify certificate-key generate-csr"},
	},
	"hactl etcd": {
		{"Back up and maintain any etcd", "status snapshot member defrag compact alarm move"},
		{"Run etcd on dedicated hosts", "init join upgrade remove credentials"},
	},
	"hactl node": {
		{"Set up and change", "prepare update adopt-kubelet refresh reload"},
		{"Maintain and repair", "repair remember drain reboot stop resume set-address remove"},
		{"Inspect", "facts changes support"},
		{"Run by hactl cluster or systemd", "approve await-workloads configure chart hold try-network wipe"},
	},
}

// flagGroups has patterns of flag names. Flags in no group come first, as "Flags".
var flagGroups = []group{
	{"This node", "node-name with-node-id apiserver-advertise-address apiserver-bind-port cri-socket cert-dir kubeconfig patches"},
	{"The cluster", "kubernetes-version image-repository feature-gates profile secrets-encryption renew-certs pod-network* *network-policies flannel-version kube-router-version service-* apiserver-cert-extra-sans *-extra-args"},
	{"Endpoint and load balancing", "control-plane-endpoint api-balancer virtual-* balancer interface priority router-id state unicast"},
	{"Datastore", "datastore* etcd-endpoints etcd-*file allow-existing-etcd-data"},
	{"Joining", "token* discovery-* tls-bootstrap-token *shared-secret* upload-certs certificate-key* allow-dir skip-*-print"},
	{"Software and firewall", "prepare software open-firewall open-port route-to-pods-from mirror registry-mirror checksum-file bundle"},
	{"Kubelets and draining", "kubelet replace-kubelet adopt-kubelets drain* allow-disruption evict-unmanaged except"},
	{"Encryption of snapshots", "recipient* identity passphrase-file plain no-snapshot"},
	{"S3 storage", "s3-*"},
	{"SSH", "accept-new-host-keys sudo-password-file node-binary"},
	{"Checks and phases", "ignore-preflight-errors skip-check skip-phases"},
	{"Accepted for kubeadm's sake", "allow-experimental-upgrades allow-release-candidate-upgrades"},
}

// fewFlags is the most flags that are easy to read as one list.
const fewFlags = 10

// list is a part of the help.
type list struct {
	title string
	rows  []row
}

// commandLists returns the commands below c in their groups.
func commandLists(c *cobra.Command) []list {
	left := slices.DeleteFunc(slices.Clone(c.Commands()), func(sub *cobra.Command) bool { return !sub.IsAvailableCommand() })
	var lists []list
	rest := list{title: "Commands"}
	for _, g := range commandGroups[c.CommandPath()] {
		l := list{title: g.title}
		for name := range strings.FieldsSeq(g.names) {
			if i := slices.IndexFunc(left, func(sub *cobra.Command) bool { return sub.Name() == name }); i >= 0 {
				l.rows = append(l.rows, row{"  " + name, left[i].Short})
				left = slices.Delete(left, i, i+1)
			}
		}
		lists, rest.title = append(lists, l), "Other commands"
	}
	for _, sub := range left {
		rest.rows = append(rest.rows, row{"  " + sub.Name(), sub.Short})
	}
	return append(lists, rest)
}

// flagLists returns the visible flags in their groups. A group needs two flags.
func flagLists(title string, set *pflag.FlagSet) []list {
	var left []*pflag.Flag
	set.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			left = append(left, f)
		}
	})
	var lists []list
	if len(left) > fewFlags {
		for _, g := range flagGroups {
			others := slices.DeleteFunc(slices.Clone(left), g.has)
			if len(left)-len(others) >= 2 {
				own := slices.DeleteFunc(left, func(f *pflag.Flag) bool { return !g.has(f) })
				lists, left = append(lists, list{g.title, flagRows(own)}), others
			}
		}
	}
	return append([]list{{title, flagRows(left)}}, lists...)
}

func (g group) has(f *pflag.Flag) bool {
	return slices.ContainsFunc(strings.Fields(g.names), func(pattern string) bool {
		ok, _ := path.Match(pattern, f.Name) // the patterns have no brackets
		return ok
	})
}

// flagRows lets pflag describe each flag, with its type and default.
func flagRows(flags []*pflag.Flag) []row {
	var rows []row
	for _, f := range flags {
		one := pflag.NewFlagSet("", pflag.ContinueOnError)
		one.AddFlag(f)
		name, text, _ := strings.Cut(strings.TrimSpace(flagUsages(one)), "  ")
		rows = append(rows, row{"  " + name, text})
	}
	return rows
}

// flagUsages is FlagUsages without the "[=true|false]" that pflag adds to each switch.
func flagUsages(flags *pflag.FlagSet) string {
	shown := pflag.NewFlagSet("", pflag.ContinueOnError)
	shown.SortFlags = flags.SortFlags
	flags.VisitAll(func(f *pflag.Flag) {
		plain := *f
		if f.Value.Type() == "bool" {
			plain.Value = struct{ pflag.Value }{f.Value} // hides IsBoolFlag
		}
		shown.AddFlag(&plain)
	})
	return shown.FlagUsages()
}
