package config

// Tokens that everyone knows.
const (
	// KubeadmExampleToken is the one that kubeadm config print shows, and that tutorials keep in their files.
	KubeadmExampleToken Secret = "abcdef.0123456789abcdef"
	// PlaceholderToken is what hactl shows where a token belongs.
	PlaceholderToken Secret = "xxxxxx.xxxxxxxxxxxxxxxx"
)

// PublicTokenCheck is the name under which ignorePreflightErrors accepts such a token.
const PublicTokenCheck = "PublicToken"

// IsPublic reports whether the token is a published example.
func (t Token) IsPublic() bool { return t.Value == KubeadmExampleToken || t.Value == PlaceholderToken }
