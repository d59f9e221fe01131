package plan

import (
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/split"
	"github.com/hactl/hactl/phases/shared/sealed"
	"github.com/hactl/hactl/phases/snapshot"
)

// GivenUpPrefix begins the names of the stored snapshots whose data a recovery has given up.
const GivenUpPrefix = "before-recovery-"

// saveSides saves the data that a recovery gives up, with the key of the snapshot that replaces it if there is one.
// A repeated run saves again what is left of it, because nothing proves that it has not been used since.
func (r *recoverer) saveSides(sides []split.Side, from Snapshot) {
	var list []step.Task
	for _, side := range sides {
		hosts := where(r.hostsOf(side), func(h spec.Host) bool { return r.Facts(h).Etcd.HasData && !r.Facts(h).Etcd.Recovering })
		if len(hosts) == 0 {
			continue
		}
		h := r.longestLog(hosts)
		list = append(list, task(h, "the data of "+side.Names()+" is given up", r.save(h, from)))
	}
	slices.SortFunc(list, func(x, y step.Task) int { return strings.Compare(x.Host, y.Host) })
	r.add(step.Stage{Name: "save", Pace: step.Serial}, list...)
}

// save returns the step that saves the data of a host's member, and says how to get it back.
func (r *recoverer) save(h spec.Host, from Snapshot) step.Step {
	name := GivenUpPrefix + h.Name + "-" + r.Facts(h).Time.UTC().Format("20060102T150405Z") + ".snapshot"
	s := hactl(h, "etcd", "snapshot", "save", snapshot.Dir+"/"+name, "--own-member").does(step.WritesFiles).As(step.Export)
	s.Path = snapshot.Dir + "/" + name
	then := "and then"
	recipient := sealed.RecipientOf(config.Secret(from.Key))
	switch {
	case from.KeyFlag == identityFlag && recipient != "":
		s = s.With("--recipient", recipient)
		then += ", with the same --identity"
	case from.KeyFlag != identityFlag && from.KeyFlag != "":
		s = s.With(from.KeyFlag, "-").Reading(from.Key)
		then += ", with the same passphrase"
	default:
		s = s.With("--plain")
		r.caveat(s.Path + " on " + h.Name + " is not encrypted; delete it together with the old data")
	}
	r.caveat("to get the present data of " + h.Name + " back, first: hactl cluster snapshot fetch " + name + "\n" +
		then + ": hactl cluster recover --snapshot " + name + " --allow-data-loss")
	return s
}
