// Package plan decides what to run on which host. A plan is a pure function of the file and of
// what the hosts report: this package does no I/O, and keeps no state between runs.
//
// A plan only orders commands that a person could type. The planners ask package view about the hosts,
// and write the types of package step. Package verify checks each finished plan against the
// invariants, and each node still decides whether its command is safe.
//
// A planner is a type that embeds builder, and whose method plan has the order of a command's stages.
// The builder has only what several planners share. A planner with several files gives them its prefix:
//
//	applier    apply*.go, with addonPlanner in addons*.go and upgrader in upgrade*.go
//	relocator  relocate.go, for an apply that finds new addresses
//	recoverer  recover*.go
//	repairer   repair*.go
//	rebooter, renewer, resetter, caRotator and settler have one file each
//
// What needs no builder has a package below this one: diagnosis, labeling, summary and trial.
//
// A new planner's method plan is called inside build. A new rule for all plans goes into verify, with a bad plan and
// a good one in its test.
//
// All recoveries have one planner. They differ only in the choice of data, and then share their stages. Members tells
// every command whether one is unfinished, and all advice about a silent host comes from Members.Silence.
package plan
