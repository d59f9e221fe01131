package support

import (
	"regexp"
	"strings"
)

const hidden = "[redacted]"

// minSecret is the length from which a known value is hidden wherever it appears. Shorter ones,
// such as "true", would blot out the logs.
const minSecret = 6

// secrets match what is hidden after their first group.
var secrets = []*regexp.Regexp{
	regexp.MustCompile(`(?s)()-----BEGIN [A-Z0-9 ]*PRIVATE KEY-----.*?(?:-----END [A-Z0-9 ]+-----|$)`),
	// The lines of a key whose beginning is no longer in the log.
	regexp.MustCompile(`(?m)(^|\s)(?:[A-Za-z0-9+/]{64,}|[A-Za-z0-9+/]{16,}=)=*\r?$`),
	// PEM in base64, JSON web tokens, keys of age, bootstrap tokens.
	regexp.MustCompile(`()(?:LS0tLS1CRUdJTi[A-Za-z0-9+/=]+|eyJ[\w-]+\.[\w-]*\.[\w-]+|AGE-SECRET-KEY-\S+)`),
	regexp.MustCompile(`(\b[a-z0-9]{6}\.)[a-z0-9]{16}\b`),
	// Logins in URLs and proxy settings, where passwords are often not escaped.
	regexp.MustCompile(`(?i)(://|_proxy=)\S+@`),
	// The rest of a line that names a secret.
	regexp.MustCompile(`(?i)(` + secretName + `[\\"']*[ \t]*[:=][ \t]*|--[\w-]*` + secretName + `[ \t]+|bearer ).+`),
	// The kubelet logs the variables of a container that does not start.
	regexp.MustCompile(`(EnvVar\{Name:[^,]*,Value:).*`),
}

const secretName = `(?:password|passwd|passphrase|secret|token|credentials?|authorization|key-data|` +
	`(?:certificate|access|api|private|secret)[-_ ]?key)`

// Redact hides the known values and whatever looks like a key, a token or a password.
func Redact(text string, known ...string) string {
	for _, s := range secrets {
		text = s.ReplaceAllString(text, "${1}"+hidden)
	}
	for _, value := range known {
		for line := range strings.Lines(value) {
			if line = strings.TrimSpace(line); len(line) >= minSecret {
				text = strings.ReplaceAll(text, line, hidden)
			}
		}
	}
	return text
}
