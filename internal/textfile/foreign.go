package textfile

import "strings"

// foreignLimit is the number of characters of a text from outside that an error
// shows.
const foreignLimit = 200

// Foreign returns a text that a server sent, for an error or a status: one line of
// at most 200 characters. A longer text is cut, so that it cannot hide what hactl
// itself says. It loses its middle, because the cause in a chain of errors comes last.
func Foreign(text string) string {
	runes := []rune(strings.Join(strings.Fields(text), " "))
	if len(runes) > foreignLimit {
		const tail = foreignLimit / 3
		return string(runes[:foreignLimit-tail-1]) + "…" + string(runes[len(runes)-tail:])
	}
	return string(runes)
}
