package page

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
)

// Mentions returns the sections that have some words in their own text, as "PAGE ANCHOR", beginning with those
// that have them most often. Case and punctuation do not matter, and the last word may go on, as a plural does.
func Mentions(words []string) (topics []string) {
	phrase := searchable(strings.Join(words, " "))
	if phrase == " " {
		return nil
	}
	counts := map[string]int{}
	for _, g := range Contents() {
		for _, p := range g.Pages {
			sections := p.Sections()
			for i, s := range sections {
				own := s.Text
				if i+1 < len(sections) && sections[i+1].level > s.level {
					own, _, _ = strings.Cut(own, sections[i+1].Text)
				}
				topic := p.Name + " " + s.Anchor
				if n := strings.Count(searchable(own), phrase); n > 0 && counts[topic] == 0 {
					counts[topic] = n
					topics = append(topics, topic)
				}
			}
		}
	}
	slices.SortStableFunc(topics, func(a, b string) int { return cmp.Compare(counts[b], counts[a]) })
	return topics
}

// searchable returns the words of a text in lower case, each after one space.
func searchable(text string) string {
	words := strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	return " " + strings.Join(words, " ")
}
