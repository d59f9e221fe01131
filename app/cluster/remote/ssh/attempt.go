package ssh

import (
	"cmp"
	"os"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/internal/shell"
)

// attempt is a login that has failed. Its advice follows the user's SSH configuration for the host.
type attempt struct {
	destination string
	// flags decide where and as whom ssh logs in, and settings is the output of ssh -G.
	flags    []string
	settings string
}

// setting returns the value of an option in the output of ssh -G, "" if it is not set.
func setting(settings, name string) string {
	for line := range strings.Lines(settings) {
		if value, found := strings.CutPrefix(line, name+" "); found {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// loginFixes are steps: the first one, and then a way to try it.
func (a attempt) loginFixes(first string) []string {
	try := shell.Quote(slices.Concat([]string{"ssh"}, a.flags, []string{a.destination, "true"})...)
	return slices.Concat([]string{first}, remote.AliasFix(a.destination), []string{"then check that this works without a question: " + try})
}

func (a attempt) unknownKeyFixes() []string {
	const accept = "--accept-new-host-keys (not for jump hosts)"
	if file := setting(a.settings, "userknownhostsfile"); file == os.DevNull || file == "none" {
		return []string{
			"remove UserKnownHostsFile " + file + " for the host from your SSH configuration, because ssh remembers no key with it",
			"then trust the key on first use: " + accept,
		}
	}
	return append([]string{"add it to known_hosts, or trust it on first use: " + accept}, remote.AliasFix(a.destination)...)
}

// changedKeyFixes takes ssh's complaint, which may be about a jump host.
func (a attempt) changedKeyFixes(complaint string) []string {
	remove := []string{"ssh-keygen", "-R", "HOST"}
	if name := a.knownAs(); name != "" && slices.Contains(strings.Fields(complaint), name) {
		remove = []string{"ssh-keygen", "-R", name}
		if files := strings.Fields(setting(a.settings, "userknownhostsfile")); len(files) == 1 && !strings.HasPrefix(files[0], "~") {
			remove = append(remove, "-f", files[0])
		}
	}
	return []string{
		"see on its console whether it has a new address or was reinstalled; otherwise, someone may be intercepting the connection",
		"if DHCP has moved it, this is another machine's key; follow: hactl help configuration.md when-an-ip-address-changes",
		"if it was reinstalled, remove its old key: " + shell.Quote(remove...),
		"then add the new one to known_hosts, or trust it on first use: --accept-new-host-keys",
	}
}

// knownAs returns the host's name in known_hosts, which is not its alias (sshd(8), SSH_KNOWN_HOSTS FILE FORMAT).
func (a attempt) knownAs() string {
	name := setting(a.settings, "hostname")
	if port := setting(a.settings, "port"); port != "" && port != "22" {
		name = "[" + name + "]:" + port
	}
	return cmp.Or(setting(a.settings, "hostkeyalias"), name)
}
