package health

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

// PrintDown writes the lines before the verdict: whether checks have run out of time, the hosts that do not answer,
// what that means for the API, and the pods that stay where they are. It writes nothing if all is well.
func (r *Status) PrintDown(p *report.Printer) {
	if r.Incomplete {
		p.Line("Some checks have run out of time, so this status is incomplete.")
	}
	indent := ""
	if len(r.Down) > 0 {
		var down []string
		for _, d := range r.Down {
			down = append(down, d.Host)
		}
		p.Line("%s %s.", report.Names(down, report.Most), doNotAnswer(down))
		indent = "  "
	}
	if r.Etcd.Split == nil { // otherwise each side has an API of its own
		r.printAPI(p, indent)
	}
	r.printHeldPods(p)
}

func (r *Status) printAPI(p *report.Printer, indent string) {
	causes, fix := r.strandedAddresses()
	endpointFails := r.picture().Probe == survival.Down || r.picture().Probe == survival.Unsure
	if len(r.Down) == 0 && len(causes) == 0 && !endpointFails {
		return
	}
	p.Line("%s%s", indent, r.describeAPI())
	for _, cause := range causes {
		p.Line("%sThe endpoint's address %s.", indent, cause)
	}
	if len(causes) > 0 {
		p.Line("%s  fix  %s", indent, fix)
	}
}

// describeAPI says what clients of the endpoint find, and which hosts they cannot do without.
func (r *Status) describeAPI() string {
	probed := r.probedEndpoint()
	endpoint := textfile.Foreign(fmt.Sprintf("%s (%s)", bare(probed.URL), probed.State))
	var needed []string
	for _, n := range r.Needed {
		needed = append(needed, n.Host)
	}
	switch now := r.picture().Now(); {
	case now.Answer == survival.Yes && len(needed) > 0:
		return "The API works, but none of these may fail now: " + report.Names(needed, report.Most) + "."
	case now.Answer == survival.Yes && r.knowsNeeded():
		return "The API works, and any one other host may fail."
	case now.Answer == survival.Yes:
		return "The API works, but it is not known whether another host may fail."
	case now.Need == survival.Quorum:
		return "The API does not work, because etcd has no quorum."
	case probed.State == OK:
		return "The endpoint answers, but no data could be read, so it is not known whether the API works."
	case probed.URL == "":
		return "It is not known whether clients reach the API."
	case now.Need == survival.Endpoint:
		return "API servers run, but the API cannot be reached at its endpoint " + endpoint + "."
	}
	return "The API cannot be reached at its endpoint " + endpoint + "."
}

// knowsNeeded reports whether the API outlasts the loss of each host that is not in Needed. The rule counts no
// loss of what is dead or unseen.
func (r *Status) knowsNeeded() bool {
	p := r.picture()
	return p.Now().Answer == survival.Yes && p.Has(survival.Endpoint) == survival.Yes
}

func (r *Status) printHeldPods(p *report.Printer) {
	withPods := slices.DeleteFunc(slices.Clone(r.Down), func(d nodeinfo.DownHost) bool { return len(d.Held)+len(d.Unmanaged) == 0 })
	slices.SortStableFunc(withPods, func(a, b nodeinfo.DownHost) int { return cmp.Compare(len(b.Held), len(a.Held)) })
	for _, d := range withPods[:min(len(withPods), mostNamed)] {
		if len(d.Unmanaged) > 0 {
			p.Line("  Nothing will replace these pods of %s: %s.", d.Host, textfile.Foreign(report.Names(d.Unmanaged, mostAlike)))
		}
		if len(d.Held) > 0 {
			p.Line("  These pods will not leave %s by themselves: %s.", d.Host, textfile.Foreign(report.Names(d.Held, mostAlike)))
		}
		for _, fix := range d.Fix.Texts() {
			p.Line("    fix  %s", fix)
		}
	}
	if len(withPods) > mostNamed {
		p.Line("  Further hosts have such pods; to see all: --output json")
	}
}
