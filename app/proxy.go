package app

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/workflow"
)

// PodEnviron returns the variables that the pods of the cluster may get. A proxy with a login is left out, because
// anyone who may view pods could read it. Under the name kubeadm, it stays.
func (m *Machine) PodEnviron(environ []string) []string {
	return slices.DeleteFunc(slices.Clone(environ), m.hidesFromPods)
}

// WarnOfHiddenProxies names the variables that PodEnviron leaves out.
func (m *Machine) WarnOfHiddenProxies(environ []string, notify func(workflow.Event)) {
	var names []string
	for _, variable := range environ {
		if name, _, _ := strings.Cut(variable, "="); m.hidesFromPods(variable) {
			names = append(names, name)
		}
	}
	if len(names) > 0 {
		notify(m.Warning("the cluster's pods do not get " + strings.Join(names, ", ") + ", because anyone who may view them " +
			"could read the proxy's login; if a component needs the proxy, set it in its extraEnvs"))
	}
}

func (m *Machine) hidesFromPods(variable string) bool {
	name, value, _ := strings.Cut(variable, "=")
	hasLogin := strings.HasSuffix(strings.ToLower(name), "_proxy") && strings.Contains(value, "@")
	return hasLogin && m.Program != "kubeadm"
}
