package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// invocation is a parsed command line, after settings were applied.
type invocation struct {
	flags *pflag.FlagSet
	args  []string
}

func (i invocation) value(flag string) string {
	if f := i.flags.Lookup(flag); f != nil {
		return f.Value.String()
	}
	return ""
}

// has reports whether one of the flags is switched on or has a value.
func (i invocation) has(flags ...string) bool {
	return slices.ContainsFunc(flags, func(f string) bool { return !slices.Contains([]string{"", "false", "[]"}, i.value(f)) })
}

// condition says when a flag has no effect. Its text completes "--flag has no effect".
type condition struct {
	text  string
	holds func(invocation) bool
}

func always(text string) condition { return condition{text, func(invocation) bool { return true }} }

func with(flag string) condition {
	return condition{"with --" + flag, func(i invocation) bool { return i.has(flag) }}
}

// without holds if neither the flag nor one of its substitutes is set.
func without(flag string, substitutes ...string) condition {
	return condition{"without --" + flag, func(i invocation) bool { return !i.has(flag) && !i.has(substitutes...) }}
}

func forProgram(names ...string) condition {
	return condition{"for " + strings.Join(names, " or "), func(i invocation) bool {
		return len(i.args) > 0 && slices.Contains(names, i.args[0])
	}}
}

func withoutBucket() condition {
	return condition{"without a location that begins with s3://", func(i invocation) bool {
		places := append([]string{i.value("directory"), i.value("snapshot")}, i.args...)
		return !slices.ContainsFunc(places, func(p string) bool { return strings.HasPrefix(p, "s3://") })
	}}
}

// unusedRule names flags, separated by blanks, that commands and their subcommands accept but
// cannot use under a condition.
type unusedRule struct {
	commands, flags string
	when            condition
}

// unusedRules lists command lines that are accepted only because scripts may have them. A new
// command refuses such a combination instead.
func unusedRules() []unusedRule {
	const (
		virtual    = "virtual-ip virtual-ip-interface virtual-ip-unicast virtual-router-id"
		keepalived = "interface router-id unicast virtual-ip"
	)
	asService := condition{"with --runtime systemd", func(i invocation) bool { return i.value("runtime") == "systemd" }}
	return []unusedRule{
		{"certs renew", "kubeconfig", with("config")},
		{"config print join-defaults", "component-configs", always("here: a joining node takes them from the cluster")},
		{"config images,config migrate,config validate,config view,token generate", "kubeconfig", always("here: no cluster is asked")},
		{
			"config print init-defaults,config print join-defaults,config print reset-defaults,config print upgrade-defaults",
			"kubeconfig", always("here: no cluster is asked"),
		},
		{"datastore,etcd snapshot,recover", "s3-ca-file s3-credentials-file s3-endpoint s3-region", withoutBucket()},
		{"diff", "allow-outage", without("drop")},
		{"endpoint set", virtual, with("forget-old")},
		{"etcd credentials export", "cert-extra-sans", without("for-member")},
		{"etcd init,etcd join", "cri-socket image-repository", asService},
		{"init", "allow-weak-shared-secret shared-secret-ttl", without("shared-secret-file")},
		{"init", AllowEtcdData, without("etcd-endpoints", "datastore", "config")},
		{
			"join", "allow-dir apiserver-advertise-address apiserver-bind-port certificate-key certificate-key-file " + virtual,
			without("control-plane", "config"),
		},
		{"join", "discovery-token-ca-cert-hash discovery-token-unsafe-skip-ca-verification", with("discovery-file")},
		{"kubeconfig user", "validity-period", with("token")},
		{"lb install,lb render", "balancer priority state " + keepalived, forProgram("haproxy", "nginx")},
		{"lb install,lb render", "check", forProgram("nginx")},
		{"lb sync", keepalived, without("own-server")},
		{"node prepare", "checksum-file cri-socket registry-mirror replace-kubelet", with("print-urls")},
		{"recover", "identity ignore-preflight-errors passphrase-file", without("snapshot")},
		{"upgrade", "context-lines", always("in hactl, which shows three lines")},
		{"upgrade", "print-config", always("in hactl; use: hactl config print cluster")},
		{"upgrade", "drain-timeout allow-disruption evict-unmanaged except", without("drain")},
	}
}

// Typed reports whether a flag is on the command line. Settings apply to all commands, so a
// command need not use them.
func Typed(c *cobra.Command, flag string) bool {
	f := c.Flags().Lookup(flag)
	return f != nil && f.Changed && f.Annotations[SettingSource] == nil
}

// UnusedFlags returns a warning for each flag on the command line that will have no effect.
func UnusedFlags(c *cobra.Command, args []string) (warnings []string) {
	program, command, _ := strings.Cut(c.CommandPath()+" ", " ")
	within := func(parent string) bool { return strings.HasPrefix(command, parent+" ") }
	if program == KubeadmName && !within("join") {
		return nil // programs parse kubeadm's output, in which only join has such warnings
	}
	for _, rule := range unusedRules() {
		if !slices.ContainsFunc(strings.Split(rule.commands, ","), within) || !rule.when.holds(invocation{c.Flags(), args}) {
			continue
		}
		for flag := range strings.FieldsSeq(rule.flags) {
			if Typed(c, flag) {
				warnings = append(warnings, "--"+flag+" has no effect "+rule.when.text)
			}
		}
	}
	return warnings
}
