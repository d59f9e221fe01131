package main

import (
	"fmt"
	"strings"
)

// A column is one measured value of the summary.
type column struct {
	title, unit string
	value       float64
}

// columns returns the columns for one setting.
func (s series) columns() []column {
	return []column{
		{"init", "", s.ratio(initTime)},
		{"init above the floor", " s", spreadOf(s.aboveFloor(hactl)).Median},
		{"control plane joins", "", s.ratio(planeTime)},
		{"worker joins", "", s.ratio(workerTime)},
		{"worker joins with hactl", " s", spreadOf(s.values(workerTime, hactl)).Median},
		{"3 + 1", "", spreadOf(ratios(s.ready(hactl, s.best(hactl)), s.ready(kubeadm, s.best(kubeadm)))).Median},
	}
}

// The measures that the summary has as well.
var (
	initTime   = measure{"init", "s", forEach(every, isInit, command.wall)}
	planeTime  = measure{"a control plane joins, second and third", "s", forEach(serial, isPlane, command.wall)}
	workerTime = measure{"worker joins", "s", forEach(serial, named("worker-1"), command.wall)}
)

// ratio returns the median of a measure's ratios.
func (s series) ratio(m measure) float64 {
	return spreadOf(ratios(s.values(m, hactl), s.values(m, kubeadm))).Median
}

// aboveFloor returns how much longer each init of a tool took than Kubernetes itself.
func (s series) aboveFloor(of tool) (list []float64) {
	for _, p := range s.Pairs {
		for _, c := range p.Clusters {
			if c.Tool == of {
				list = append(list, c.Commands[0].wall()-p.Floor)
			}
		}
	}
	return list
}

// summary writes the table of all settings. The sentence before it has the worst value of
// each column.
func (r record) summary(b *strings.Builder) {
	var rows strings.Builder
	var worst []column
	for _, s := range r.Series {
		place := s.place()
		fmt.Fprintf(&rows, "| %s | %s | %d |", balancers[place%len(balancers)].title, speeds[place/len(balancers)].title, len(s.Pairs))
		columns := s.columns()
		if worst == nil {
			worst = s.columns()
		}
		for i, c := range columns {
			worst[i].value = max(worst[i].value, c.value)
			fmt.Fprintf(&rows, " %s |", c.cell())
		}
		fmt.Fprintln(&rows)
	}
	fmt.Fprintf(b, "**Compared with kubeadm, hactl took at most %s of the time for init, %s for a control plane to join, %s for a worker to join, and %s until three control planes and a worker are ready.** These are the worst medians of this table, whose rows differ in the load balancer in front of the API servers and in the share of the processors that the nodes get.\n\n",
		percent(worst[0].value), percent(worst[2].value), percent(worst[3].value), percent(worst[5].value))
	fmt.Fprintf(b, "| load balancer | processors | pairs |")
	for _, c := range worst {
		fmt.Fprintf(b, " %s |", c.title)
	}
	fmt.Fprintf(b, "\n|---|---|--:|%s", strings.Repeat("--:|", len(worst)))
	fmt.Fprintf(b, "\n%s\n", rows.String())
	fmt.Fprintf(b, "Cells without a unit are hactl's time divided by kubeadm's. Each is a median over the few pairs of runs that its row lists, so small differences are noise. The floor is what a node needs from the start of the kubelet until the API server is ready. \"3 + 1\" is the time from the first command until three control planes and a worker are Ready, where the nodes join one after the other or at once, whichever is faster with the tool.\n")
}

func percent(ratio float64) string { return fmt.Sprintf("%.0f %%", ratio*100) }

func (c column) cell() string { return fmt.Sprintf("%.2f%s", c.value, c.unit) }
