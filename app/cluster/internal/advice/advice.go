// Package advice rewrites what node commands advise, so that it can be pasted on the operator's
// machine. Only texts for people depend on it.
package advice

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/phases"
)

// Where a command can run, besides a host with its name. hactl cluster ssh takes a role for the
// first such host that answers.
const (
	AnyControlPlane = "control-plane"
	anyEtcdHost     = "etcd"
	// SomeHost is for the user to fill in.
	SomeHost = "HOST"
)

// On returns the command that runs another one on a host.
func On(host, command string) string { return "hactl cluster ssh " + host + " -- " + command }

// GiveUp is the advice for a host that is lost or cannot be trusted.
func GiveUp(host string) string {
	return "set absent: true for " + host + " and run: hactl cluster apply --lost " + host
}

// Origin says whom advice was written for.
type Origin struct {
	// Speaker is the host that has given it, and where its commands run unless they name another place.
	Speaker string
	// Subject is the host that it is about, "" if there is none.
	Subject string
}

// Of returns the origin of a host's advice about itself.
func Of(host string) Origin { return Origin{Speaker: host, Subject: host} }

// programs are those that advice asks to run on a host.
const programs = `hactl|kubectl|kubeadm|helm|crictl|ctr|etcdctl|etcdutl|journalctl|systemctl|timedatectl|chronyc|sysctl|modprobe|` +
	`swapoff|firewall-cmd|ufw|nft|iptables|setsebool|semanage|openssl|apt-get|dnf|dpkg|df|du|findmnt|dmesg|ss|ip|ls|mv|rm|chmod|chown`

var (
	// command matches the beginning of one, with what separates it from the words before.
	command = regexp.MustCompile(`(^|: |; |&& |, (?:or|then|and then) |\bor |\brun |\bwith )((?:` + programs + `) [^,;&\n]*)`)
	// ending is where prose follows a command without punctuation.
	ending = regexp.MustCompile(` (?:and|or|there|on|in|again|first|names|shows|removes|does|has|is|can|\()\b.*`)

	namedHost     = regexp.MustCompile(`\bon ([a-z][a-z-]*[0-9.-][a-z0-9.-]*|[a-z0-9.-]+:)(?:[ ,]|$)`)
	aControlPlane = regexp.MustCompile(`\bon (?:a|any|each|every|one|the first) control[ -]plane`)
	anEtcdHost    = regexp.MustCompile(`\bon (?:an|another|any|each) etcd host`)
	anotherHost   = regexp.MustCompile(`\bon (?:another|the other|the machine|the host|one of them)\b`)
	theSubject    = regexp.MustCompile(`\bthere\b|\bon (?:the node|that|its|it|each|every|all|these|those)\b`)
)

// equivalents are the commands of hactl cluster that do the work of node commands on all hosts.
var equivalents = map[string]string{
	"hactl status":                     "hactl cluster status",
	"hactl check":                      "hactl cluster check",
	"hactl node repair":                "hactl cluster repair",
	"hactl recover":                    "hactl cluster recover",
	"hactl etcd snapshot save":         "hactl cluster snapshot save",
	"hactl etcd snapshot list":         "hactl cluster snapshot list",
	"hactl certs renew all":            "hactl cluster renew all",
	"hactl certs renew ca":             "hactl cluster renew ca",
	"hactl certs renew etcd-ca":        "hactl cluster renew etcd-ca",
	"hactl certs renew front-proxy-ca": "hactl cluster renew front-proxy-ca",
}

// Text returns advice in which each command for a host is one of hactl cluster.
func (o Origin) Text(advice string) string {
	var out strings.Builder
	var host string
	done := 0
	for at := command.FindStringSubmatchIndex(advice); at != nil; at = command.FindStringSubmatchIndex(advice[done:]) {
		begin := done + at[4]
		line := strings.TrimRight(ending.ReplaceAllString(advice[begin:done+at[5]], ""), ". ")
		end := begin + len(line)
		if isProse(line, advice[done+at[2]:begin], advice[end:]) {
			out.WriteString(advice[done:end])
		} else {
			prose, after := advice[done:begin], ending.FindString(advice[begin:done+at[5]])
			host = cmp.Or(o.place(prose), o.place(after), host, o.Speaker, SomeHost)
			out.WriteString(prose + pasteable(line, host))
		}
		done = end
	}
	return out.String() + advice[done:]
}

// isProse reports whether a program is only the subject of a sentence, as in "hactl does not replace it".
func isProse(line, before, after string) bool {
	words := strings.Fields(line)
	if words[0] == "hactl" {
		return len(words) == 1 || words[1] == "cluster" || !slices.Contains(nodeCommands, words[1])
	}
	return len(words) == 1 && after != "" || before == "with "
}

var nodeCommands = strings.Fields(`apply certs check config datastore diff encryption endpoint etcd init join kubeconfig lb node
	recover reset services status token upgrade version`)

// place returns the host that some words name, "" if they name none.
func (o Origin) place(words string) string {
	named := namedHost.FindStringSubmatch(words)
	switch {
	case aControlPlane.MatchString(words):
		return AnyControlPlane
	case anEtcdHost.MatchString(words):
		return anyEtcdHost
	case anotherHost.MatchString(words):
		return SomeHost
	case theSubject.MatchString(words):
		return cmp.Or(o.Subject, SomeHost)
	case named != nil:
		return strings.TrimSuffix(named[1], ":")
	}
	return ""
}

// pasteable returns the command line for the operator's machine.
func pasteable(line, host string) string {
	words := strings.Fields(line)
	switch {
	case equivalents[line] != "":
		return equivalents[line]
	case words[0] == "kubectl", words[0] == "helm":
		return On(AnyControlPlane, line)
	case words[0] != "hactl":
	case words[1] == "diff" && (host == AnyControlPlane || host == SomeHost):
		return "hactl cluster" + strings.TrimPrefix(line, "hactl")
	case words[1] == "diff":
		return "hactl cluster" + strings.TrimPrefix(line, "hactl") + " --host " + host
	case len(words) == 4 && words[1] == "node" && words[2] == "remove": // the file would bring it back
		return GiveUp(words[3])
	}
	return On(host, line)
}

// Fixes is Text for a list. A fix that names no place continues where the one before it has ended,
// if it begins with "then" or "and".
func (o Origin) Fixes(fixes []string) (list []string) {
	earlier := o
	for _, fix := range fixes {
		if !strings.HasPrefix(fix, "then ") && !strings.HasPrefix(fix, "and ") {
			earlier = o
		}
		list = append(list, earlier.Text(fix))
		earlier.Speaker = cmp.Or(o.place(fix), earlier.Speaker)
	}
	return list
}

// Findings rewrites the fixes of findings in place. The subject of each is the first of the hosts that it names.
func Findings(findings []phases.Finding, speaker string, hosts []string) {
	for i, f := range findings {
		o := Origin{Speaker: speaker}
		for word := range strings.FieldsFuncSeq(f.What, func(r rune) bool { return strings.ContainsRune(" ,:;()", r) }) {
			if slices.Contains(hosts, word) {
				o.Subject = word
				break
			}
		}
		findings[i].Fix = o.Fixes(f.Fix)
	}
}
