package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/shell"
)

// unreachable returns the fault of a command to which no host has answered, otherwise nil. The operator's own
// connection is then likelier to be broken than all hosts are, so it advises nothing that gives one up.
func (in Input) unreachable(f *fleet.Fleet, code faults.Code) *faults.Fault {
	tried := slices.DeleteFunc(slices.Clone(in.Spec.Hosts), func(h spec.Host) bool { return f.Silent[h.Name] == nil || h.Absent })
	if len(f.Hosts) > 0 || len(tried) == 0 {
		return nil
	}
	var causes []string
	hosts := map[string][]string{}
	for _, h := range tried {
		cause := strings.NewReplacer(remote.ErrSilent.Error()+": ", "", "ssh: connect to host "+h.Address.String()+" ", "").Replace(f.Silent[h.Name].Error())
		if hosts[cause] == nil {
			causes = append(causes, cause)
		}
		hosts[cause] = append(hosts[cause], h.Name)
	}
	var why []error
	for _, cause := range causes[:min(len(causes), mostNamed)] {
		why = append(why, fmt.Errorf("%s (%s)", textfile.Foreign(cause), report.Names(hosts[cause], mostNamed)))
	}
	what, login := fmt.Sprintf("cannot reach any of the %d hosts over SSH", len(tried)), []string{"ssh"}
	if len(tried) == 1 {
		what = "cannot reach " + tried[0].Name + " over SSH"
	}
	if file := in.Spec.SSH.ConfigFile; file != "" {
		login = append(login, "-F", file)
	}
	if user := in.Spec.SSH.User; user != "" && !strings.Contains(tried[0].Destination, "@") {
		login = append(login, "-l", user)
	}
	trial := shell.Quote(append(login, tried[0].Destination, "true")...)
	fixes := []string{"check the addresses in " + in.Spec.Source + " and your VPN; try: " + trial}
	fixes = append(fixes, remote.AliasFix(tried[0].Destination)...)
	fixes = append(fixes, "if the link is only slow, raise ConnectTimeout in your SSH configuration")
	return code.Fault(what, errors.Join(why...), fixes...)
}

func findingOf(f *faults.Fault) faults.Finding {
	return faults.Finding{What: f.What, Why: f.Why.Error(), Fix: f.Fixes.InWords()}
}

// adviseOnSilentPlanes returns the advice for a lock that too few control planes hold.
func (in Input) adviseOnSilentPlanes(f *fleet.Fleet) fleet.Advisor {
	return func(ctx context.Context, silent []string) []string {
		return observe.Members(ctx, f, in.Spec).WithoutPlanes(silent)
	}
}
