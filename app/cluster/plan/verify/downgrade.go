package verify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/addons/podnetwork"
)

// downgrade is a change of one program to a lower version.
type downgrade struct{ program, from, to string }

// noteDowngrade records each program that a step takes to a lower version, and each new version for the summary.
func (f *forecast) noteDowngrade(s step.Step) {
	for _, e := range where(s.Effects, func(e step.Effect) bool { return e.Kind == step.SetsVersion }) {
		d, lower := f.compareVersions(s.Host, e.Subject, cmp.Or(e.Version, f.version))
		f.noteVersion(s.Host, e.Subject, d)
		if lower && !slices.Contains(f.lowered[d], s.Host) {
			f.lowered[d] = append(f.lowered[d], s.Host)
		}
	}
}

// noteVersion leaves out what follows from another line: the hosts of a new cluster, and the components of an upgrade.
func (f *forecast) noteVersion(host, program string, d downgrade) {
	c := step.Altered(program, textfile.Foreign(d.from), d.to)
	_, isPart := podparts.Named(program)
	isWholeCluster := program == step.ProgramCluster || isPart || strings.HasPrefix(program, step.ProgramChart)
	switch {
	case d.from == d.to && program != step.ProgramHactl, program == step.ProgramAPIServer && f.version != f.Now().Version():
		return
	case !isWholeCluster && !f.Observed.Hosts[host].InService():
		return
	case !isWholeCluster:
		c = c.On(host)
	case program == step.ProgramCluster:
		c.What = "kubernetesVersion"
	case d.from == "":
		c.Kind = step.Adds
	}
	if d.from == d.to {
		c.From, c.To = "", "another build of "+d.to
	}
	step.AddChange(f.plan, c)
}

// compareVersions returns the change that a version means for a program of a host, and whether the
// version is lower than the present one.
func (f *forecast) compareVersions(host, program, to string) (d downgrade, lower bool) {
	facts := f.Observed.Hosts[host]
	if key, isChart := strings.CutPrefix(program, step.ProgramChart); isChart {
		d = downgrade{"the chart of " + key, f.Now().Installed[key].Version, to}
		return d, isLower(d)
	}
	switch program {
	case step.ProgramHactl:
		return downgrade{program, facts.Hactl.Version, facts.Offered.Version}, facts.Offered.Compare(facts.Hactl) < 0
	case step.ProgramCluster:
		d = downgrade{"the control plane", f.version, to}
	case step.ProgramAPIServer:
		if f.hosts[host].Role == spec.Worker {
			return d, false
		}
		d = downgrade{"the control plane", facts.APIServerVersion, to}
	case step.ProgramKubelet:
		d = downgrade{"the kubelet", facts.PreparedKubelet(f.Now().Version()), to}
	case step.ProgramEtcd:
		member := f.EtcdMember(f.hosts[host])
		if member == nil {
			return d, false
		}
		d = downgrade{program, member.Version, to}
	default:
		return f.compareSoftware(facts, program, to)
	}
	return d, release.Older(d.to, d.from)
}

// compareSoftware is compareVersions for the runtime, the plugins and the pod network.
func (f *forecast) compareSoftware(facts *view.HostState, program, to string) (d downgrade, lower bool) {
	d = downgrade{program, facts.Software[program].Version, to}
	// After an interruption, the higher version may be the one that has failed.
	interrupted := facts.Files[nodeinfo.UpdateFile] != ""
	if part, isPart := podparts.Named(program); isPart {
		image, isUpdating := f.Now().PartOfNetwork(part)
		d.from = podnetwork.VersionOf(image)
		interrupted = interrupted || isUpdating
	}
	return d, isLower(d) && !interrupted
}

// isLower is false if a version is not known.
func isLower(d downgrade) bool {
	have, unknownFrom := version.ParseSemantic(d.from)
	want, unknownTo := version.ParseSemantic(d.to)
	return unknownFrom == nil && unknownTo == nil && want.LessThan(have)
}

func (f *forecast) downgrades() (list []string) {
	for d, hosts := range f.lowered {
		list = append(list, fmt.Sprintf("%s goes from %s back to %s on %s", d.program, textfile.Foreign(d.from), d.to,
			report.Names(slices.Sorted(slices.Values(hosts)), report.Most)))
	}
	slices.Sort(list)
	return list
}
