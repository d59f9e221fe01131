package survival

import (
	"fmt"
	"slices"
	"strings"
)

// explain returns the verdict for a need that the picture afterwards does not meet, or may not.
func (p Picture) explain(answer Answer, need Need, after Picture) Verdict {
	v := Verdict{Answer: answer, Need: need}
	switch need {
	case Quorum:
		v.Why, v.Fixes = p.DescribeQuorum()
	case Serving:
		v.Why, v.Fixes = after.whyNoServer()
	case Endpoint:
		v.Why, v.Fixes = p.whyNoEndpoint(answer)
		v.Fixed = !slices.ContainsFunc(p.Addresses, func(a Address) bool { return !a.Fixed })
	}
	return v
}

// String says what is wrong with a broken link.
func (l Link) String() string { return l[0] + " and " + l[1] + " cannot reach each other" }

// Fix says how to mend a broken link.
func (l Link) Fix() string {
	return "open etcd's peer port, usually 2380, between " + l[0] + " and " + l[1] + ", in both directions"
}

// DescribeQuorum says which members and links etcd lacks, and how to give it one to spare.
func (p Picture) DescribeQuorum() (reason string, fixes []string) {
	if len(p.Members) == 1 {
		return "it is the only member of etcd", nil
	}
	var down, unsure []string
	for _, m := range p.Members {
		switch m.State {
		case Down:
			down = append(down, m.Name)
		case Unsure:
			unsure = append(unsure, m.Name)
		}
	}
	reason = fmt.Sprintf("%d of %d voting members answer", len(p.Members)-len(down)-len(unsure), len(p.Members))
	if len(down) > 0 {
		fixes = append(fixes, "bring back "+list(down))
	}
	if len(unsure) > 0 {
		reason += ", and " + list(unsure) + " may still vote"
		fixes = append(fixes, "find out whether "+list(unsure)+" is slow, or a firewall blocks its client port, usually 2379")
	}
	for _, link := range p.BrokenLinks() {
		reason += ", but " + link.String()
		fixes = append(fixes, link.Fix())
	}
	if len(fixes) == 0 && len(p.Members) == 2 {
		fixes = []string{"add a member: etcd with two members tolerates no failure"}
	}
	return reason, fixes
}

func (p Picture) whyNoServer() (reason string, fixes []string) {
	var stranded []string
	for _, s := range p.Servers {
		if s.State == Up {
			stranded = append(stranded, s.Host)
		}
	}
	if len(stranded) == 0 {
		return "no other API server is ready", nil
	}
	return "the API server of " + list(stranded) + " uses no other member of etcd that reaches the leader",
		[]string{"give --etcd-servers of the API servers all members of etcd"}
}

func (p Picture) whyNoEndpoint(answer Answer) (reason string, fixes []string) {
	var addresses, down []string
	for _, a := range p.Addresses {
		addresses = append(addresses, a.Address)
		for _, h := range a.Holders {
			if h.State == Down && h.Host != "" {
				down = append(down, h.Host)
			}
		}
	}
	if len(down) > 0 {
		fixes = []string{"first bring back what serves it on " + list(down)}
	}
	if answer == Unknown {
		return "it is not known whether another host can serve the endpoint " + list(addresses), fixes
	}
	return "no other host can serve the endpoint " + list(addresses), fixes
}

func list(names []string) string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ", ")
}
