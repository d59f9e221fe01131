package support

import (
	"github.com/hactl/hactl/internal/secret"
)

// Redact hides the known values and whatever looks like a key, a token or a password.
func Redact(text string, known ...string) string { return secret.Hide(text, known...) }
