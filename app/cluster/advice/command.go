package advice

import (
	"slices"
	"strings"
	"unicode"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/internal/shell"
)

// On returns the command that runs a line of shell on a host. The operator's shell expands none of it.
func On(host, command string) string {
	if !isWords(command) {
		command = shell.Quote(command)
	}
	return "hactl cluster ssh " + host + " -- " + command
}

// AfterLogin returns the advice to run a line of shell on hosts that hactl does not reach, such as those outside the file.
func AfterLogin(command string) string { return "log in to each in turn, and run: " + command }

// isWords reports whether a shell only splits a line into words, and removes single quotes.
func isWords(line string) bool {
	quoted := false
	for _, r := range line {
		switch {
		case r == '\'':
			quoted = !quoted
		case r == '\\', r == '!': // some shells read these even in quotes
			return false
		case !quoted && !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune(" _/.,:=@%+-", r):
			return false
		}
	}
	return !quoted
}

// names splits a list of hosts. What cannot name a host is left to the user.
func names(list string) []string {
	const most = 500 // hosts of a file
	hosts := strings.SplitN(list, ",", most)
	for i, host := range hosts {
		if len(validation.IsDNS1123Subdomain(host)) > 0 {
			hosts[i] = SomeHost
		}
	}
	return hosts
}

// equivalents are the commands of hactl cluster that do the work of node commands on all hosts.
var equivalents = map[string]string{
	"hactl status":                     "hactl cluster status",
	"hactl check":                      "hactl cluster check",
	"hactl node repair":                "hactl cluster repair",
	"hactl recover":                    "hactl cluster recover",
	"hactl recover --snapshot FILE":    "hactl cluster recover --snapshot FILE",
	"hactl etcd snapshot save":         "hactl cluster snapshot save",
	"hactl etcd snapshot list":         "hactl cluster snapshot list",
	"hactl certs renew all":            "hactl cluster renew all",
	"hactl certs renew ca":             "hactl cluster renew ca",
	"hactl certs renew etcd-ca":        "hactl cluster renew etcd-ca",
	"hactl certs renew front-proxy-ca": "hactl cluster renew front-proxy-ca",
}

// duringRecovery are those cluster commands in the advice of hosts that run while a recovery is unfinished.
var duringRecovery = []string{
	"hactl cluster status", "hactl cluster recover", "hactl cluster recover --snapshot FILE",
	"hactl cluster snapshot save", "hactl cluster snapshot list", "hactl cluster renew all",
}

// canRun reports whether a cluster command may take the place of a node command.
func (o Origin) canRun(command string) bool {
	return !o.Recovers || slices.Contains(duringRecovery, command)
}

// pasteable returns the command line for the operator's machine.
func (o Origin) pasteable(host, command string) string {
	if same := equivalents[command]; same != "" && o.canRun(same) {
		return same
	}
	args, isDiff := strings.CutPrefix(command, "hactl diff")
	switch {
	case !isDiff || !isWords(args) || o.Recovers:
		return On(host, command)
	case host == AnyControlPlane || host == SomeHost:
		return "hactl cluster diff" + args
	}
	return "hactl cluster diff" + args + " --host " + host
}
