package nodeinfo

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// Value is what a setting is, and what it will be. "" means that it is not set.
type Value struct {
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
}

// Values has values by the names of their settings.
type Values map[string]Value

// Note adds the values of a setting, unless they are the same or may be secret.
func (v *Values) Note(setting, from, to string) {
	value := Value{From: from, To: to}
	if from == to || value.MayBeSecret(setting) {
		return
	}
	if *v == nil {
		*v = Values{}
	}
	(*v)[setting] = value
}

var (
	secretSetting = regexp.MustCompile(`(?i)secret|passw|token|credential|extraEnvs|header|api-?key|_key$|private`)
	withLogin     = regexp.MustCompile(`:(//)?[^/]*@|[?;& ]\w+=`)
)

// MayBeSecret judges by the name of the setting, and by the form of its values.
func (v Value) MayBeSecret(setting string) bool {
	isSwitch := slices.Contains([]string{"true", "false"}, cmp.Or(v.To, v.From))
	return secretSetting.MatchString(setting) && !isSwitch || MayHaveLogin(v.From+"\n"+v.To)
}

// MayHaveLogin reports whether a text looks like a URL or a connection string with a password. The scheme may be
// missing, as in a proxy's variable.
func MayHaveLogin(text string) bool {
	withoutDigests := strings.ReplaceAll(text, "@sha256:", "/")
	return withLogin.MatchString(withoutDigests)
}
