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

// An end is a moment until which a creation is timed, in seconds since its first command.
type end func(cluster) float64

func allReady(c cluster) float64 { return c.Ready }

func working(c cluster) float64 { return c.Working }

// in returns the time until this end for the clusters of one mode. A record from before an
// end was measured has no value for it.
func (until end) in(how mode) func(cluster) []float64 {
	return func(c cluster) []float64 {
		if c.Mode != how || until(c) == 0 {
			return nil
		}
		return []float64{until(c)}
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

// times returns a tool's times until an end, in one mode.
func (s series) times(until end, of tool, how mode) []float64 {
	return s.values(measure{of: until.in(how)}, of)
}

// best returns the mode with the tool's lowest median.
func (s series) best(until end, of tool) mode {
	if spreadOf(s.times(until, of, atOnce)).Median < spreadOf(s.times(until, of, serial)).Median {
		return atOnce
	}
	return serial
}
