package edits

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"
)

const (
	secretWords = `pas+w\w*|pass(?:phrase)?|pwd|secret|token|credentials?|authorization|(?:^|\s)auth|(?:access|api|private|secret)[_-]?key|key-data`
	hidden      = "[redacted]"
)

var (
	// secretSetting matches a name that suggests a secret, and its value.
	secretSetting = regexp.MustCompile(`(?i)(?:` + secretWords + `)["']?[ \t]*[=: \t][ \t"'\[]*([^\s"']+)`)
	// harmlessValue matches a path, a switch or a duration.
	harmlessValue = regexp.MustCompile(`^(/.*|true\b.*|false\b.*|\d+[hms][\dms]*)$`)
	secretName    = regexp.MustCompile(`(?i)name: .*(?:` + secretWords + `|key)`)
	// secretValue matches a login in an address, and a line of base64 as in a PEM file.
	secretValue = regexp.MustCompile(`://[^\s/]+@|\w:\S+@\S*[.(/]|^\s*[A-Za-z0-9+/]{40,}=*\s*$`)
	placeholder = regexp.MustCompile(`\[redacted [0-9a-f]{4}\]`)
)

func isSecret(line, previous string) bool {
	line = strings.Replace(line, "--initial-cluster-token", "", 1) // it only names a cluster of etcd
	for _, match := range secretSetting.FindAllStringSubmatch(line, -1) {
		if !harmlessValue.MatchString(match[1]) {
			return true
		}
	}
	return secretValue.MatchString(line) || secretName.MatchString(previous) && strings.Contains(line, "value")
}

// placeholderOf tells the lines of one file apart, but is too short to confirm a guessed password.
func placeholderOf(secret string) string {
	return fmt.Sprintf("[redacted %.2x]", sha256.Sum256([]byte(secret)))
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
		if content != "" && !isProse && (inKey || isSecret(line, previous)) {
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
		name, secret := strings.TrimSpace(line), strings.TrimSpace(lines[i])
		whole = whole && (secrets[name] == "" || secrets[name] == secret)
		secrets[name] = secret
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
	first, rest, _ := strings.Cut(placeholder.ReplaceAllString(masked, hidden), "\n")
	content := strings.TrimLeft(first, " ")
	text := fmt.Sprintf("%.85q", strings.Repeat("·", len(first)-len(content))+content)
	if rest != "" {
		text += fmt.Sprintf(" and %d more", strings.Count(strings.TrimSuffix(rest, "\n"), "\n")+1)
	}
	return text
}
