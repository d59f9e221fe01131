package lbcheck

import (
	"io"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
)

// Answer is what a check found, in one word for programs.
type Answer string

// The answers.
const (
	// Good says that everything asked for is right.
	Good Answer = "good"
	// Refused says that nothing listens: right before init, wrong after it.
	Refused Answer = "refused"
	// NothingBehind says that a balancer listens, and has no API server to
	// pass connections on to: right before init, wrong after it.
	NothingBehind Answer = "nothing-behind"
	// Timeout says that connections come to no end: the balancer cannot
	// reach its nodes, or a filter swallows the packets.
	Timeout Answer = "timeout"
	// Unreachable says that no connection came about for another reason.
	Unreachable Answer = "unreachable"
	// NoAPIServer says that something else answers than an API server.
	NoAPIServer Answer = "no-api-server"
	// OtherCA says that the API server of another cluster answers.
	OtherCA Answer = "other-ca"
	// BadCertificate says that clients refuse a certificate of the cluster's CA
	// for another reason.
	BadCertificate Answer = "bad-certificate"
	// Expired says that a certificate is not valid now.
	Expired Answer = "expired"
	// NameMissing says that a certificate is not valid for the address.
	NameMissing Answer = "name-missing"
	// NotReady says that an API server answers that is not ready.
	NotReady Answer = "not-ready"
	// BackendMissing says that an API server answers by itself and gets no
	// connections through the address.
	BackendMissing Answer = "backend-missing"
	// SlowFailover says that clients were cut off for too long.
	SlowFailover Answer = "slow-failover"

	// The rest are warnings.

	// BackendDown says that an API server answers neither way.
	BackendDown Answer = "backend-down"
	// SingleBalancer says that nothing shows that a second balancer would
	// take over.
	SingleBalancer Answer = "single-balancer"
	// Unverified says that no CA was given to verify certificates with.
	Unverified Answer = "unverified"
	// CutsSlow says that the balancer closes the connections of an API server that only stalls.
	CutsSlow Answer = "cuts-slow"
)

// Code is the exit code of an answer: zero for what needs nothing.
func (a Answer) Code() faults.Code {
	switch a {
	case Good, BackendDown, SingleBalancer, Unverified, CutsSlow, cutsIdle:
		return 0
	case Refused, NothingBehind:
		return faults.CodePreflight
	case Timeout:
		return faults.CodeTimeout
	case OtherCA:
		return faults.CodeUnsafe
	}
	return faults.CodeFailed
}

// Finding is one thing that needs attention.
type Finding struct {
	Answer Answer `json:"answer"`
	faults.Finding
}

// MarshalJSON derives the fields "fix" and "actions" from Fix.
func (f Finding) MarshalJSON() ([]byte, error) { return faults.EncodeFixes(f.fields(), "fix", f.Fix) }

// UnmarshalJSON is the reverse of MarshalJSON.
func (f *Finding) UnmarshalJSON(data []byte) error {
	return faults.DecodeFixes(data, f.fields(), &f.Fix)
}

func (f *Finding) fields() *findingFields { return &findingFields{plainFinding: (*plainFinding)(f)} }

type plainFinding Finding

// findingFields has the fields of a Finding, without its JSON methods and those of its faults.Finding.
type findingFields struct {
	*plainFinding
	faults.NoJSONMethods
}

// finding returns a finding with this answer; why may be nil. Empty fixes are left out.
func (a Answer) finding(what string, why error, fixes ...string) Finding {
	fixes = slices.DeleteFunc(fixes, func(fix string) bool { return fix == "" })
	f := Finding{a, faults.Finding{What: what, Fix: faults.Words(fixes...)}}
	if why != nil {
		f.Why = why.Error()
	}
	return f
}

// Backend is one API server, seen through the address.
type Backend struct {
	Name    string `json:"name"`
	Address string `json:"address,omitempty"`
	// Connections is how many of those that were made ended there.
	Connections int `json:"connections"`
}

// Gap is how long clients were cut off while failover was measured.
type Gap struct {
	Seconds float64       `json:"seconds"` // the longest one, 0 for none
	Tries   int           `json:"tries"`
	Failed  int           `json:"failed"`
	Watched time.Duration `json:"-"`
	// Open says that it had not ended when the measurement ended.
	Open bool `json:"open,omitempty"`
}

// Report is what a check found.
type Report struct {
	Address string `json:"address"`
	// Addresses are those that the name leads to.
	Addresses []string `json:"addresses,omitempty"`
	// Answer is the first problem's, or Good.
	Answer   Answer    `json:"answer"`
	Problems []Finding `json:"problems,omitempty"`
	Warnings []Finding `json:"warnings,omitempty"`
	Backends []Backend `json:"backends,omitempty"`
	Failover *Gap      `json:"failover,omitempty"`
	// NotTried is what the answer does not cover.
	NotTried []string `json:"notTried,omitempty"`
}

// Code is the exit code of the report: that of the first problem.
func (r *Report) Code() faults.Code { return r.Answer.Code() }

// Text writes the report for people, the problems first.
func (r *Report) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("%s: %s", r.Address, r.Answer)
	for _, b := range r.Backends {
		p.Line("  %-20s %-24s %d connections", b.Name, b.Address, b.Connections)
	}
	if g := r.Failover; g != nil {
		p.Line("  longest gap %.1fs; %d of %d connections failed", g.Seconds, g.Failed, g.Tries)
	}
	for _, list := range []struct {
		kind     string
		findings []Finding
	}{{"problem", r.Problems}, {"warning", r.Warnings}} {
		for _, f := range list.findings {
			p.Line("%s: %s", list.kind, f.What)
			if f.Why != "" {
				p.Line("  why  %s", f.Why)
			}
			for _, fix := range f.Fix.Texts() {
				p.Line("  fix  %s", fix)
			}
		}
	}
	for _, what := range r.NotTried {
		p.Line("not tried: %s", what)
	}
	return p.Err
}

// add files a finding once: the same thing may be found at each connection.
func (r *Report) add(f Finding) {
	list := &r.Problems
	if f.Answer.Code() == 0 {
		list = &r.Warnings
	}
	for _, have := range *list {
		if have.Answer == f.Answer && have.What == f.What {
			return
		}
	}
	*list = append(*list, f)
}

func rank(a Answer) int {
	if a == OtherCA {
		return 0
	}
	return 1
}

// close sets the answer. What explains the rest comes first: nothing can be
// said of another cluster's names.
func (r *Report) close() {
	slices.SortStableFunc(r.Problems, func(a, b Finding) int {
		return rank(a.Answer) - rank(b.Answer)
	})
	r.Answer = Good
	if len(r.Problems) > 0 {
		r.Answer = r.Problems[0].Answer
	}
}
