package cmd

import (
	"regexp"
	"strings"
	"testing"
)

var (
	// powerfulBinding matches a command that lets someone create pods, and with them read any file of a node.
	powerfulBinding  = regexp.MustCompile("kubectl [^`\n]*rolebinding [^`\n]*--clusterrole[ =](edit|admin|cluster-admin)\\b[^`\n]*")
	namespaceOfAUser = regexp.MustCompile(`^kubectl -n (\S+) create rolebinding .* --user `)
)

func TestManualBindsOnePersonInOneNamespace(t *testing.T) {
	recipes := 0
	for name, text := range manualPages(t) {
		for _, command := range powerfulBinding.FindAllString(text, -1) {
			recipes++
			m := namespaceOfAUser.FindStringSubmatch(command)
			if m == nil || !strings.Contains(text, "kubectl label namespace "+m[1]+" pod-security.kubernetes.io/enforce=baseline") {
				t.Errorf("%s: this can lead to a control plane's keys: %s", name, command)
			}
		}
	}
	if recipes == 0 {
		t.Error("the manual has no such recipe")
	}
}
