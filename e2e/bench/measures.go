//go:build linux

package main

import "strings"

// A measure is one line of the report.
type measure struct {
	name string
	unit string
	// of returns the values of one cluster, as many for each tool.
	of func(cluster) []float64
}

var (
	initTime   = measure{"init", "s", forEach(every, isInit, command.wall)}
	planeTime  = measure{"a control plane joins", "s", forEach(serial, isPlane, command.wall)}
	workerTime = measure{"a worker joins", "s", forEach(serial, named("worker-1"), command.wall)}

	measures = []measure{
		initTime, planeTime, workerTime,
		{"CPU time of all four commands", "s", allCPU},
		{"peak memory of init", "MB", forEach(every, isInit, peak)},
	}
)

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

func peak(c command) float64 { return float64(c.Peak) / 1e6 }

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
