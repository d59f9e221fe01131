//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/hactl/hactl/e2e/internal/laptop"
	"github.com/hactl/hactl/e2e/nodes"
)

// slowFault is a setting with which a component starts, and then fails slowly or in part.
type slowFault struct {
	name string
	// cluster has lines of the ClusterConfiguration, and document is a further one.
	cluster, document string
	// patch changes a probe of the component.
	component, patch string
	// named has words, separated by |, of which hactl must say one.
	named string
}

func flagFault(component, flag, value, named string) slowFault {
	lines := fmt.Sprintf("%s: {extraArgs: [{name: %s, value: %q}]}\n", component, flag, value)
	return slowFault{name: component + "-" + flag, cluster: lines, named: named}
}

func probeFault(component, probe, field string) slowFault {
	patch := fmt.Sprintf("spec: {containers: [{name: %s, %s: {httpGet: {%s}}}]}", component, probe, field)
	return slowFault{name: component + "-" + probe, component: component, patch: patch, named: component}
}

var (
	closedToProbes = flagFault("apiServer", "anonymous-auth", "false", "anonymous-auth")
	withoutKubelet = flagFault("apiServer", "kubelet-preferred-address-types", "ExternalDNS", "kubelet")

	creationFaults = []slowFault{
		closedToProbes, withoutKubelet,
		probeFault("kube-apiserver", "readinessProbe", "path: /ready"),
		probeFault("etcd", "readinessProbe", "path: /ready"),
		probeFault("kube-scheduler", "livenessProbe", "path: /alive"),
		probeFault("kube-controller-manager", "livenessProbe", "port: 10252"),
	}
	changeFaults = []slowFault{
		closedToProbes, withoutKubelet,
		flagFault("scheduler", "secure-port", "10260", "secure-port"),
		flagFault("scheduler", "leader-elect-resource-namespace", "nowhere", "schedul"),
		flagFault("controllerManager", "controllers", "*,bootstrapsigner,tokencleaner,-endpointslice", "Service"),
		{
			name: "kubelet-clusterDNS", named: "DNS|resolve",
			document: "{apiVersion: kubelet.config.k8s.io/v1beta1, kind: KubeletConfiguration, clusterDNS: [10.96.0.99]}",
		},
	}
)

// TestSlowFaults draws ten such settings. Five create a cluster each, and five change one that works.
func TestSlowFaults(t *testing.T) {
	const drawn = 5
	f := startFleet(t, nodes.Options{Name: "slow-faults", Bare: true, ControlPlanes: drawn + 1}, "single")
	random := seeded(t)
	changes := random.Perm(len(changeFaults))[:drawn]
	creations := random.Perm(len(creationFaults))[:drawn]
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() {
		t.Run("Change", func(t *testing.T) {
			c := soloCluster{f, f.Node("cp-1")}
			makeFrugal(t, c.node)
			for _, i := range changes {
				c.works(t)
				c.isNotCalmAfter(t, changeFaults[i])
			}
			c.works(t)
		})
	})
	turns := make(chan struct{}, 2) // a run mostly waits
	for n, i := range creations {
		running.Go(func() {
			turns <- struct{}{}
			defer func() { <-turns }()
			t.Run("Creation", func(t *testing.T) {
				c := soloCluster{f, f.Node(fmt.Sprint("cp-", n+2))}
				makeFrugal(t, c.node)
				c.isNotCalmAfter(t, creationFaults[i])
				fatalIf(t, c.node.PowerOff(t.Context()))
			})
		})
	}
}

const applyAlone = "apply --yes --allow-outage"

// soloCluster is one host, with a directory of its own on the laptop.
type soloCluster struct {
	fleet *fleetLab
	node  *nodes.Node
}

func (c soloCluster) describe(t *testing.T, fault slowFault) {
	t.Helper()
	dir := c.node.Name()
	must(t, c.fleet.laptop, "mkdir", "-p", "/root/"+dir)
	file := strings.NewReplacer("cp-1", dir, "10.0.0.11", c.node.Address().String(),
		"kind: ClusterConfiguration\n", "kind: ClusterConfiguration\n"+fault.cluster).Replace(c.fleet.file)
	if fault.patch != "" {
		c.fleet.put(t, dir+"/patch.yaml", fault.patch)
		file += "files: [{from: patch.yaml, to: /etc/hactl-patches/" + fault.component + ".yaml, role: control-plane}]\n" +
			"---\n{apiVersion: kubeadm.k8s.io/v1beta4, kind: InitConfiguration, patches: {directory: /etc/hactl-patches}}\n"
	}
	if fault.document != "" {
		file += "---\n" + fault.document + "\n"
	}
	c.fleet.put(t, dir+"/cluster.yaml", laptop.Localize(c.fleet.Lab, file))
}

func (c soloCluster) run(t *testing.T, args string) (code int, text string) {
	t.Helper()
	o := run(t, c.fleet.laptop, "sh", "-c", "cd /root/"+c.node.Name()+"; exec hactl cluster "+args+" "+c.fleet.flags+" 2>&1")
	t.Logf("%s: hactl cluster %s: exit code %d after %.0f s\n%s", c.node.Name(), args, o.code, o.took.Seconds(), o.stdout)
	return o.code, o.stdout
}

// works applies the file without a fault, which is also the way out of each.
func (c soloCluster) works(t *testing.T) {
	t.Helper()
	c.describe(t, slowFault{})
	for _, args := range []string{applyAlone, "status"} {
		if code, _ := c.run(t, args); code != 0 {
			t.Fatalf("without a fault, %s exits with %d", args, code)
		}
	}
}

func (c soloCluster) isNotCalmAfter(t *testing.T, fault slowFault) {
	t.Helper()
	t.Log("the fault is " + fault.name)
	c.describe(t, fault)
	code, text := c.run(t, applyAlone)
	if code == 0 {
		code, text = c.run(t, "status")
	}
	if code == 0 {
		t.Errorf("%s: apply is done, and status is calm", fault.name)
		return
	}
	const ending = 25 // lines, without the plan, which repeats the setting
	lines := strings.Split(text, "\n")
	text = strings.Join(lines[max(0, len(lines)-ending):], "\n")
	if !regexp.MustCompile(fault.named).MatchString(text) {
		t.Errorf("%s: the failure names none of %s", fault.name, fault.named)
	}
}
