package survival

import "slices"

// LostEndpointFix is the fix for an endpoint that nothing serves any more.
const LostEndpointFix = "follow these steps: hactl help recovery.md the-endpoint-is-lost"

// Now answers whether clients of the endpoint can use the API. An answer of the endpoint counts more than what
// is known of its holders. The verdict has only Answer and Need.
func (p Picture) Now() Verdict {
	for _, need := range []Need{Quorum, Serving, Endpoint} {
		// A server that requires credentials answers a probe even without etcd.
		isDisproved := p.Probe == Up && need != Quorum
		if p.has(need) && p.Has(need) == No && !isDisproved {
			return Verdict{Answer: No, Need: need}
		}
	}
	if p.Probe == Up || p.Probe == "" && p.Has(Endpoint) == Yes {
		return Verdict{Answer: Yes}
	}
	v := Verdict{Answer: Unknown, Need: Serving}
	if p.Probe == Down {
		v.Answer = No
	}
	if slices.ContainsFunc(p.Servers, func(s Server) bool { return s.State == Up }) {
		v.Need = Endpoint
	}
	return v
}

// Stranded returns the addresses of the endpoint that only hosts which are gone could serve.
func (p Picture) Stranded(isGone func(host string) bool) []Address {
	stranded := slices.DeleteFunc(slices.Clone(p.Addresses), func(a Address) bool {
		remains := func(h Holder) bool { return h.Host == "" || !isGone(h.Host) }
		return len(a.Holders) == 0 || slices.ContainsFunc(a.Holders, remains)
	})
	if p.Probe == Up && len(stranded) == len(p.Addresses) { // another machine has taken one over
		return nil
	}
	return stranded
}
