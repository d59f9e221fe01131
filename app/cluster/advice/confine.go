package advice

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/faults"
)

// withheld takes the place of a fix with which an untrusted host reaches beyond itself.
const withheld = "its advice for other machines is not shown; see what the control planes find: hactl cluster status"

// knownCommands are all that an untrusted host can have the operator run elsewhere. It only names one of
// them: the text is this program's, and NAME is the host's own name. Each only reads, shows a plan and
// asks, or concerns that host alone.
var knownCommands = []string{
	"hactl cluster apply", "hactl cluster check", "hactl cluster repair", "hactl cluster status", "hactl cluster renew all",
	"hactl status", "hactl check", "hactl node remove NAME",
	"hactl init phase upload-config kubeadm", "hactl init phase upload-config kubelet",
	"kubectl get csr", "kubectl get nodes -o wide", "kubectl get services,endpointslices -A",
	"kubectl get validatingwebhookconfigurations", "kubectl get validatingwebhookconfigurations,mutatingwebhookconfigurations",
	"kubectl describe volumeattachments",
}

// Confine returns a fix of an untrusted speaker as one that runs only there, or is one of knownCommands.
// Any other is withheld, because an operator who pastes a line gives it root on the host that it names.
func (o Origin) Confine(a faults.Action) faults.Action {
	if !o.Untrusted {
		return a
	}
	isOwn := a.Place == faults.Here || a.Place == faults.OnHost && a.Host == o.Speaker
	switch line := o.pasteable(o.Speaker, a.Command); {
	case o.imitates(a.Text), o.imitates(a.After), a.Lost != "" && a.Lost != o.Speaker:
		return faults.Say(withheld)
	case a.Command == "":
		return a
	case a.Lost != "": // it may give itself up, but chooses neither the command nor its place
		return faults.RemoveLost(a.Text, o.Speaker).Then(a.After)
	case isOwn && (line == On(o.Speaker, a.Command) || o.knows(line)):
		return a
	case isOwn: // pasteable would make it a command for the whole cluster
		return a.ForOperator(On(o.Speaker, a.Command))
	case o.knows(a.Command):
		return a
	}
	return faults.Say(withheld)
}

func (o Origin) knows(command string) bool {
	return slices.ContainsFunc(knownCommands, func(known string) bool { return strings.ReplaceAll(known, "NAME", o.Speaker) == command })
}

// imitates reports whether words have a line for the operator's machine that is not one of knownCommands.
// Only this package writes such lines.
func (o Origin) imitates(words string) bool {
	const program = "hactl cluster "
	for _, rest := range strings.Split(strings.Join(strings.Fields(words), " "), program)[1:] {
		command, _, _ := strings.Cut(program+rest, ", ")
		if !o.knows(command) {
			return true
		}
	}
	return false
}
