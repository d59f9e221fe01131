package verify_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/lb/holders"
	"github.com/hactl/hactl/internal/nodeinfo"
)

const noStandIn = "no other host can serve the endpoint"

// keepalivedOn gives the control planes the endpoint's address. Keepalived runs on the named ones.
func keepalivedOn(running string) func(*view.View) {
	return func(v *view.View) {
		stoppedBalancers(v)
		for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
			v.State.Hosts[name].LoadBalancer = nodeinfo.LoadBalancer{
				Installed: true, Running: strings.Contains(running, name), VirtualIP: "10.0.0.100", Port: 6443,
			}
		}
	}
}

func runningKubeVIP(node string) nodeinfo.KubeVIP {
	k := holders.InManifest([]byte(clustertest.KubeVIPManifest("10.0.0.100"))).KubeVIP
	k.Node, k.Works = node, true
	return k
}

// kubeVIPOnFirst lets cp-1 alone serve the endpoint.
func kubeVIPOnFirst(v *view.View) {
	stoppedBalancers(v)
	v.State.Hosts["cp-1"].KubeVIP = new(runningKubeVIP(""))
}

// manifestInFile lists that of kube-vip among the files of the control planes.
func manifestInFile(to string) func(*view.View) {
	return func(v *view.View) {
		v.Spec.Files = []spec.File{{To: to, Role: spec.ControlPlane, Content: []byte(clustertest.KubeVIPManifest("10.0.0.100"))}}
	}
}

func TestFloatingAddressNeedsAnotherHolder(t *testing.T) {
	type steps = []step.Step
	restart, reboot := on("cp-1", step.Restarts), on("cp-1", step.Restarts, step.Reboots)
	listedOnSecond := func(v *view.View) { v.State.Cluster.Status.KubeVIP = []nodeinfo.KubeVIP{runningKubeVIP("cp-2")} }
	exitsOnSecond := func(v *view.View) {
		v.State.Hosts["cp-2"].KubeVIP = new(runningKubeVIP(""))
		v.State.Hosts["cp-2"].KubeVIP.Works = false
	}
	installed := together(kubeVIPOnFirst, manifestInFile(clustertest.KubeVIPFile))
	judge(t, map[string]judgement{
		"AnotherKeepalived":       {keepalivedOn("cp-1 cp-3"), steps{reboot}, ""},
		"LastKeepalived":          {keepalivedOn("cp-1"), steps{reboot}, noStandIn},
		"LastKubeVIP":             {kubeVIPOnFirst, steps{restart}, noStandIn},
		"KubeVIPThatTheAPIShows":  {together(kubeVIPOnFirst, listedOnSecond), steps{restart}, ""},
		"ButItsHostKnowsBetter":   {together(kubeVIPOnFirst, listedOnSecond, exitsOnSecond), steps{restart}, noStandIn},
		"ManifestIsWrittenBefore": {installed, steps{write("cp-2", clustertest.KubeVIPFile), restart}, ""},
		"ManifestIsWrittenAfter":  {installed, steps{restart, write("cp-2", clustertest.KubeVIPFile)}, noStandIn},
		"NewPlaneGetsTheManifest": {together(onlyFirstPlane, installed), steps{on("cp-2", step.AddsNode), restart}, ""},
		"NoKubeletReadsTheFile": {
			together(kubeVIPOnFirst, manifestInFile("/etc/kube-vip.yaml")), steps{write("cp-2", "/etc/kube-vip.yaml"), restart}, noStandIn,
		},
	})
}

func TestUnknownHolderGetsOnlyAWarning(t *testing.T) {
	for _, c := range []struct {
		reason    string
		situation func(*view.View)
		warns     bool
	}{
		{"the user's load balancer follows by itself", stoppedBalancers, false},
		{"something has put the address on this host", func(v *view.View) {
			stoppedBalancers(v)
			v.State.Hosts["cp-1"].Addresses = []string{"10.0.0.11", "10.0.0.100"}
		}, true},
		{"Keepalived may run on a host that has not answered", func(v *view.View) {
			keepalivedOn("cp-1")(v)
			delete(v.State.Hosts, "cp-2")
		}, true},
	} {
		v := healthy(t)
		c.situation(v)
		notes := passed(t, v, on("cp-1", step.Restarts, step.Reboots)).Notes
		if strings.Contains(fmt.Sprint(notes), "clients may lose the API") != c.warns {
			t.Errorf("%s: got %q", c.reason, notes)
		}
	}
}
