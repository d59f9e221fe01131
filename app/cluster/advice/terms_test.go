package advice_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/internal/faults"
)

func TestFixesAreInTheOperatorsTerms(t *testing.T) {
	const inFile = " (in the cluster's file)"
	o := advice.Origin{Speaker: "cp-1", Lacks: func(flag string) bool { return flag == "timeout" }}
	for name, c := range map[string]struct{ given, want string }{
		"Machine": {"set this machine's clock", "set cp-1's clock"},
		"Field":   {"check the version: --kubernetes-version", "check the version: kubernetesVersion" + inFile},
		"Value":   {"choose another: --node-name NAME, or --with-node-id", "choose another: hosts[].name: NAME" + inFile},
		"List": {
			"if this is intentional: --ignore-preflight-errors=NumCPU,Mem",
			"if this is intentional: hosts[].nodeRegistration.ignorePreflightErrors: [NumCPU,Mem]" + inFile,
		},
		"KeepsTheData": {
			"to go on with the data: --allow-existing-etcd-data",
			"to go on with the data: hactl help recovery.md if-etcd-or-the-database-has-survived",
		},
		"FieldIsNamed":       {"add it to apiServer.certSANs (--apiserver-cert-extra-sans)", "add it to apiServer.certSANs"},
		"FieldIsAlternative": {"use --registry-mirror, or software.registryMirror", "use software.registryMirror"},
		"TwoValues":          {"use --mirror URL or --mirror DIRECTORY", "use software.mirror: URL or software.mirror: DIRECTORY" + inFile},
		"WithinASentence":    {"to keep it, leave --pod-network out", "to keep it, leave the cluster file's podNetwork out"},
		"SameForANode":       {"set ports in the cluster's file, or add --open-port to it", "set ports in the cluster's file"},
		"NoField":            {"or name another kubeconfig: --kubeconfig FILE", ""},
		"CommandLacksFlag":   {"it has not ended in time; give it more: --timeout 15s", "it has not ended in time"},
		"CommandHasFlag":     {"or continue: --force", "or continue: --force"},
		"FlagOfAComponent":   {"correct the kubelet's --cert-dir", "correct the kubelet's --cert-dir"},
		"WholeCommand":       {"run: hactl join 10.0.0.1:6443 --node-name a", "run: hactl join 10.0.0.1:6443 --node-name a"},
	} {
		fixes := o.Fixes(faults.Words(c.given)).Texts()
		again := advice.Of("cp-2").Fixes(faults.Words(fixes...)).Texts()
		if strings.Join(fixes, "|") != c.want || strings.Join(again, "|") != c.want || (len(fixes) == 0) != (c.want == "") {
			t.Errorf("%s: got %q and then %q, want %q", name, fixes, again, c.want)
		}
	}
}

func TestRewordingGivesAWorkerNoClusterCommand(t *testing.T) {
	o := advice.Origin{Speaker: "cluster", Untrusted: true}
	texts := []string{"hactl this host reset", "hac (--node-name)tl cluster reset", "hac (--node (--mirror)-name)tl cluster reset"}
	for _, text := range texts {
		fixes := advice.Of("cp-1").Fixes(o.Fixes(faults.Words(text))).Texts()
		if strings.Contains(strings.Join(fixes, "\n"), "hactl cluster reset") {
			t.Errorf("%q has become %q", text, fixes)
		}
	}
}

func TestNoFieldOfNodesIsAdvisedForOtherHosts(t *testing.T) {
	fixes := advice.Origin{Speaker: "etcd-1", NoNode: true}.Fixes(faults.Words("add memory", "or: --ignore-preflight-errors=Mem")).Texts()
	if strings.Join(fixes, "|") != "add memory" {
		t.Errorf("got %q", fixes)
	}
}
