package verify

import (
	"errors"
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/report"
)

const seeStatus = "first bring those back; see what is wrong: hactl cluster status"

// checkQuorum asks the rule about the members before a step and after it, and about a member that pauses.
func (f *forecast) checkQuorum(t step.Task, s step.Step, before survival.Picture) *Violation {
	if v := before.Becoming(f.etcd); f.refuses(v) {
		what := "etcd would lose its quorum without it"
		if v.Answer == survival.Unknown {
			what = "cannot tell whether etcd keeps its quorum without it"
		}
		return f.quorumFault(t.Host, what, v, "remove absent: true from "+t.Host)
	}
	if !s.Has(step.PausesMember, step.Reboots) || f.Consent.AllowOutage {
		return nil
	}
	v := f.etcd.Without(survival.Loss{Host: s.Host, Parts: survival.EtcdMember})
	switch {
	case !f.refuses(v):
		return nil
	case v.Answer == survival.Unknown:
		return f.quorumFault(s.Host, "cannot tell whether etcd keeps its quorum while it restarts", v, AllowOutageFix)
	}
	return f.quorumFault(s.Host, "etcd would have no quorum while it restarts", v, AllowOutageFix)
}

// refuses lets no doubt stop the rescue of an API that is down, or a rebuild, which has its own proofs.
func (f *forecast) refuses(v survival.Verdict) bool {
	isBeyondDoubt := f.Intent == view.Rebuild || f.Intent.Rescues() && f.Observed.Cluster == nil
	return v.Answer == survival.No || v.Refuses() && !isBeyondDoubt
}

func (f *forecast) quorumFault(host, what string, v survival.Verdict, lastFix string) *Violation {
	var fixes []string
	for _, link := range f.etcd.BrokenLinks() {
		fixes = append(fixes, textfile.Foreign(link.Fix()))
	}
	var silent []string
	for _, m := range f.etcd.Members {
		if m.State != survival.Up && m.Host != host {
			silent = append(silent, m.Name)
		}
	}
	why := v.Why
	switch {
	case f.etcd.Has(survival.Quorum) == survival.Unknown && v.Answer == survival.Unknown:
		fixes = append(fixes, "see what is wrong: hactl cluster status")
	case len(silent) > 0:
		why += "; no answer from " + report.Names(silent, report.Most)
		fixes = append(fixes, seeStatus)
	}
	return Violates(host, what, errors.New(textfile.Foreign(why)), append(fixes, lastFix)...)
}

// checkOutage refuses a restart for which no other host stands in.
func (f *forecast) checkOutage(s step.Step) *Violation {
	if !s.Has(step.Restarts) || f.Consent.AllowOutage {
		return nil
	}
	if f.servers[s.Host] != nil && len(f.servers) == 1 {
		return Violates(s.Host, "the API may be unavailable while it restarts", errors.New("it is the only control plane"), AllowOutageFix)
	}
	loss, verb := survival.Loss{Host: s.Host, Parts: survival.APIServer}, "restarts"
	if s.Has(step.Reboots) {
		loss.Parts = survival.Machine
		verb = "reboots"
	} else if f.servers[s.Host] == nil {
		loss.Parts = survival.EtcdMember
	}
	v := f.withoutQuorum(f.picture(f.endpoint)).Without(loss)
	switch {
	case v.Answer == survival.Yes || v.Need == survival.Quorum: // checkQuorum and the node's command ask about that
	case v.Fixed && !s.Has(step.Reboots):
		f.plan.ClientsMayWait = true
		f.note("only %s serves the endpoint, so clients have to wait if its API server restarts", s.Host)
	case v.Need == survival.Serving && !s.Has(step.Reboots) && f.Intent.Rescues(): // a repair goes on with the other servers
		f.plan.ClientsMayWait = true
	case !f.refuses(v):
		f.warnOfEndpoint()
	case v.Need == survival.Endpoint:
		return Violates(s.Host, "no other host can serve the endpoint "+f.endpoint.String()+" while it "+verb, nil, f.fixesOf(v, AllowOutageFix)...)
	default:
		return Violates(s.Host, "the API would stop while it "+verb, errors.New(textfile.Foreign(v.Why)), f.fixesOf(v, AllowOutageFix)...)
	}
	return nil
}

// withoutQuorum leaves out members that allow no answer, so that the rule goes on to the servers.
func (f *forecast) withoutQuorum(p survival.Picture) survival.Picture {
	if p.Has(survival.Quorum) != survival.Yes {
		p.Members = nil
		p.Unlisted = ""
	}
	return p
}

func (f *forecast) fixesOf(v survival.Verdict, more ...string) (fixes []string) {
	for _, fix := range v.Fixes {
		fixes = append(fixes, textfile.Foreign(fix))
	}
	if len(fixes) > 0 {
		fixes = append(fixes, "see what is wrong: hactl cluster status")
	}
	return slices.Concat(fixes, more)
}

func (f *forecast) warnOfEndpoint() {
	f.plan.ClientsMayWait = true
	f.note("hactl cannot see which hosts can serve the endpoint %s, so clients may lose the API", f.endpoint)
}
