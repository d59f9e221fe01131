// Package secret finds what looks like a key, a token or a password, for all that hactl prints or records.
package secret

import (
	"regexp"
	"slices"
	"strings"
)

// Hidden stands in the place of a secret.
const Hidden = "[redacted]"

// minKnown is the length from which a known value is hidden wherever it appears. Shorter ones, such as "true",
// would blot out the text.
const minKnown = 6

// Word is a regular expression for the end of a name that suggests a secret.
const Word = `(?:pas+w\w*|pass(?:phrase)?|pwd|secret|token|credentials?|authorization|key-data|` +
	`(?:certificate|access|api|private|secret)[-_ ]?key)`

var (
	// shapes match what is hidden between their two groups, whatever its name is.
	shapes = []*regexp.Regexp{
		// The lines of a key whose beginning is not in the text.
		regexp.MustCompile(`(^|\s)(?:[A-Za-z0-9+/]{64,}|[A-Za-z0-9+/]{16,}=)=*$`),
		regexp.MustCompile(`^(\s*)[A-Za-z0-9+/]{40,}\s*$`),
		// PEM in base64, JSON web tokens, keys of age, bootstrap tokens.
		regexp.MustCompile(`()(?:LS0tLS1CRUdJTi[A-Za-z0-9+/=]+|eyJ[\w-]+\.[\w-]*\.[\w-]+|AGE-SECRET-KEY-\S+)`),
		regexp.MustCompile(`(\b[a-z0-9]{6}\.)[a-z0-9]{16}\b`),
		// Logins in URLs, proxy settings and the addresses of databases, where passwords are often not escaped.
		regexp.MustCompile(`((?i:_proxy)=["']?(?:\w+://)?|://)\S+(@)`),
		regexp.MustCompile(`(\w:)[^\s/]\S*(@\w*\()`),
		// The kubelet logs the variables of a container that does not start.
		regexp.MustCompile(`(EnvVar\{Name:[^,]*,Value:).*`),
	}
	privateKey = regexp.MustCompile(`(?s)-----BEGIN [A-Z0-9 ]*PRIVATE KEY-----.*?(?:-----END [A-Z0-9 ]+-----|$)`)

	// setting matches a name that suggests a secret, up to where its value begins.
	setting = regexp.MustCompile(`(?i)(?:` + Word + `|(?:^|\s)auth)[\\"']*[ \t]*[:=][ \t]*|` +
		`(?:--[\w-]*` + Word + `|\bbearer|\bauth_pass|\bstats auth|^\s*password)[ \t]+`)
	// namesFile matches such a name if its value is a path. A slash alone proves nothing: base64 has it, too.
	namesFile = regexp.MustCompile(`(?i)(?:file|path|dir)\W*$`)
	// harmless matches a value that is a switch, a duration, nothing, or what already stands for a secret.
	harmless = regexp.MustCompile(`^["']?(?:true|false|\d+[hms][\dms]*|\{\}|\[\]|\[(?:redacted|key|private key|rsa private key|ec private key)\]|)["']?[,}]*(?:\s|$)`)
	// variable matches the line before the value of a container's secret variable.
	variable = regexp.MustCompile(`(?i)name: .*(?:` + Word + `|key)`)
	// proxyValue matches the login in a container's proxy variable, whose scheme is optional.
	proxyValue = regexp.MustCompile(`(value: ["']?(?:\w+://)?)\S+@`)
	value      = regexp.MustCompile(`(\bvalue"?: *).+`)
)

// Hide returns a text without the known values, and without whatever looks like a secret.
func Hide(text string, known ...string) string {
	var out strings.Builder
	var previous string
	for line := range strings.Lines(privateKey.ReplaceAllString(text, Hidden)) {
		content := strings.TrimRight(line, "\r\n")
		out.WriteString(hideInLine(content, previous) + line[len(content):])
		previous = content
	}
	text = out.String()
	for _, v := range known {
		for line := range strings.Lines(v) {
			if line = strings.TrimSpace(line); len(line) >= minKnown {
				text = strings.ReplaceAll(text, line, Hidden)
			}
		}
	}
	return text
}

// InLine reports whether Hide would change a line that follows another.
func InLine(line, previous string) bool {
	line = strings.TrimRight(line, "\r\n")
	return hideInLine(line, previous) != line
}

func hideInLine(line, previous string) string {
	const digest = "@sha256:" // of an image, which is no login
	parts := strings.Split(line, digest)
	for i := range parts {
		for _, shape := range shapes {
			parts[i] = shape.ReplaceAllString(parts[i], "${1}"+Hidden+"${2}")
		}
	}
	line = strings.Join(parts, digest)
	if strings.HasSuffix(strings.ToLower(previous), "_proxy") {
		line = proxyValue.ReplaceAllString(line, "${1}"+Hidden+"@")
	}
	if strings.Contains(line, "value") && variable.MatchString(previous) {
		line = value.ReplaceAllString(line, "${1}"+Hidden)
	}
	if !mayNameSecret(line) {
		return line
	}
	for _, at := range setting.FindAllStringIndex(line, -1) {
		name, rest := line[:at[1]], line[at[1]:]
		isPath := namesFile.MatchString(name) && strings.HasPrefix(strings.TrimLeft(rest, `"'`), "/")
		namesCluster := strings.HasSuffix(name, "--initial-cluster-token=") // of etcd
		if !isPath && !namesCluster && !harmless.MatchString(rest) {
			return name + Hidden
		}
	}
	return line
}

// mayNameSecret spares most lines the slow search for a setting.
func mayNameSecret(line string) bool {
	line = strings.ToLower(line)
	parts := []string{"pas", "pwd", "secret", "token", "credential", "auth", "key", "bearer"}
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(line, part) })
}
