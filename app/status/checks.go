package status

import (
	"context"
	"slices"
	"sync"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/health"
)

// checks returns what status looks at beyond health.Gather, in the order in which it reports.
func (x *session) checks() checkList {
	damage := &diagnosis{session: x}
	return checkList{
		{report: reportProxy},
		{report: x.reportAddress},
		adviceCheck(removedProxy),
		x.policiesCheck(),
		awaitedCheck(),
		x.pressureCheck(),
		x.signalsCheck(),
		{readNodes: x.unreachableKubelets},
		x.balancerPortCheck(),
		x.keysCheck(),
		originCheck(),
		when(x.onNode() && x.diagnosesMachine(), x.renewalCheck()),
		when(x.ownServer != "" && x.diagnosesMachine(), x.backupCheck()),
		{readObjects: x.joinProblems},
		{readObjects: brokenConfig},
		{readObjects: deadWebhooks},
		when(x.in.Diagnose, check{report: x.reportLoopback}),
		{report: x.reportUnfinished},
		when(x.onNode(), check{report: x.reportTraps}),
		when(x.onNode(), x.groupCheck()),
		when(x.onNode() && x.diagnosesMachine(), check{report: x.reportRegistries}),
		when(x.onNode(), check{report: x.reportStaleCopies}),
		when(x.in.ManualChanges && x.ownServer != "", check{report: x.reportManualChanges}),
		when(x.in.Diagnose && x.in.Kubeconfig == "", check{readMachine: damage.search, report: damage.reportLate}),
		outdatedCheck(),
		{report: x.reportEtcdFlaws},
		adviceCheck(pinnedEtcd),
		adviceCheck(x.podNetworkFlaws),
		guardCheck(),
		when(x.onNode() && x.diagnosesMachine(), check{report: x.reportOpenTunnel}),
		when(x.onNode() && x.diagnosesMachine(), x.runtimeFlawsCheck()),
		x.lossCheck(),
		{report: damage.explain},
		when(x.diagnosesMachine() && x.in.Kubeconfig == "", check{report: x.reportChanges}),
	}
}

// A check looks at one subject. All checks read first, and then they report one after the other. Each step
// may be nil.
type check struct {
	// readMachine runs beside all else, from the start.
	readMachine func(context.Context)
	// readNodes runs beside its kind, if the API lists the nodes. Its findings say why pods do not work.
	readNodes func(context.Context, kube.API, []health.Node) []faults.Finding
	// readObjects runs after others of its kind, whose answers it shares, if an API server answers. Its findings say
	// why nodes cannot join.
	readObjects func(context.Context, kube.API) []faults.Finding
	// urgent puts readObjects before the others, which may use up the time.
	urgent bool
	// report adds findings or advice. It does not set Healthy.
	report func(context.Context, *health.Status)
}

// when returns a check that does nothing unless it applies.
func when(applies bool, c check) check {
	if !applies {
		return check{}
	}
	return c
}

// adviceCheck advises what a function finds among the cluster's objects.
func adviceCheck(read func(context.Context, kube.API) []string) check {
	var advice []string
	return check{
		readObjects: func(ctx context.Context, api kube.API) []faults.Finding {
			advice = read(ctx, api)
			return nil
		},
		report: func(_ context.Context, s *health.Status) { s.Advice = s.Advice.And(advice...) },
	}
}

type checkList []check

// start begins to read the machine. Each check's report waits on the group with the same index.
func (list checkList) start(ctx context.Context) []sync.WaitGroup {
	reading := make([]sync.WaitGroup, len(list))
	for i, c := range list {
		if c.readMachine != nil {
			reading[i].Go(func() { c.readMachine(ctx) })
		}
	}
	return reading
}

func (list checkList) readNodes(ctx context.Context, api kube.API, nodes []health.Node) []faults.Finding {
	findings := make([][]faults.Finding, len(list))
	var reading sync.WaitGroup
	for i, c := range list {
		if c.readNodes != nil {
			reading.Go(func() { findings[i] = c.readNodes(ctx, api, nodes) })
		}
	}
	reading.Wait()
	return slices.Concat(findings...)
}

func (list checkList) readObjects(ctx context.Context, api kube.API) (findings []faults.Finding) {
	for _, urgent := range []bool{true, false} {
		for _, c := range list {
			if c.readObjects != nil && c.urgent == urgent {
				findings = append(findings, c.readObjects(ctx, api)...)
			}
		}
	}
	return findings
}

// report lets each check add to a status, and derives the verdict from the findings.
func (list checkList) report(ctx context.Context, s *health.Status, reading []sync.WaitGroup) {
	for i, c := range list {
		reading[i].Wait()
		if c.report != nil {
			c.report(ctx, s)
		}
		s.Healthy = len(s.Findings) == 0
	}
}
