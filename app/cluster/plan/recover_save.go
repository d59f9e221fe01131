package plan

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// GivenUpPrefix begins the names of the stored snapshots whose data a recovery has given up.
const GivenUpPrefix = "before-recovery-"

// saveSides saves the data that a recovery gives up, and reports whether there is any. A repeated run saves again what
// is left of it, because nothing proves that it has not been used since.
func (r *recoverer) saveSides(sides []split.Side) bool {
	var list []step.Task
	for _, side := range where(sides, r.saves) {
		hosts := where(r.hostsOf(side), func(h spec.Host) bool { return r.Facts(h).Etcd.HasData && !r.Facts(h).Etcd.Recovering })
		for _, h := range where(hosts, func(h spec.Host) bool { return damagedData(r.Facts(h)) != nil }) {
			r.caveat("the data of " + h.Name + " is damaged, so it is not saved, but only moved aside")
		}
		if hosts = where(hosts, func(h spec.Host) bool { return damagedData(r.Facts(h)) == nil }); len(hosts) == 0 {
			continue
		}
		h := r.longestLog(hosts)
		steps := []step.Step{r.save(h)}
		if h.Name == r.lead.Name && !side.Quorum && !r.resetsLead() { // it rebuilds in place, and so would still run
			steps = append(stopSteps(h), steps...)
			r.stopsLead = true
		}
		list = append(list, task(h, "the data of "+side.Names()+" is given up", steps...))
	}
	slices.SortFunc(list, func(x, y step.Task) int { return strings.Compare(x.Host, y.Host) })
	r.add(step.Stage{Name: "save", Pace: step.Serial}, list...)
	return len(list) > 0
}

// save returns the step that saves the data of a host's member, with the key of the snapshot that replaces it if there
// is one, and says how to get it back.
func (r *recoverer) save(h spec.Host) step.Step {
	name := GivenUpPrefix + h.Name + "-" + r.Facts(h).Time.UTC().Format("20060102T150405Z") + ".snapshot"
	r.run.Saved = append(r.run.Saved, name)
	s := hactl(h, "etcd", "snapshot", "save", snapshot.Dir+"/"+name, "--own-member").does(step.WritesFiles).As(step.Export)
	s.Path = snapshot.Dir + "/" + name
	key := ""
	recipient := sealed.RecipientOf(config.Secret(r.from.Key))
	switch {
	case r.from.KeyFlag == identityFlag && recipient != "":
		s = s.With("--recipient", recipient)
		key = ", with the same --identity"
	case r.from.KeyFlag != identityFlag && r.from.KeyFlag != "":
		s = s.With(r.from.KeyFlag, "-").Reading(r.from.Key)
		key = ", with the same passphrase"
	default:
		s = s.With("--plain")
		r.caveat(s.Path + " on " + h.Name + " is not encrypted; delete it together with the old data")
	}
	r.caveat("to get the present data of " + h.Name + " back" + restoreSaved(name, key))
	return s
}

// restoreSaved returns the command that goes back to a stored snapshot. Key says how to open it.
func restoreSaved(name, key string) string {
	return key + ": hactl cluster recover --snapshot " + name + " --allow-data-loss"
}
