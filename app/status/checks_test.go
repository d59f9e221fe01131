package status

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/health"
)

func whats(findings []faults.Finding) string {
	var list []string
	for _, f := range findings {
		list = append(list, f.What)
	}
	return strings.Join(list, " ")
}

// slowCheck finds its name in each way, after a time.
func slowCheck(name string, takes time.Duration) check {
	find := func() []faults.Finding {
		time.Sleep(takes)
		return []faults.Finding{{What: name}}
	}
	var found []faults.Finding
	return check{
		readMachine: func(context.Context) { found = find() },
		readNodes:   func(context.Context, kube.API, []health.Node) []faults.Finding { return find() },
		readObjects: func(context.Context, kube.API) []faults.Finding { return find() },
		report:      func(_ context.Context, s *health.Status) { s.Findings = append(s.Findings, found...) },
	}
}

func TestChecksReportInTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		urgent := slowCheck("urgent", time.Second)
		urgent.urgent = true
		list := checkList{slowCheck("slow", time.Minute), when(false, slowCheck("skipped", 0)), urgent}
		if got := whats(list.readNodes(t.Context(), nil, nil)); got != "slow urgent" {
			t.Errorf("of the nodes: %s", got)
		}
		if got := whats(list.readObjects(t.Context(), nil)); got != "urgent slow" {
			t.Errorf("of the objects: %s", got)
		}
		s := &health.Status{Healthy: true}
		list.report(t.Context(), s, list.start(t.Context()))
		if got := whats(s.Findings); got != "slow urgent" || s.Healthy {
			t.Errorf("of the machine: %s; healthy: %t", got, s.Healthy)
		}
	})
}
