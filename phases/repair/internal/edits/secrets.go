package edits

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"

	"github.com/hactl/hactl/internal/secret"
)

var placeholder = regexp.MustCompile(`\[redacted [0-9a-f]{4}\]`)

// placeholderOf tells the lines of one file apart, but is too short to confirm a guessed password.
func placeholderOf(line string) string {
	return fmt.Sprintf("[redacted %.2x]", sha256.Sum256([]byte(line)))
}

// Mask replaces each line that may have a secret, but keeps its indentation.
func Mask(text string) string {
	var masked strings.Builder
	var previous string
	inKey := false
	for line := range strings.Lines(text) {
		content := strings.TrimSpace(line)
		isProse := strings.HasPrefix(content, "#") && !strings.ContainsAny(content, "=@:_") || strings.HasPrefix(content, "Description=")
		inKey = inKey != strings.Contains(line, "PRIVATE KEY-----")
		if content != "" && !isProse && (inKey || secret.InLine(line, previous)) {
			line = strings.Replace(line, content, placeholderOf(content), 1)
		}
		masked.WriteString(line)
		previous = content
	}
	return masked.String()
}

// Unmask takes the secret lines of a masked text from a plain one, and reports whether that has them all.
func Unmask(masked, plain string) (text string, whole bool) {
	secrets := map[string]string{}
	lines := strings.Split(plain, "\n")
	whole = true
	for i, line := range strings.Split(Mask(plain), "\n") {
		name, plain := strings.TrimSpace(line), strings.TrimSpace(lines[i])
		whole = whole && (secrets[name] == "" || secrets[name] == plain)
		secrets[name] = plain
	}
	text = placeholder.ReplaceAllStringFunc(masked, func(name string) string {
		whole = whole && secrets[name] != ""
		return secrets[name]
	})
	return text, whole
}

// String describes an edit between masked texts in one line, with control characters as escapes.
func (e Edit) String() string {
	switch {
	case placeholder.MatchString(e.Old): // a misspelled name would not mask the new line
		return fmt.Sprintf("line %d, which may have a secret, has changed", e.Line)
	case e.Old == "":
		return fmt.Sprintf("line %d is new: %s", e.Line, Quote(e.New))
	case e.New == "":
		return fmt.Sprintf("line %d is gone: %s", e.Line, Quote(e.Old))
	}
	return fmt.Sprintf("line %d is %s, and was %s", e.Line, Quote(e.New), Quote(e.Old))
}

// Quote shows the first line of a masked text. Dots stand for its indentation.
func Quote(masked string) string {
	first, rest, _ := strings.Cut(placeholder.ReplaceAllString(masked, secret.Hidden), "\n")
	content := strings.TrimLeft(first, " ")
	text := fmt.Sprintf("%.85q", strings.Repeat("·", len(first)-len(content))+content)
	if rest != "" {
		text += fmt.Sprintf(" and %d more", strings.Count(strings.TrimSuffix(rest, "\n"), "\n")+1)
	}
	return text
}
