package fleet

import "time"

// maxAnswerAge is how long an answer may stand for a new one. It counts from the question, which a slow host takes
// some seconds to answer.
const maxAnswerAge = 10 * time.Second

// Moment is when a question was asked. The zero value is never current.
type Moment struct {
	at time.Time
	// changesEnded is the number of the fleet's changes that had ended by then.
	changesEnded int64
}

// Now returns the moment to keep with an answer. Call it before the question.
func (f *Fleet) Now() Moment { return Moment{at: time.Now(), changesEnded: f.changesEnded.Load()} }

// IsCurrent reports whether an answer may be used instead of asking again: it is only seconds old, and each change
// that the fleet has sent, to whichever host, had ended before the question.
func (f *Fleet) IsCurrent(asked Moment) bool {
	return f.changesBegun.Load() == asked.changesEnded && since(asked.at) < maxAnswerAge
}

// since goes by both clocks. The monotonic one stands still while a machine sleeps, and the other can be set back.
func since(t time.Time) time.Duration { return max(time.Since(t), time.Since(t.Round(0))) }
