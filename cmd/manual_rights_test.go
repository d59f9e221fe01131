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
	// powerfulRole matches the same in a manifest, and bindingOfAUser a whole manifest that confines it.
	powerfulRole   = regexp.MustCompile(`kind: ClusterRole,\s+name: (edit|admin|cluster-admin)\b`)
	bindingOfAUser = regexp.MustCompile(`kind: RoleBinding\nmetadata: \{name: \S+, namespace: (\S+)\}\nroleRef: .*\n` +
		`subjects: \[\{[^{}]*kind: User, name: [^{}]*\}\]\n`)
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
		roles := len(powerfulRole.FindAllString(text, -1))
		recipes += roles
		for _, m := range bindingOfAUser.FindAllStringSubmatch(text, -1) {
			isConfined := strings.Contains(text, "name: "+m[1]+"\n  labels: {pod-security.kubernetes.io/enforce: baseline")
			if isConfined && powerfulRole.MatchString(m[0]) {
				roles--
			}
		}
		if roles > 0 {
			t.Errorf("%s: a binding in a manifest can lead to a control plane's keys", name)
		}
	}
	if recipes == 0 {
		t.Error("the manual has no such recipe")
	}
}
