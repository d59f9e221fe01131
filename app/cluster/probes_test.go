package cluster_test

import (
	"testing"

	"github.com/hactl/hactl/app/cluster"
)

const (
	refusesAnonymous = `apiServer: {extraArgs: [{name: anonymous-auth, value: "false"}]}`
	tolerantJoin     = "join --config - --skip-check --ignore-preflight-errors Probes"
)

func TestNewClusterMustPassItsProbes(t *testing.T) {
	const initDoc = "---\n{apiVersion: kubeadm.k8s.io/v1beta4, kind: InitConfiguration, "
	for _, wayOut := range []string{"patches: {directory: /etc/patches}}\n", "nodeRegistration: {ignorePreflightErrors: [Probes]}}\n"} {
		simulate(t, "stacked", func(s *site) {
			s.set("ClusterConfiguration", refusesAnonymous)
			s.apply().exits(2, "apiServer.extraArgs[0]", "anonymous-auth=false refuses the probes", "remove it").unchanged()
			s.file += initDoc + wayOut
			s.apply().exits(0)
		})
	}
}

func TestCopiedAuthenticationFileMustAllowTheProbes(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.writeLocal("auth.yaml", "anonymous: {enabled: false}\n")
		s.set("Hosts", "files: [{from: auth.yaml, to: /srv/auth/config.yaml, role: control-plane}]")
		s.set("ClusterConfiguration", "apiServer: {extraArgs: [{name: authentication-config, value: /auth/config.yaml}], "+
			"extraVolumes: [{name: auth, hostPath: /srv/auth, mountPath: /auth}]}")
		s.apply().exits(2, "/srv/auth/config.yaml refuses the probes", "{path: /livez}", "configmaps/cluster-info").unchanged()
		s.writeLocal("auth.yaml", "anonymous: {enabled: true, conditions: [{path: /livez}]}\n")
		s.apply().exits(2, "ask /readyz without credentials", "never becomes ready").unchanged()
		s.writeLocal("auth.yaml", "anonymous: {enabled: true, conditions: [{path: /livez}, {path: /readyz}, {path: /healthz}]}\n")
		s.apply().exits(0)

		// A cluster that has such a file already can still get control planes.
		s.writeLocal("auth.yaml", "anonymous: {enabled: false}\n")
		s.add("cp-4", "control-plane")
		s.add("cp-5", "control-plane")
		s.apply().exits(0).ran("cp-4: " + tolerantJoin)
	})
}

func TestRefusedProbesDoNotStopTheirOwnRemoval(t *testing.T) {
	const ignoring = "---\n{apiVersion: kubeadm.k8s.io/v1beta4, kind: InitConfiguration, " +
		"nodeRegistration: {ignorePreflightErrors: [Probes]}}\n"
	simulate(t, "stacked", func(s *site) {
		s.set("ClusterConfiguration", refusesAnonymous)
		s.file += ignoring
		s.apply().exits(0).neverRan(tolerantJoin)
		s.edit(ignoring, "")
		s.apply().exits(0).unchanged()
		s.edit(refusesAnonymous, "")
		s.add("cp-4", "control-plane")
		s.add("cp-5", "control-plane")
		s.apply().exits(0).ran("cp-4: " + tolerantJoin)
	})
}

// The flag for the probes replaces the setting in the host's /etc/hactl/config.yaml.
func TestRecoveryKeepsTheChecksThatAHostIgnores(t *testing.T) {
	for own, want := range map[string]string{"Swap": "Probes,Swap", "all": "all"} {
		simulate(t, "stacked", func(s *site) {
			s.recoverOnThird()
			s.powerOn("cp-1", "cp-2")
			s.Machines["cp-1"].Resources.Ignored = []string{own}
			s.in.Lost = []string{"cp-1", "cp-2"}
			s.recover(cluster.Snapshot{}).exits(0).ran("cp-1: join --config - --skip-check --ignore-preflight-errors " + want)
		})
	}
}
