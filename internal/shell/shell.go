// Package shell quotes command lines. It runs none.
package shell

import (
	"regexp"
	"strings"
)

var (
	plainWord = regexp.MustCompile(`^[\w/.-][\w/.,:=@-]*$`)
	// Within single quotes, fish interprets the backslash and csh the exclamation mark.
	escaper = strings.NewReplacer(`'`, `'\''`, `\`, `'\\'`, `!`, `'\!'`)
)

// Quote returns the command line that a shell splits into exactly these words.
func Quote(words ...string) string {
	quoted := make([]string, len(words))
	for i, w := range words {
		if !plainWord.MatchString(w) {
			w = "'" + escaper.Replace(w) + "'"
		}
		quoted[i] = w
	}
	return strings.Join(quoted, " ")
}
