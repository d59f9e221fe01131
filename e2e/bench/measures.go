package main

import (
	"slices"
	"strings"
)

// A measure is one line of the report.
type measure struct {
	name string
	unit string
	// of returns the values of one cluster, as many for each tool.
	of func(cluster) []float64
}

// section is one table of the report.
type section struct {
	title    string
	measures []measure
}

func sections() []section {
	return []section{
		{"Time", []measure{
			initTime,
			{"second control plane joins", "s", forEach(serial, named("cp-2"), command.wall)},
			{"third control plane joins", "s", forEach(serial, named("cp-3"), command.wall)},
			planeTime,
			workerTime,
			{"all three join, started in the same second", "s", joinsOf(atOnce)},
			{"first command to all Ready, joins one after the other", "s", readyOf(serial)},
			{"first command to all Ready, joins at once", "s", readyOf(atOnce)},
		}},
		{"CPU time, user and system", []measure{
			{"init", "s", forEach(every, isInit, cpu)},
			{"a control plane joins", "s", forEach(every, isPlane, cpu)},
			{"worker joins", "s", forEach(every, named("worker-1"), cpu)},
			{"all four commands", "s", allCPU},
		}},
		{"Peak memory", []measure{
			{"init", "MB", forEach(every, isInit, peak)},
			{"a control plane joins", "MB", forEach(every, isPlane, peak)},
			{"worker joins", "MB", forEach(every, named("worker-1"), peak)},
		}},
	}
}

// every selects both modes.
const every mode = ""

// forEach returns the value of each selected command.
func forEach(how mode, which func(command) bool, value func(command) float64) func(cluster) []float64 {
	return func(c cluster) (list []float64) {
		if how != every && c.Mode != how {
			return nil
		}
		for _, x := range c.Commands {
			if which(x) {
				list = append(list, value(x))
			}
		}
		return list
	}
}

func isInit(c command) bool { return c.Node == "cp-1" }

// isPlane selects the control planes that join.
func isPlane(c command) bool { return strings.HasPrefix(c.Node, "cp-") && !isInit(c) }

func named(name string) func(command) bool { return func(c command) bool { return c.Node == name } }

func cpu(c command) float64  { return c.CPU }
func peak(c command) float64 { return float64(c.Peak) / 1e6 }

// used is the CPU time of all nodes while the command ran.
func used(c command) float64 { return c.Used }

// mapped and unmapped are the two parts of peak.
func mapped(c command) float64   { return float64(c.Mapped) / 1e6 }
func unmapped(c command) float64 { return peak(c) - mapped(c) }

func allCPU(c cluster) []float64 {
	sum := 0.0
	for _, x := range c.Commands {
		sum += x.CPU
	}
	return []float64{sum}
}

func readyOf(how mode) func(cluster) []float64 {
	return func(c cluster) []float64 {
		if c.Mode != how {
			return nil
		}
		return []float64{c.Ready}
	}
}

// joinsOf measures from the start of the first join to the end of the last.
func joinsOf(how mode) func(cluster) []float64 {
	return func(c cluster) []float64 {
		if c.Mode != how {
			return nil
		}
		begin, end := c.Commands[1].Start, 0.0
		for _, x := range c.Commands[1:] {
			begin, end = min(begin, x.Start), max(end, x.End)
		}
		return []float64{end - begin}
	}
}

// values returns the values of a measure for a tool, in the order of the pairs.
func (s series) values(m measure, of tool) (list []float64) {
	for _, p := range s.Pairs {
		for _, c := range p.Clusters {
			if c.Tool == of {
				list = append(list, m.of(c)...)
			}
		}
	}
	return list
}

// ready returns a tool's times until all nodes are Ready in one mode.
func (s series) ready(of tool, how mode) []float64 {
	return s.values(measure{of: readyOf(how)}, of)
}

// best returns the mode with the tool's lowest median.
func (s series) best(of tool) mode {
	if spreadOf(s.ready(of, atOnce)).Median < spreadOf(s.ready(of, serial)).Median {
		return atOnce
	}
	return serial
}

// typical returns the cluster whose time until Ready is closest to the median.
func (s series) typical(of tool, how mode) cluster {
	var all []cluster
	for _, p := range s.Pairs {
		for _, c := range p.Clusters {
			if c.Tool == of && c.Mode == how {
				all = append(all, c)
			}
		}
	}
	slices.SortFunc(all, func(a, b cluster) int {
		if a.Ready < b.Ready {
			return -1
		}
		return 1
	})
	return all[(len(all)-1)/2]
}
