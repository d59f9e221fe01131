package view

import "time"

// Clock is how far a host's clock is ahead of the operator's, give or take Error.
type Clock struct{ Ahead, Error time.Duration }

// ReadClock judges the time that a host has told between a question and its answer.
func ReadClock(asked, told, answered time.Time) Clock {
	half := answered.Sub(asked) / 2
	return Clock{Ahead: told.Sub(asked.Add(half)), Error: half}
}

// Skew is by how much two clocks differ at least. The time that an answer took counts in a clock's favor.
func (c Clock) Skew(other Clock) time.Duration {
	return ((c.Ahead - other.Ahead).Abs() - c.Error - other.Error).Round(time.Second)
}
