package cluster

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/profile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

// reportAgainstFile adds the differences that cannot wait for the next plan. While a command is at work, they may be
// its intermediate state, and are only advice.
func (r *StatusResult) reportAgainstFile(ctx context.Context, f *fleet.Fleet, seen *observe.Examination) {
	found := unequalCopies(seen, r.Damage)
	if missing := seen.MissingProtections(ctx, f); len(missing) > 0 {
		off := faults.Finding{What: "the file asks for protection that is off: " + strings.Join(missing, ", "), Code: faults.ProtectionOff}
		found = append(found, off.With(faults.Operator.Run("if your file is up to date", "hactl cluster apply")))
	}
	for _, finding := range found {
		if seen.IsChanging() {
			r.Cluster.Advice = r.Cluster.Advice.And(finding.What + "; a command is at work, which may change that")
			continue
		}
		r.Cluster.Findings = append(r.Cluster.Findings, finding)
		r.Cluster.Healthy = false
	}
}

// copies are those of one file that are meant to be equal.
type copies struct {
	path string
	// wanted is the sum of the file's entry, "" without one. Selectors may give control planes different entries.
	wanted string
	// sums are in the order in which they were seen, and holders has the hosts with each.
	sums    []string
	holders map[string][]string
	readers []string
}

// unequalCopies names the files that components read, and of which control planes have different copies. It leaves
// out the copies that are damage, and the certificates that a rotation replaces host by host.
func unequalCopies(seen *observe.Examination, damage []nodeinfo.Damage) (findings []faults.Finding) {
	var all []*copies
	for _, h := range seen.Spec.Present(spec.ControlPlane) {
		facts := seen.Hosts[h.Name]
		if facts == nil || facts.Role != nodeinfo.ControlPlane || facts.Unfinished {
			continue
		}
		wanted := map[string]string{}
		for _, entry := range seen.Spec.FilesOf(h) {
			wanted[entry.To] = entry.SHA256
		}
		for _, file := range seen.Spec.SharedFiles(h) {
			isDamaged := slices.ContainsFunc(damage, func(d nodeinfo.Damage) bool { return d.Node == h.Name && d.Thing == file })
			mayRotate := seen.Report.Rotation != nil && strings.HasPrefix(file, seen.Spec.Cluster.CertificatesDir+"/")
			if facts.Files[file] == "" || len(facts.Readers[file]) == 0 || isDamaged || mayRotate {
				continue
			}
			i := slices.IndexFunc(all, func(c *copies) bool { return c.path == file && c.wanted == wanted[file] })
			if i < 0 {
				i = len(all)
				all = append(all, &copies{path: file, wanted: wanted[file], holders: map[string][]string{}})
			}
			all[i].add(h.Name, facts)
		}
	}
	for _, c := range all {
		if len(c.sums) > 1 {
			findings = append(findings, c.finding())
		}
	}
	return findings
}

func (c *copies) add(host string, facts *nodeinfo.Facts) {
	sum := facts.Files[c.path]
	if c.holders[sum] == nil {
		c.sums = append(c.sums, sum)
	}
	c.holders[sum] = append(c.holders[sum], host)
	c.readers = slices.Compact(slices.Sorted(slices.Values(slices.Concat(c.readers, facts.Readers[c.path]))))
}

func (c *copies) finding() faults.Finding {
	var versions []string
	for i, sum := range c.sums {
		which := "another"
		if sum == c.wanted {
			which = "the content of your file"
		} else if i == 0 {
			which = "one content"
		}
		versions = append(versions, which+" on "+report.Names(c.holders[sum], report.Most))
	}
	f := faults.Finding{
		What:  "the control planes have different copies of " + c.path,
		Why:   "it is read by " + textfile.Foreign(report.Names(c.readers, report.Most)) + "; " + strings.Join(versions, "; "),
		Code:  faults.CopiesDiffer,
		Thing: c.path,
	}
	if c.wanted == "" && path.Dir(c.path) == profile.Dir {
		return f.With(faults.Operator.Run("see the change, and how to revert it", "hactl cluster diff "+Quote(c.path)))
	}
	if c.wanted == "" {
		return f.With(faults.Operator.Run("list the right copy in files, with role: control-plane, and then", "hactl cluster apply"))
	}
	return f.With(faults.Operator.Run("if your file has the right content", "hactl cluster apply"))
}
