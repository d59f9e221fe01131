package cluster_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/testing/goldentest"
)

func TestReconfigure(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.writeLocal("audit.yaml", "rules")
		s.writeLocal("app.yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: app}}")
		s.set("Hosts", "manifests: [app.yaml]\nfiles: [{from: audit.yaml, to: /etc/audit.yaml, role: control-plane}]")
		s.set("ClusterConfiguration", "apiServer: {extraArgs: [{name: audit-policy-file, value: /etc/audit.yaml}]}")
		s.edit("Endpoint: 10.0.0.100", "Endpoint: api.example.com")
		s.file += "---\napiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nmaxPods: 50\n"
		valid := s.file
		s.set("ClusterConfiguration", "networking: {serviceSubnet: 10.32.0.0/16}")
		s.apply().exits(2, "cannot change networking.serviceSubnet").unchanged()

		s.file, s.in.ForgetOld = valid, true
		s.apply().exits(5, "may still use 10.0.0.100").unchanged()
		s.in.ForgetOld = false
		s.apply().exits(0, "keep 10.0.0.100").ran("cp-1: kubectl apply", "cp-1: endpoint set", "cp-3: node refresh",
			"cp-1: endpoint set", "worker-1: node refresh", "cp-1: apply", "worker-1: node refresh")
		equal(s, "maxPods", 50, s.Config.Kubelet.MaxPods)
		equal(s, "file on a control plane", "rules", s.Machines["cp-3"].Disk["/etc/audit.yaml"])
		equal(s, "file on a worker", "", s.Machines["worker-1"].Disk["/etc/audit.yaml"])
		s.in.ForgetOld = true
		s.apply().exits(0)
		equal(s, "names", []string{"api.example.com"}, s.Config.APIServerSANs)
	})
}

func TestLastOwnSettingIsTurnedOff(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.edit("loadBalancer: {virtualIP: 10.0.0.100/24}", "renewCertificates: true")
		s.apply().exits(0)
		s.edit("renewCertificates: true", "")
		s.apply().exits(0)
		equal(s, "renewCertificates", config.Unset, s.Config.RenewCertificates)
	})
}

func TestOnlyControlPlaneTakesKubeletSettingsWithoutAnOutage(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.apply().exits(0)
		s.file += "---\napiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nmaxPods: 50\n"
		s.file += "---\napiVersion: kubeproxy.config.k8s.io/v1alpha1\nkind: KubeProxyConfiguration\nmetricsBindAddress: 0.0.0.0:10249\n"
		s.apply().exits(0)
		equal(s, "maxPods", 50, s.Config.Kubelet.MaxPods)

		s.set("ClusterConfiguration", "apiServer: {extraArgs: [{name: v, value: '2'}]}")
		s.apply().exits(5, "--allow-outage").unchanged()
		s.showPlan().exits(5, "--allow-outage").unchanged()
		steps, _ := cluster.Plan(s.Context(), s.input())
		s.saw(steps, nil).exits(0, "the file changes apiServer.extraArgs")
	})
}

func TestCloneIsResetAndItsOriginalStays(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.add("worker-2", "worker")
		s.apply().exits(0)
		s.Machines["worker-2"].Lie = func(f *nodeinfo.Facts) { f.NodeName, f.Address = "worker-1", s.Machines["worker-1"].Address }
		s.apply().exits(5, "worker-2: it is a clone of worker-1", "hactl reset").lacks("exchange").unchanged()
	})
}

func TestOneMachineGrowsToThree(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.apply().exits(0)
		s.add("cp-2", "control-plane")
		s.add("cp-3", "control-plane")
		s.set("ClusterConfiguration", "controlPlaneEndpoint: lb.example.com:6443")
		s.apply().exits(5, "--allow-outage").unchanged()
		s.in.AllowOutage = true
		s.apply().exits(0).ran("cp-1: endpoint set", "cp-3: join")
	})
}

// createAt creates the cluster with an earlier version than the file's.
func (s *site) createAt(version string) {
	s.Helper()
	s.edit("v1.37.1", version)
	s.apply().exits(0)
	s.edit(version, "v1.37.1")
	s.in.Recipients = []string{"age1example"}
}

func (s *site) allRun(version string) {
	s.Helper()
	equal(s, "the cluster's version", version, s.Config.Version)
	for name, n := range s.Nodes {
		equal(s, "kubelet of "+name, version, s.Machines[name].Kubelet.Running)
		equal(s, name+" is drained or outdated", false, n.Drained || n.Outdated)
	}
}

// The simulated nodes refuse every step that breaks the version skew.
func TestUpgradeOverSeveralMinors(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(7)
		s.set("Hosts", "maxUnavailable: 3")
		s.createAt("v1.33.4")
		s.add("new", "worker")
		goldentest.Check(t, "upgrade.golden", []byte(s.saw(cluster.Plan(s.Context(), s.input())).text))
		s.apply().exits(0).allRun("v1.37.1")
		equal(s, "snapshot", "v1.33.4", s.Machines["cp-1"].Disk["snapshot"])
		equal(s, "down at once", map[nodeinfo.Role]int{nodeinfo.ControlPlane: 1, nodeinfo.Worker: 3}, s.MostDown)
	})
}

func TestEmulation(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createAt("v1.36.5")
		s.in.Recipients = nil
		s.plan().exits(0, "hactl etcd snapshot save --keyless")
		s.in.Emulate, s.in.NoSnapshot = true, true
		s.apply().exits(0, "emulates").neverRan("--kubelet")
		s.edit("v1.37.1", "v1.36.5")
		s.apply().exits(5, "--allow-downgrade").unchanged()
		s.in.AllowDowngrade = true
		s.apply().exits(0).allRun("v1.36.5")
		s.in.AllowDowngrade = false
		s.edit("v1.36.5", "v1.37.1")
		s.apply().exits(0)
		s.in.Emulate = false
		s.failOn("cp-2", "upgrade node", errors.New("it was rolled back"))
		s.apply().exits(1).ran("cp-1: upgrade finish")
		s.Before = nil
		s.apply().exits(0).ran("cp-3: upgrade node", "cp-1: upgrade etcd", "cp-1: upgrade node --kubelet")
	})
}

func TestFailedRestartEndsTheRun(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(3)
		s.set("Hosts", "maxUnavailable: 100%")
		s.createAt("v1.36.5")
		s.failOn("cp-2", "upgrade node", errors.New("the API server was rolled back"))
		s.apply().exits(1, "cp-2: upgrade node: the API server was rolled back").neverRan("cp-3")
		s.failOn("worker-1", "upgrade node --kubelet", faults.CodeTimeout.Fault("PodDisruptionBudget db blocks", nil))
		s.apply().exits(4, "PodDisruptionBudget db").neverRan("worker-2: hactl upgrade node --kubelet")
		s.Before = nil
		s.apply().exits(0).allRun("v1.37.1")
	})
}

func TestWorkersThatAreDownCount(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.addWorkers(5)
		s.createAt("v1.36.5")
		s.Machines["worker-5"].Off = true
		s.set("Hosts", "maxUnavailable: 3")
		s.apply().exits(1, "worker-5 does not answer")
		equal(s, "workers restarted at once", 2, s.MostDown[nodeinfo.Worker])
	})
}

func TestPackagedKubelets(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createAt("v1.33.4")
		kubelet := &s.Machines["worker-1"].Kubelet
		kubelet.Packaged = true
		s.saw(cluster.Plan(s.Context(), s.input())).exits(1, "kubelet on worker-1", "kubelet='1.36.5-*'")
		s.apply().exits(1, "stops before the kubelets of v1.36.5").neverRan("v1.37")
		kubelet.Installed = "v1.36.5"
		s.apply().exits(1, "stops before the kubelets of v1.37.1").neverRan("adopt")
		s.in.AdoptKubelets, s.in.DrainLimit = true, time.Hour
		s.apply().exits(0).ran("cp-1: node drain worker-1 --drain-timeout 1h", "worker-1: node adopt-kubelet",
			"worker-1: upgrade node --kubelet --replace-kubelet")
		s.allRun("v1.37.1")
	})
}

func TestFileInUseRollsOut(t *testing.T) {
	const file = "/etc/audit.yaml"
	simulate(t, "stacked", func(s *site) {
		s.writeLocal("audit.yaml", "old")
		s.set("Hosts", "files: [{from: audit.yaml, to: "+file+"}]")
		s.apply().exits(0)
		for name := range s.Members {
			s.Machines[name].Readers = map[string][]string{file: {"kube-apiserver"}}
		}
		s.writeLocal("audit.yaml", "wrong")
		s.failOn("cp-1", "node reload", errors.New("the previous file is back"))
		s.apply().exits(1)
		equal(s, "the file of the next host", "old", s.Machines["cp-2"].Disk[file])
		s.writeLocal("audit.yaml", "new")
		s.Before = nil
		s.apply().exits(0, "restarts nothing").neverRan("worker-1: hactl")
		s.ran("cp-1: node reload", "cp-2: node reload", "cp-3: node reload")
		equal(s, "down at once", 1, s.MostDown[nodeinfo.ControlPlane])
		s.Machines["cp-2"].Unread = []string{file}
		s.apply().exits(0).ran("cp-2: node reload")
		s.neverRan("cp-1")
		s.edit("files: [", "files: [{from: audit.yaml, to: /etc/more/a, role: control-plane}, ")
		s.set("ClusterConfiguration", "scheduler: {extraVolumes: [{name: more, hostPath: /etc/more, mountPath: /more}]}")
		equal(s, "a note on a file in a new volume", false, strings.Contains(s.apply().exits(0).text, "restarts nothing"))
	})
}
