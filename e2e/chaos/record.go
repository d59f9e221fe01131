//go:build linux

package main

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/hactl/hactl/e2e/machine"
)

// record has the first attempt at each fault of one seed, by one build on one machine.
type record struct {
	Machine       machine.Machine
	Build         string // the SHA-256 of hactl
	Versions      []machine.Version
	Seed          uint64
	Results       []result
	Writes, Reads int // the answered ones
	Took          time.Duration
	OtherErrors   []string // errors outside of a fault
}

// openRecord returns the record that this run adds to. A run that begins with the first fault
// gets an empty one.
func (o options) openRecord() (record, error) {
	program, readErr := os.ReadFile(o.hactl)
	this, err := machine.This()
	if err := errors.Join(readErr, err); err != nil {
		return record{}, err
	}
	empty := record{Machine: this, Build: fmt.Sprintf("%x", sha256.Sum256(program)), Seed: o.seed}
	if o.raw == "" || o.from <= 1 {
		return empty, nil
	}
	data, err := os.ReadFile(o.raw)
	if errors.Is(err, fs.ErrNotExist) {
		return empty, nil
	}
	if err != nil {
		return record{}, err
	}
	var r record
	if err := json.Unmarshal(data, &r); err != nil {
		return record{}, fmt.Errorf("%s: %w", o.raw, err)
	}
	if r.Seed != empty.Seed || r.Build != empty.Build || r.Machine.String() != this.String() {
		return record{}, fmt.Errorf("%s is of another seed, build of hactl or machine, and one table cannot mix them: begin with fault 1, or build the same commit without changed files", o.raw)
	}
	return r, nil
}

// lacks returns the faults that have no result yet. A failed one is not tried again.
func (r record) lacks(list []fault) []fault {
	return slices.DeleteFunc(slices.Clone(list), func(f fault) bool {
		return slices.ContainsFunc(r.Results, func(x result) bool { return x.fault == f })
	})
}

// save writes the record to a file, if it is to have one.
func (r record) save(file string) error {
	if file == "" {
		return nil
	}
	data, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(file, data, 0o644)
}

// with returns the record together with later results.
func (r record) with(later record) record {
	for _, v := range later.Versions {
		if !slices.Contains(r.Versions, v) {
			r.Versions = append(slices.Clip(r.Versions), v)
		}
	}
	r.Results = slices.Concat(r.Results, later.Results)
	r.Writes, r.Reads, r.Took = r.Writes+later.Writes, r.Reads+later.Reads, r.Took+later.Took
	r.OtherErrors = slices.Concat(r.OtherErrors, later.OtherErrors)
	return r
}
