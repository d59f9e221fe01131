//go:build linux

package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/e2e/machine"
)

// page returns the record in Markdown, as a part of docs/measurements.md.
func (r record) page() string {
	var b strings.Builder
	total := r.sum()
	drawn := len(slices.DeleteFunc(slices.Clone(r.Results), result.isSlow))
	fmt.Fprintf(&b, "**%d of %d faults of %d kinds passed at the first attempt**: %d random ones and %d slow ones, with %d acknowledged writes and %d answered reads.\n",
		total.passed, total.count, len(r.groups()), drawn, len(r.Results)-drawn, r.Writes, r.Reads)
	fmt.Fprintf(&b, "\nMeasured by `make chaos FAULTS=%d SEED=%d` on %s, with %s.\n", drawn, r.Seed, r.Machine, machine.Describe(r.Versions))
	r.writeFailures(&b)
	r.writeGaps(&b)
	fmt.Fprintf(&b, "\nA new cluster is created after every %d faults. One client writes and one reads, each at most ten times per second, with a new connection and a timeout of %s. A run with fewer than %.0f answers per second fails. A fault fails if the cluster is not healthy within %s, or if a gap exceeds %s, unless it affects the only load balancer, one of two voting members, or all of etcd.\n",
		epoch, answerLimit, minRate, healthyLimit, maxGap)
	return b.String()
}

// writeGaps lists the kinds that have stopped writes for long.
func (r record) writeGaps(b *strings.Builder) {
	b.WriteString("\n| Fault | faults | longest gap between writes | healthy again, median |\n|---|--:|--:|--:|\n")
	var rest group
	for _, g := range r.groups() {
		if g.gap > maxGap.Seconds() {
			fmt.Fprintf(b, "| %s | %d | %.1f s | %.1f s |\n", g.kind, g.count, g.gap, g.healthy)
		} else {
			rest.count, rest.gap = rest.count+g.count, max(rest.gap, g.gap)
		}
	}
	if rest.count > 0 {
		fmt.Fprintf(b, "| all other kinds | | %.1f s | |\n", rest.gap)
	}
}

// writeFailures lists the errors, if there are any.
func (r record) writeFailures(b *strings.Builder) {
	for _, text := range r.OtherErrors {
		fmt.Fprintf(b, "\n**Error outside of a fault:** %s\n", text)
	}
	for _, x := range r.Results {
		if x.Problem != "" {
			fmt.Fprintf(b, "\nFault %d failed (%s): %s\n", x.Number, x.fault, x.Problem)
		}
	}
}
