package diagnosis

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// withSkew puts a version that fits no API server in the place of the guesses why a kubelet fails.
func (d *Diagnosis) withSkew(h spec.Host, list []nodeinfo.Damage) []nodeinfo.Damage {
	failsKubelet := func(damage nodeinfo.Damage) bool {
		isOfKubelet := damage.Thing == config.KubeletUnit || slices.Contains(damage.Breaks, config.KubeletUnit)
		return isOfKubelet && (damage.Condition == nodeinfo.Failing || damage.Condition == nodeinfo.Changed)
	}
	if skew, isSkewed := d.kubeletSkew(h); isSkewed && slices.ContainsFunc(list, failsKubelet) {
		return append([]nodeinfo.Damage{skew}, slices.DeleteFunc(list, failsKubelet)...)
	}
	return list
}

func (d *Diagnosis) kubeletSkew(h spec.Host) (nodeinfo.Damage, bool) {
	f := d.Hosts[h.Name]
	installed := f.Kubelet.Installed
	if !view.IsExactVersion(installed) {
		return nodeinfo.Damage{}, false
	}
	var server string
	for _, plane := range d.serving(spec.ControlPlane) {
		version := d.Hosts[plane.Name].APIServerVersion
		if !view.IsExactVersion(version) {
			continue
		}
		server = version
		if kubeletunit.Fits(installed, server) {
			return nodeinfo.Damage{}, false
		}
	}
	if server == "" {
		return nodeinfo.Damage{}, false
	}
	how := "too old for"
	if release.Older(server, installed) {
		how = "newer than"
	}
	install := kubeletunit.HowToInstall(kubeletunit.OwnProgram, server)[0]
	fixes := []faults.Action{faults.Operator.Run("", advice.On(h.Name, install))}
	if f.Kubelet.Packaged {
		fixes = nil
		for _, command := range kubeletunit.HowToInstall("", server) {
			fixes = append(fixes, faults.Say("on "+h.Name+", "+command))
		}
	}
	fixes = append(fixes, faults.Operator.Run("then", advice.On(h.Name, "systemctl restart kubelet")))
	damage := nodeinfo.Damage{
		Node: h.Name, Kind: nodeinfo.KindService, Thing: config.KubeletUnit, Condition: nodeinfo.Failing,
		Breaks:   []string{nodeinfo.AnyPod},
		Evidence: []string{"version skew: the kubelet " + installed + " is " + how + " the control plane's " + server},
	}
	damage.Fix = faults.Offer(fixes...)
	return damage, true
}
