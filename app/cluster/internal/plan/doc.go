// Package plan decides what to run on which host. A plan is a pure function of the file and of
// what the hosts report: this package does no I/O, and keeps no state between runs.
//
// A plan only orders commands that a person could type. The planners ask package view about the hosts,
// and write the types of package step. Package verify checks each finished plan against the
// invariants, and each node still decides whether its command is safe.
package plan
