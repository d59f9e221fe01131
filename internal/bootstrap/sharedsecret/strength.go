package sharedsecret

import (
	"math"
	"regexp"
	"strings"
	"sync"
	"unicode"
)

const (
	// enough is how many random bits a secret must have, by estimate.
	enough = 128
	// perLetter is what a letter of a text is worth: a word of six letters is about one
	// of 7776 words, as in lists for dice.
	perLetter = 13. / 6
	// pattern is how many characters make a pattern, such as 123456 or a repetition.
	pattern = 6
	// frequent are the 80 most frequent pairs of letters in English, 71 % of all.
	frequent = " ac al an ar as at be ca ce ch co ct de di ea ec ed en er es et fi fo ha he hi ho ib ic if in io is it la le li ll ma me nd ne ng no" +
		" ns nt od of om on op or ot ou pl pr ra re ri ro rs rt se si so st ta te th ti to tr ts un ur us ut ve wi yo "
)

// estimate returns about how many bits of randomness a secret has. It rates a text by
// its length, and anything else as random characters. One of 2000 random secrets with
// 128 bits is taken for a text.
func estimate(secret string) float64 {
	value := characters(secret)
	pairs, usual, letters := 0, 0, 0
	for _, word := range wordShape().FindAllString(secret, -1) {
		word = strings.ToLower(word)
		letters += len(word)
		for i := range len(word) - 1 {
			pairs++
			if strings.Contains(frequent, " "+word[i:i+2]+" ") {
				usual++
			}
		}
	}
	if 2*pairs >= len(secret) && 2*usual >= pairs {
		value = min(value, float64(letters)*perLetter+float64(len(secret)-letters)*math.Log2(10))
	}
	return value
}

// characters returns the bits of randomly chosen characters. Those that continue a
// pattern are worth nothing.
func characters(secret string) (bits float64) {
	text := []rune(strings.TrimRight(secret, "="))
	if plain := strings.NewReplacer("-", "", ":", "").Replace(string(text)); alphabet(plain) <= 16 {
		text = []rune(plain) // such as a UUID
	}
	worth, seen := math.Log2(alphabet(string(text))), map[string]bool{}
	for i := range text {
		if i+1 < pattern {
			bits += worth
			continue
		}
		last := text[i+1-pattern : i+1]
		if !seen[string(last)] && !isSequence(last) {
			bits += worth
		}
		seen[string(last)] = true
	}
	return bits
}

// isSequence reports whether the characters are the same, or follow each other.
func isSequence(text []rune) bool {
	step := text[1] - text[0]
	for i := range text[1:] {
		if text[i+1]-text[i] != step {
			return false
		}
	}
	return -1 <= step && step <= 1
}

// alphabet returns the size of the smallest usual alphabet that has all characters.
func alphabet(text string) float64 {
	only := func(is func(rune) bool) bool {
		return !strings.ContainsFunc(text, func(r rune) bool { return !is(r) })
	}
	switch {
	case only(unicode.IsDigit):
		return 10
	case only(func(r rune) bool { return strings.ContainsRune("0123456789abcdefABCDEF", r) }):
		return 16
	case text == strings.ToLower(text), text == strings.ToUpper(text):
		return 32
	}
	return 62
}

// wordShape finds words, also in CamelCase.
var wordShape = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`[A-Z]?[a-z]+|[A-Z]+`) })
