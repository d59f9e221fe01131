// Package edits finds what has changed in a configuration file, and the smallest ways to take a
// change back. It knows lines and flags, but no format, so it also reads files that no parser accepts.
package edits

import (
	"regexp"
	"slices"
	"strings"

	"github.com/pmezard/go-difflib/difflib"
)

// Edit is one difference between two texts. Old or New may be "".
type Edit struct {
	// Line is where it is in the new text, from 1.
	Line     int
	Old, New string

	offset int // of New, in bytes
	hunk   int // the same for edits without an unchanged piece between them
}

const (
	// longestSplit is the most pieces that a hunk may have lost and still count as separate edits.
	longestSplit = 3
	// mostPieces bounds the comparison; a longer text changes as a whole.
	mostPieces = 3000
)

// flagWord matches a flag among others on a line, as in an environment file or a unit.
var flagWord = regexp.MustCompile(` *--[^\s"']+`)

// pieces splits a text into lines, and the variables among them into their flags.
func pieces(text string) (list []string) {
	for line := range strings.Lines(text) {
		name, _, assigns := strings.Cut(line, "=")
		done := 0
		if assigns && !strings.ContainsAny(name, "-#:") {
			for _, at := range flagWord.FindAllStringIndex(line, -1) {
				list, done = append(list, line[done:at[0]], line[at[0]:at[1]]), at[1]
			}
		}
		list = append(list, line[done:])
	}
	return slices.DeleteFunc(list, func(piece string) bool { return piece == "" })
}

// Between returns the edits that have made one text of another, in order.
func Between(old, now string) (list []Edit) {
	offset, hunk := 0, 0
	add := func(was, is []string) {
		e := Edit{1 + strings.Count(now[:offset], "\n"), strings.Join(was, ""), strings.Join(is, ""), offset, hunk}
		if e.Old != e.New {
			list = append(list, e)
		}
		offset += len(e.New)
	}
	a, b := pieces(old), pieces(now)
	if max(len(a), len(b)) > mostPieces {
		add(a, b)
		return list
	}
	for _, op := range difflib.NewMatcherWithJunk(a, b, false, nil).GetOpCodes() {
		hunk++
		was, is := a[op.I1:op.I2], b[op.J1:op.J2]
		if op.Tag == 'e' || len(was) > longestSplit || len(was) == 1 && len(is) == 1 {
			add(was, is)
			continue
		}
		for _, piece := range was {
			partner := mostSimilar(piece, is)
			for i := range partner {
				add(nil, is[i:i+1])
			}
			add([]string{piece}, is[max(partner, 0):partner+1])
			is = is[partner+1:]
		}
		for i := range is {
			add(nil, is[i:i+1])
		}
	}
	return list
}

// mostSimilar returns the index of the piece that most likely is a changed one, or -1.
func mostSimilar(piece string, among []string) int {
	letters := func(s string) []string { return strings.Split(strings.Trim(s[:min(len(s), 300)], " \t\r\n-"), "") }
	best, highest := -1, 0.6
	for i, other := range among {
		ratio := difflib.NewMatcher(letters(piece), letters(other)).Ratio()
		if ratio > highest {
			best, highest = i, ratio
		}
	}
	return best
}

// Reversals returns texts in which a part of the edits is taken back, the smallest part first: each
// edit alone, beginning with those that the hint names; then each hunk; and last all of them. A file
// that was cut off or replaced only goes back as a whole, because a part of it might start, too.
func Reversals(old, now, hint string) (texts []string) {
	all := Between(old, now)
	if len(all) == 0 {
		return nil
	}
	if isReplaced(old, now, all) {
		return []string{old}
	}
	add := func(chosen func(Edit) bool) {
		if text := takeBack(now, all, chosen); !slices.Contains(texts, text) {
			texts = append(texts, text)
		}
	}
	ranked := slices.DeleteFunc(Ranked(all, hint), func(e Edit) bool { return len(settings(e.Old+e.New)) == 0 })
	for _, one := range ranked {
		add(func(e Edit) bool { return e == one })
	}
	for _, one := range ranked {
		add(func(e Edit) bool { return e.hunk == one.hunk })
	}
	return append(slices.DeleteFunc(texts, func(text string) bool { return text == old }), old)
}

func isReplaced(old, now string, all []Edit) bool {
	lost := 0
	for _, e := range all {
		lost += len(pieces(e.Old))
	}
	return strings.HasPrefix(old, now) || 2*lost > len(pieces(old))
}

func takeBack(text string, all []Edit, chosen func(Edit) bool) string {
	for _, e := range slices.Backward(all) {
		if chosen(e) {
			text = text[:e.offset] + e.Old + text[e.offset+len(e.New):]
		}
	}
	return text
}

// Ranked returns edits with those first that a log names most clearly.
func Ranked(all []Edit, log string) []Edit {
	return slices.SortedStableFunc(slices.Values(all), func(a, b Edit) int { return b.Suspicion(log) - a.Suspicion(log) })
}

// Named returns the edit that a log names most clearly, and the text without it. Found is false if the log names
// none, and for a file that only goes back as a whole.
func Named(old, now, log string) (named Edit, without string, found bool) {
	all := Between(old, now)
	if len(all) == 0 || isReplaced(old, now, all) {
		return Edit{}, now, false
	}
	named = Ranked(all, log)[0]
	return named, takeBack(now, all, func(e Edit) bool { return e == named }), named.Suspicion(log) > 0
}

var word = regexp.MustCompile(`\w[\w./-]{2,}`)

// Suspicion counts the words that only one side of the edit has, and that the hint has too.
func (e Edit) Suspicion(hint string) (n int) {
	was, is := word.FindAllString(e.Old, -1), word.FindAllString(e.New, -1)
	for _, w := range slices.Concat(was, is) {
		if slices.Contains(was, w) != slices.Contains(is, w) && strings.Contains(hint, w) {
			n++
		}
	}
	return n
}

// settings returns the pieces of a text that are neither comments nor only punctuation.
func settings(text string) (list []string) {
	for _, piece := range pieces(strings.ReplaceAll(text, "\x00", "")) {
		piece = strings.TrimSpace(piece)
		if piece != "" && piece != `"` && piece[0] != '#' {
			list = append(list, piece)
		}
	}
	return list
}

// Lost returns the settings that can be read in a text, and that the next one lacks.
func Lost(now, next string) (list []string) {
	have, kept := settings(now), settings(next)
	for i, setting := range have {
		cutShort := i == len(have)-1 && !strings.HasSuffix(now, "\n")
		stays := slices.ContainsFunc(kept, func(k string) bool { return k == setting || cutShort && strings.HasPrefix(k, setting) })
		if !stays {
			list = append(list, setting)
		}
	}
	return list
}
