package textfile

import "strings"

// foreignLimit is the number of characters of a text from outside that an error
// shows.
const foreignLimit = 200

// Foreign returns a text that a server sent, for an error or a status: one line of
// at most 200 characters. A longer text is cut, so that it cannot hide what hactl
// itself says. It loses its middle, because the cause in a chain of errors comes last.
func Foreign(text string) string {
	const tail = foreignLimit / 3
	line := strings.Join(strings.Fields(text), " ")
	return CutMiddle(string([]rune(line)), foreignLimit-tail-1, tail) // the conversion replaces invalid bytes
}
